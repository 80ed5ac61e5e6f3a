/** Turns what only this process knows into a report of bounded size, and another process's report back into findings. Pure. */
import { aboutFlow, makeFinding } from "../../flow/findings/finding.ts"
import type { DatedFinding } from "../../flow/status/problemLog.ts"
import { needsAttention, selectBlocking } from "../../flow/status/problems.ts"
import type { FlowState } from "../../flow/status/flowState.ts"
import type { NotableGroups, PeerFinding } from "../../flow/status/peers.ts"
import { decodeOrigin, encodeOrigin, type ProcessReport, type ReportedCause } from "./reportFormat.ts"

type ListedGroup = NotableGroups["listed"][number]

const MAX_CAUSES = 10
/** For each cause. */
const MAX_DESCRIBED = 6
const MAX_NAMED = 200
const MAX_TOPICS = 50
const MAX_GROUPS = 100
const MAX_MESSAGE_LENGTH = 2_000

/** A partition is blocked for a moment whenever it gets another leader. */
const PASSING_MS = 2_000
/** A broker's restart blocks for longer. A report of that would often arrive only after its end. */
const PASSING_OUTAGE_MS = 10_000

/** A running group is often a few records ahead of the mirror. Reporting those would write to the control topic all day. */
export const NOTABLE_REREADS = 1_000

export const isNotable = ({ behindRecords, isBehindUnknown, ready }: ListedGroup): boolean =>
  !ready || isBehindUnknown === true || behindRecords >= NOTABLE_REREADS

const boundGroups = (notable: ReadonlyArray<ListedGroup>): NotableGroups => {
  const isUncounted = ({ isBehindUnknown, ready }: ListedGroup): boolean => !ready || isBehindUnknown === true
  const sorted = notable.toSorted((a, b) =>
    Number(isUncounted(b)) - Number(isUncounted(a)) || b.behindRecords - a.behindRecords
  )
  const next = sorted[MAX_GROUPS]
  return {
    listed: sorted.slice(0, MAX_GROUPS),
    behindBelow: next === undefined ? NOTABLE_REREADS : isUncounted(next) ? null : next.behindRecords + 1
  }
}

const locate = (state: FlowState, problem: DatedFinding): ReportedCause["named"][number] => {
  const { partition, subject } = problem
  return {
    ...subject.kind !== "flow" && { subject },
    ...partition !== undefined && { partition },
    ...state.isRejection(problem) && { isRejected: true }
  }
}

const toCause = (state: FlowState, alike: ReadonlyArray<DatedFinding>): ReadonlyArray<ReportedCause> => {
  const sorted = alike.toSorted((a, b) => a.sinceMs - b.sinceMs)
  const [first] = sorted
  if (first === undefined) return []
  const { cause, severity, sinceMs } = first
  return [{
    ...encodeOrigin(first),
    severity,
    ...cause && { cause },
    sinceMs,
    described: sorted.slice(0, MAX_DESCRIBED).map((one) => ({
      ...locate(state, one),
      message: one.message.slice(0, MAX_MESSAGE_LENGTH),
      remedies: one.remedies,
      ...one.topics && { topics: one.topics.slice(0, MAX_TOPICS) }
    })),
    named: sorted.slice(MAX_DESCRIBED, MAX_NAMED).map((one) => locate(state, one)),
    omitted: Math.max(0, sorted.length - MAX_NAMED)
  }]
}

/** Null while all is well. A process that has stepped aside has no work, so its problems are not the flow's. */
export const makeReport = (
  state: FlowState,
  notableGroups: ReadonlyArray<ListedGroup>,
  wallMs: number
): ProcessReport | null => {
  const isAside = state.reach.sidelined.some(({ isSelf }) => isSelf)
  const own = isAside ? [] : [...state.blocks, ...state.problems.list()]
  const problems = [
    ...selectBlocking(own, "partition"),
    ...selectBlocking(own, "flow"),
    ...own.filter(({ owner }) => owner.isTask)
  ]
  const findPassingMs = (one: DatedFinding): number =>
    one.cause?.cluster === undefined || state.isRejection(one) ? PASSING_MS : PASSING_OUTAGE_MS
  const lasting = problems.filter((one) => needsAttention(one) && wallMs - one.sinceMs >= findPassingMs(one))
  const byCause = Map.groupBy(
    lasting,
    ({ cause, code, owner }) => [owner.name, code, cause?.cluster, cause?.errorCode].join()
  )
  const causes = [...byCause.values()].slice(0, MAX_CAUSES).flatMap((alike) => toCause(state, alike))
  const leftOut = state.leftOut.list(wallMs).slice(0, MAX_TOPICS)
  const failingTransforms = isAside ? [] : state.transformCalls.listFailing()
  if (causes.length + leftOut.length + failingTransforms.length + notableGroups.length === 0) return null
  return {
    causes,
    leftOut,
    ...failingTransforms.length > 0 && { failingTransforms },
    ...notableGroups.length > 0 && { groups: boundGroups(notableGroups) }
  }
}

/** What a report is about, without its messages and counts. */
export const outlineReport = ({ causes, failingTransforms, groups, leftOut }: ProcessReport): string =>
  JSON.stringify([
    causes.map(({ cause, code, described, named, owner }) => [
      [owner.name, code, cause?.errorCode],
      [...described, ...named].map((one) => [one.subject?.name, one.partition, one.isRejected].join()).sort(),
      // The command that skips a record has its offset.
      described.map(({ remedies }) => remedies.map(({ command }) => command))
    ]),
    leftOut.map(({ topic }) => topic).sort(),
    failingTransforms,
    groups?.listed.map(({ group, ready }) => `${group} ${ready}`).sort()
  ])

export const listReportedProblems = (
  { causes }: ProcessReport,
  flow: string,
  instance: string
): ReadonlyArray<PeerFinding> =>
  causes.flatMap(({ described, named, omitted, ...shared }) => {
    const { code, owner } = decodeOrigin(shared)
    const general = makeFinding(code, aboutFlow(flow), `the status of instance ${instance} has the details`)
    return [...described, ...named]
      .map((one, n) => ({
        ...general,
        ...shared,
        ...one,
        code,
        owner,
        instance,
        ...n === 0 && omitted > 0 && { omitted }
      }))
  })
