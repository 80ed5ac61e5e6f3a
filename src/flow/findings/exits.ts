/** Gives every finding that makes a flow not ready a step that ends it. Pure. */
import { CATALOG, findDefinition } from "../../catalog/catalog.ts"
import { ACCEPTED_SUBJECTS } from "../../config/acceptedFindings.ts"
import { adviseReload } from "../../config/noFile.ts"
import { IF_INTENDED } from "./finding.ts"
import type { JudgedFinding } from "./policy.ts"

/** The code is any string, because a stored finding may come from a later release. */
type AdvisedFinding = Pick<JudgedFinding, "outcome" | "remedies"> & { readonly code: string }

/** Uses the catalog's remedy if the finding has none of its own. */
export const ensureRemedy = <F extends AdvisedFinding>(finding: F): F => {
  const { code, outcome, remedies } = finding
  const text = findDefinition(code)?.remedy
  return outcome === "stops" && remedies.length === 0 && text !== undefined
    ? { ...finding, remedies: [{ text }] }
    : finding
}

/** A command gets past a finding with `--allow`, but a running flow has only its file. */
export const offerAcceptance = (file: string, finding: JudgedFinding): JudgedFinding => {
  const { code, outcome, remedies, subject } = finding
  const { acceptableIf } = CATALOG[code]
  if (outcome !== "stops" || acceptableIf === undefined || ACCEPTED_SUBJECTS.get(code) !== subject.kind) return finding
  const entry = `${code}:${subject.name}`
  const text = `${IF_INTENDED}, and ${acceptableIf}, add ${entry} to failover.accept in ${file}, and ${
    adviseReload(file)
  }`
  return { ...finding, remedies: [...remedies, { text, entry }] }
}
