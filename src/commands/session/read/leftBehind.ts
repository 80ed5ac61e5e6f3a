/**
 * What `retire` would leave behind. Without its internal topics, a flow can no longer find the records that it did not mirror, so
 * this also lists each check for them that could not be made. Changes nothing.
 */
import { Effect, Result } from "effect"
import { CATALOG } from "../../../catalog/catalog.ts"
import type { FlowReader } from "../../../checks/failover/reader.ts"
import type { FailoverSnapshot, TopicSnapshot } from "../../../checks/failover/snapshot.ts"
import { findStandbyWrites, StandbyWatch } from "../../../checks/failover/standbyWrites.ts"
import { findStrandedRecords, readStrandedTails } from "../../../checks/failover/stranded.ts"
import { isComparable, isPromoted, toNames } from "../../../checks/failover/topicInventory.ts"
import { omitIfFailoverDisabled } from "../../../checks/failover/unplanned.ts"
import { offsetModeOf } from "../../../config/offsetMode.ts"
import { isFailoverRuledOut } from "../../../config/purpose.ts"
import type { ResolvedFlow } from "../../../config/types.ts"
import type { ControlRecords } from "../../../flow/control/recordKind.ts"
import { FlowStopped, type OpenError, StartRefused, Unavailable } from "../../../flow/errors.ts"
import { makeCommand } from "../../../flow/findings/commandText.ts"
import { aboutFlow, type Finding, makeFinding } from "../../../flow/findings/finding.ts"
import { requireKnown } from "../../../flow/findings/observed.ts"
import { readCommands } from "../../../flow/state/flowCommands.ts"
import { listCuts } from "../../../flow/state/cuts.ts"
import { readHistory } from "../../../flow/state/topicHistory.ts"
import { confirmDeleted } from "../../../kafka/admin/findTopics.ts"
import { findTopic } from "../../../kafka/admin/internalTopic.ts"
import type { Cluster } from "../../../kafka/wire/cluster.ts"
import { ledgerTopicName } from "../../../txn/ledger/ledgerTopic.ts"
import type { Translator } from "../../../offsets/translator.ts"
import { reportHiddenTopic } from "../../../progress/lag/hiddenTopics.ts"
import { makeFileFilter } from "../../../topics/naming.ts"
import { listNamedTopics } from "../../../topics/storedTopics.ts"
import { listTopics } from "../../../util/plural.ts"

export interface LeftBehind {
  readonly findings: ReadonlyArray<Finding>
  /** Each stands for a check that could have stopped the command. */
  readonly unchecked: ReadonlyArray<Finding>
}

export const NOTHING_LEFT: LeftBehind = { findings: [], unchecked: [] }

export const reportUnchecked = (file: string, flow: ResolvedFlow, what: string, reason: string): Finding =>
  makeFinding("not-checked", aboutFlow(flow.name), `could not check ${what}: ${reason}`, {
    remedies: [{
      text: "Fix that cause, and run retire again. If the mirror lacks an ACL, then to list the grants that it needs",
      command: makeCommand("check", file, { flow: (flow.reverses ?? flow).name, "print-acls": true })
    }]
  })

const describeUnmirrored = ({ source }: ResolvedFlow): string =>
  `whether "${source}" has records that were not mirrored`

/** For a check that has failed as a whole. Only a failover strands records, so a flow that has none to fear merely reports it. */
export const toFailedCheck = (
  { config, flow }: Pick<FlowReader, "config" | "flow">,
  records: ControlRecords,
  { message }: Error
): LeftBehind => {
  const found = [reportUnchecked(config.path, flow, describeUnmirrored(flow), message)]
  const wasPromoted = listCuts(records).length > 0 || readHistory(records).promotions.size > 0
  const mayBeStranded = records.size > 0 && (flow.isFailoverEnabled || wasPromoted)
  return mayBeStranded ? { findings: [], unchecked: found } : { findings: found, unchecked: [] }
}

const findUnpromoted = ({ file, flow, pending }: TopicSnapshot): ReadonlyArray<Finding> => {
  const topics = toNames(pending.filter(isComparable))
  if (topics.length === 0) return []
  const written = `records that were written to ${listTopics(topics)} since the flow last caught up`
  const message = `${written} will stay on "${flow.source}" only`
  if (isFailoverRuledOut(flow)) {
    const text = `If "${flow.target}" needs them, stop their producers, and let the flow catch up before you retire it`
    return [makeFinding("retired-unmirrored", aboutFlow(flow.name), message, { remedies: [{ text }] })]
  }
  const command = makeCommand("promote", file, { flow: (flow.reverses ?? flow).name, to: flow.target })
  const remedies = [{
    text: `If the clients are to move to "${flow.target}", then before you retire the flow`,
    command
  }]
  return [makeFinding("retired-unpromoted", aboutFlow(flow.name), message, { remedies })]
}

const checkPastCut = ({ file, flow, stranded }: FailoverSnapshot): LeftBehind =>
  stranded.isKnown
    ? { findings: findStrandedRecords(file, flow, stranded.value), unchecked: [] }
    : { findings: [], unchecked: [reportUnchecked(file, flow, describeUnmirrored(flow), stranded.reason)] }

