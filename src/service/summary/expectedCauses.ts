/** Restates the causes that mean something else after a failover, or for a site that is allowed to be offline. Pure. */
import type { FindingCode } from "../../catalog/catalog.ts"
import { inOrder, layOutRemedies } from "../../flow/findings/remedy.ts"
import { type Cause, dateCause } from "./causes.ts"
import { findReplacement, isFlowPromoted, listStranded, type SummaryFacts } from "./facts.ts"

const UNPROTECTED: FindingCode = "primary-unprotected"

const AFTER_REBUILD = {
  text: `To make the new cluster the standby, follow "East was rebuilt" in docs/guides/recovery.md from step 3`
}

const isUnprotected = ({ code }: { readonly code?: string }): boolean => code === UNPROTECTED

/** After a failover, the old primary's outage stops no record. It only leaves the new primary without a standby. */
const restateUnprotected = (facts: SummaryFacts, { stopsMirroring: _, ...cause }: Cause): Cause => {
  const { flow: { failover, source, target }, makeCommand, problems } = facts
  const found = problems.find(isUnprotected)
  const remedyLines = layOutRemedies(
    findReplacement(facts, "source") !== undefined ?
      [AFTER_REBUILD] :
      failover?.findings.find(isUnprotected)?.remedies ??
        [{ text: `To see what is left to do once "${source}" is back`, command: makeCommand("plan") }]
  )
  return {
    ...cause,
    code: UNPROTECTED,
    severity: "problem",
    ...found && dateCause(facts, found.sinceMs),
    headline: `"${target}" is the primary, and it is unprotected`,
    evidence: { code: UNPROTECTED, message: `it has no standby while "${source}" is down`, remedyLines },
    symptoms: [cause.evidence ?? [], cause.symptoms].flat().filter((one) => !isUnprotected(one)),
    remedyLines
  }
}

/** Each topic with stranded records needs its own decision, and the dry run of `reverse` has the facts for those. */
const adviseOnStranded = ({ flow, makeCommand }: SummaryFacts, cause: Cause): Cause => {
  const isReversible = listStranded(flow).some(({ code, remedies }) =>
    code === cause.code && remedies[0]?.command?.[1] === "reverse"
  )
  if (!isReversible) return cause
  const text = `To decide what becomes of those records, and then make "${flow.source}" the standby`
  const remedyLines = layOutRemedies([{ text, command: makeCommand("reverse", { "dry-run": true }) }])
  return { ...cause, remedyLines, evidence: cause.evidence && { ...cause.evidence, remedyLines } }
}

/** The outage of a site stops only its own records, and they wait on the source. */
const restateOffline = ({ flow, makeCommand }: SummaryFacts, cause: Cause): Cause => {
  if (cause.end === undefined || flow[cause.end] !== flow.offline?.cluster) return cause
  const site = `"${flow.offline.cluster}"`
  const remedyLines = layOutRemedies(inOrder(
    {
      text:
        `The flow continues by itself when ${site} returns. Records wait on "${flow.source}" until its retention deletes them`
    },
    { text: `If ${site} should be online, to test the connection`, command: makeCommand("check") }
  ))
  return {
    ...cause,
    code: "site-offline",
    severity: "risk",
    headline: `${site} is offline`,
    isOffline: true,
    remedyLines
  }
}

export const restateCause = (facts: SummaryFacts, cause: Cause): Cause => {
  if (!isFlowPromoted(facts.flow)) return restateOffline(facts, cause)
  return cause.end === "source" || isUnprotected(cause)
    ? restateUnprotected(facts, cause)
    : adviseOnStranded(facts, cause)
}
