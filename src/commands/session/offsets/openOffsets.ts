/** Translates offsets with a flow's offset map. It writes only if the request asks for a commit. */
import { Effect } from "effect"
import { FlowStopped, type OpenError } from "../../../flow/errors.ts"
import { type OffsetRow, toRow } from "../../../sync/groups/offsetRow.ts"
import type { ReadContext } from "../context.ts"
import { type BackOptions, translateAllGroupsBack, translateGroupBack } from "../../../sync/groups/groupsBack.ts"
import { openFlow, type StoredFlowState } from "./openFlow.ts"
import { translatePositions } from "./positions.ts"
import type { GroupCommitOptions, OffsetsQuestion } from "./request.ts"
import { listAllGroups } from "../../../kafka/admin/groups.ts"
import { makeGroupPass, type OpenFlow } from "../../../sync/groups/groupPass.ts"
import { sourceSettings } from "../../../config/clients.ts"
import type { ResolvedConfig, ResolvedFlow } from "../../../config/types.ts"
import { connectTarget } from "../../../flow/connect.ts"
import { openReadOnlyControlLog } from "../../../flow/control/controlLog.ts"
import { ANY_CLUSTER } from "../../../offsets/offsetMap.ts"
import { OpenCluster } from "../../../flow/sharedClusters.ts"
import { isRetriable } from "../../../kafka/wire/retry.ts"
import { listNamedTopics } from "../../../topics/storedTopics.ts"
import { readMirroredTopics } from "../read/mirroredTopics.ts"
import { readCommands } from "../../../flow/state/flowCommands.ts"
import { findLastGuarantee } from "../../../flow/state/periods.ts"

// Reads a flow's state from its target alone, so that offsets can be translated while the source is down.

const SOURCE_TIMEOUT = "5 seconds"

/** `outage` is null if the source responds, even by rejecting the login. */
export const probeSource = Effect.fnUntraced(function*(config: ResolvedConfig, flow: ResolvedFlow) {
  const source = yield* (yield* OpenCluster)(flow.source, sourceSettings(config, flow))
  const probe = yield* Effect.result(Effect.timeoutOption(source.clusterId, SOURCE_TIMEOUT))
  const isUp = probe._tag === "Failure" ? !isRetriable(probe.failure) : probe.success._tag === "Some"
  const why = probe._tag === "Failure" ? probe.failure.message : `no response within ${SOURCE_TIMEOUT}`
  return { source, outage: isUp ? null : why }
})

/** Null if the source responds. */
const readTargetOnly = Effect.fnUntraced(function*(config: ResolvedConfig, flow: ResolvedFlow) {
  const { outage, source } = yield* probeSource(config, flow)
  if (outage === null) return null
  yield* Effect.logWarning(`translating from "${flow.target}" alone, because "${flow.source}" is down: ${outage}`)
  const clusters = { ...yield* connectTarget(config, flow), source, sourceId: ANY_CLUSTER, targetId: "" }
  const controlLog = yield* openReadOnlyControlLog(clusters.target, flow.name)
  const records = yield* controlLog.read
  const named = listNamedTopics(config, flow, records)
  const mirrored = yield* readMirroredTopics(clusters.target, flow, named, records)
  const topics = named.map((one) => ({ ...one, partitions: mirrored.countPartitions(one) }))
  const guarantee = findLastGuarantee(flow, mirrored.ledger)
  return {
    clusters,
    controlLog,
    guarantee,
    own: new Set<string>(),
    topics,
    isSourceDown: true
  } satisfies StoredFlowState
})

// Translates groups' offsets from the source to the target.

/** A rehearsal under an application's group id would move that application past its unread records. */
const checkRehearsalId = Effect.fnUntraced(function*({ clusters, flow, own }: OpenFlow, id: string) {
  if (!own.has(id) && !(yield* listAllGroups(clusters.source)).has(id)) return
  return yield* new FlowStopped({
    what: `the group id ${id} is in use on "${flow.source}". Give --as an id that no application uses`
  })
})

/** The applications of a promoted topic now consume on the target. A rewind of all groups would make them repeat that work. */
const selectRewindable = Effect.fnUntraced(function*({ flow, synced }: OpenFlow, topics: ReadonlyArray<string>) {
  const { may } = readCommands(yield* synced.controlLog.read)
  const onStandby = topics.filter((topic) => may("groups", topic))
  if (onStandby.length > 0 || topics.length === 0) return onStandby
  return yield* new FlowStopped({
    what: `the topics of flow ${flow.name} are promoted, so their groups would repeat what they have read on ` +
      `"${flow.target}" since. To rewind one all the same, name it with --group in place of --all-groups`
  })
})

/** `only` is null for all groups that the flow selects. */
const translateGroups = Effect.fnUntraced(
  function*(opened: OpenFlow, only: string | null, { as, commit, rewind = false }: GroupCommitOptions) {
    const { flow, topics } = opened
    if (as !== undefined) yield* checkRehearsalId(opened, as)
    const names = topics.map(({ source }) => source)
    const { groups, offsets } = yield* makeGroupPass(opened)({
      topics: new Set(only === null && rewind ? yield* selectRewindable(opened, names) : names),
      groups: only === null ? null : new Set([only]),
      policy: rewind ? "rewind" : "forward",
      commit,
      movesLocal: commit && (only !== null || rewind),
      as
    })
    if (only !== null && groups.length === 0) {
      return yield* new FlowStopped({
        what: `"${flow.source}" has no group ${only} that consumes topics, or the mirror may not DESCRIBE it`
      })
    }
    return offsets.map((offset) => toRow(flow.name, { ...offset, group: as ?? offset.group }))
  }
)

/** Connects to the source too. With `mayLackSource`, it goes on with the target alone if the source is down. */
export const openOffsets = Effect.fnUntraced(function*({ config, flow }: ReadContext, mayLackSource: boolean) {
  const opened = yield* openFlow(config, flow, mayLackSource ? yield* readTargetOnly(config, flow) : null)
  const translate = (question: OffsetsQuestion): Effect.Effect<ReadonlyArray<OffsetRow>, OpenError> => {
    switch (question.kind) {
      case "list":
        return translateGroups(opened, question.group, { commit: false })
      case "group":
        return question.reverse
          ? translateGroupBack(opened, question.group, question)
          : translateGroups(opened, question.group, question)
      case "all-groups":
        return question.reverse
          ? translateAllGroupsBack(config, opened, question.commit)
          : translateGroups(opened, null, question)
      default:
        return translatePositions(opened, question)
    }
  }
  const translateBack = (group: string, options: BackOptions) => translateGroupBack(opened, group, options)
  return { translate, translateBack }
})