/** The snapshot has only the topics that the file selects, but the state that `retire` deletes also has the cuts of the others. */
const readUnselectedTails = Effect.fnUntraced(
  function*({ clusters, config, flow }: FlowReader, records: ControlRecords) {
    const isInFile = makeFileFilter(config, flow)
    const { stateOf } = readCommands(records)
    const unselected = listNamedTopics(config, flow, records)
      .filter(({ source }) => !isInFile(source) && isPromoted({ state: stateOf(source) }))
    if (unselected.length === 0) return []
    const { source } = yield* requireKnown(clusters)
    // Only a request for one topic shows that it is denied.
    const listed = yield* Effect.forEach(
      unselected,
      (topic) =>
        Effect.map(
          findTopic(source, topic.source),
          (found) => found === undefined ? [] : [{ ...topic, sourceId: found.id, partitions: found.partitions.length }]
        )
    )
    return yield* readStrandedTails(source, listed.flat(), records)
  }
)

const SELECT_AGAIN = {
  text:
    "The file no longer selects that topic. Restore it in topics and topics.exclude, and run retire again, which then prints how to copy those records"
}

const checkUnselected = (reader: FlowReader, { file, flow, records }: TopicSnapshot): Effect.Effect<LeftBehind> =>
  Effect.match(readUnselectedTails(reader, records), {
    onSuccess: (tails) => ({
      findings: findStrandedRecords(file, flow, tails).map((finding) => ({ ...finding, remedies: [SELECT_AGAIN] })),
      unchecked: []
    }),
    onFailure: ({ message }) => ({
      findings: [],
      unchecked: [reportUnchecked(file, flow, describeUnmirrored(flow), message)]
    })
  })

/** No check covers a topic that the source hides. */
const checkHidden = ({ flow, pending, promoted }: TopicSnapshot): LeftBehind => {
  const hidden = [...promoted, ...flow.isFailoverEnabled ? pending : []].filter(({ onSource }) => onSource === "hidden")
  return { findings: [], unchecked: hidden.map(({ source }) => reportHiddenTopic(flow, source)) }
}

/** The flow keeps no offset map, or an interrupted `retire` has deleted it. A start that is refused may only lack an ACL. */
const isMapMissing = (error: OpenError): boolean => error instanceof FlowStopped && !(error instanceof StartRefused)

/** Only transactions show foreign records. A flow that has a ledger has used them, even if a failed read now hides that. */
const assertNoLedger = Effect.fnUntraced(function*(target: Cluster, flow: ResolvedFlow) {
  if (flow.deliveryGuarantee === "at-least-once" || !offsetModeOf(flow).storesMap) return
  const ledger = ledgerTopicName(flow.name)
  if ((yield* findTopic(target, ledger)) === undefined) return
  return yield* new Unavailable({ what: `the flow has the ledger ${ledger}, but exactly-once is not available now` })
})

const readStandbyWrites = Effect.fnUntraced(
  function*({ target }: FlowReader, snapshot: TopicSnapshot, opened: Result.Result<Translator, OpenError>) {
    const topics = snapshot.pending.filter(isComparable)
    if (topics.length === 0 || (Result.isFailure(opened) && isMapMissing(opened.failure))) return []
    const translation = yield* (yield* Effect.fromResult(opened)).read
    if (!translation.transactional) yield* assertNoLedger(target, snapshot.flow)
    const copies = topics.filter(({ isStored }) => isStored).map((topic) => topic.target)
    yield* confirmDeleted(target, copies.filter((name) => !translation.target.topics.has(name)))
    return findStandbyWrites(snapshot, yield* new StandbyWatch(target).readAll(translation, topics))
  }
)

/** Without a failover, records that others have written to a copy are not stranded: they stay where they are read. */
const checkStandby = (...request: Parameters<typeof readStandbyWrites>): Effect.Effect<LeftBehind> => {
  const [, { file, flow }] = request
  if (!flow.isFailoverEnabled) return Effect.succeed(NOTHING_LEFT)
  const what = `whether "${flow.target}" has records that the flow did not write`
  return Effect.match(readStandbyWrites(...request), {
    onSuccess: (findings) => ({ findings, unchecked: [] }),
    onFailure: ({ message }) => ({ findings: [], unchecked: [reportUnchecked(file, flow, what, message)] })
  })
}

export interface CheckedReadiness {
  readonly snapshot: FailoverSnapshot
  readonly findings: ReadonlyArray<Finding>
  /** Null if the flow has not run. */
  readonly opened: Result.Result<Translator, OpenError> | null
}

export const readLeftBehind = Effect.fnUntraced(function*(reader: FlowReader, readiness: CheckedReadiness) {
  const { opened, snapshot } = readiness
  if (opened === null) return NOTHING_LEFT
  const checks = [
    checkPastCut(snapshot),
    yield* checkUnselected(reader, snapshot),
    checkHidden(snapshot),
    yield* checkStandby(reader, snapshot, opened)
  ]
  // The readiness check tolerates failed reads, so the checks above replace what it says about stranded records.
  const others = omitIfFailoverDisabled(snapshot.flow, readiness.findings).filter(({ code }) =>
    !["stranded", "unread"].includes(CATALOG[code].kind)
  )
  const left: LeftBehind = {
    findings: [...checks.flatMap(({ findings }) => findings), ...others, ...findUnpromoted(snapshot)],
    unchecked: checks.flatMap(({ unchecked }) => unchecked)
  }
  return left
})
