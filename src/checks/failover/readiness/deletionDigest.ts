/**
 * Keeps the findings about deleted topics and groups from piling up. A note expires, and a warning stays for as long as its cause.
 * One finding of each code covers all but the newest. The commands still list every one.
 */
import { findDefinition } from "../../../catalog/catalog.ts"
import { makeCommand } from "../../../flow/findings/commandText.ts"
import { aboutFlow } from "../../../flow/findings/finding.ts"
import type { VerdictFinding } from "../../../flow/state/storedVerdict.ts"
import { listFirst } from "../../../util/text.ts"
import { type CheckResult, identifyFinding } from "./readinessVerdict.ts"

/** How long the service shows a note about something that was deleted. */
export const DELETION_NOTE_MS = 600_000
/** How many warnings about deletions keep a finding of their own, for each code. */
const NAMED_WARNINGS = 3

export class DeletionDigest {
  readonly #file: string
  readonly #flow: string
  #foundAtMs: ReadonlyMap<string, number> = new Map()

  constructor(file: string, flow: string) {
    this.#file = file
    this.#flow = flow
  }

  #merge(newestFirst: ReadonlyArray<VerdictFinding>): ReadonlyArray<VerdictFinding> {
    const named = newestFirst.slice(0, newestFirst[0]?.severity === "note" ? 0 : NAMED_WARNINGS)
    const [first, ...others] = newestFirst.slice(named.length)
    if (first === undefined || others.length === 0) return newestFirst
    const message = `${first.message}. The same applies to ${listFirst(others.map(({ subject }) => subject.name))}`
    const command = makeCommand("plan", this.#file, { flow: this.#flow, all: true })
    const remedies = [{ text: "To list them all, with their remedies", command }]
    return [...named, { ...first, subject: aboutFlow(this.#flow), message, records: null, remedies }]
  }

  apply(check: CheckResult): CheckResult {
    const { deletions = [], others = [] } = Object.groupBy(
      check.findings,
      ({ code, outcome }) =>
        findDefinition(code)?.kind === "deletion" && outcome === "reported" ? "deletions" : "others"
    )
    const onsetOf = (finding: VerdictFinding): number => this.#foundAtMs.get(identifyFinding(finding)) ?? check.atMs
    // A check that has failed does not show that a finding has ended.
    if (check.locations !== null) {
      this.#foundAtMs = new Map(deletions.map((one) => [identifyFinding(one), onsetOf(one)]))
    }
    const current = deletions.filter((one) => one.severity !== "note" || check.atMs - onsetOf(one) < DELETION_NOTE_MS)
      .sort((a, b) => onsetOf(b) - onsetOf(a))
    const merged = [...Map.groupBy(current, ({ code }) => code).values()].flatMap((ofCode) => this.#merge(ofCode))
    return { ...check, findings: [...others, ...merged] }
  }
}
