/** The reasons to refuse `replay --dead-letters`, each with its alternative. */
import { Effect } from "effect"
import { describeTopicConfigs, valuesOf } from "../../../kafka/admin/describeConfigs.ts"
import { findTopic } from "../../../kafka/admin/internalTopic.ts"
import type { Cluster } from "../../../kafka/wire/cluster.ts"
import { wasRecreated } from "../../../kafka/wire/topicId.ts"
import { ledgerTopicName } from "../../../txn/ledger/ledgerTopic.ts"
import { ledgerViewOf } from "../../../txn/ledger/positions.ts"
import type { FlowClusters } from "../../../flow/connect.ts"
import { NO_LEDGER, readFlowLedger } from "../../../txn/ledger/readLedger.ts"
import { offsetsTopicName } from "../../../offsets/offsetsTopic.ts"
import { makeCommand, makeFullReplay } from "../../../flow/findings/commandText.ts"
import { readCommands } from "../../../flow/state/flowCommands.ts"
import { findLastGeneration, findReplay } from "../../../flow/state/replays.ts"
import { findSwitchedKeyMasks, planKeyMasks } from "../../../checks/guards/keyMaskSwitch.ts"
import { buildChain } from "../../../mirror/transforms/build.ts"
import { IN_COMMAND } from "../../../mirror/transforms/fields/sourceSchemas.ts"
import { openTransformSchemas } from "../../../sync/schemas/transformSchemas.ts"
import { MaskTrial } from "../../../topics/maskTrial.ts"
import { findUnmaskedTopics } from "../../../topics/unmaskedTopics.ts"
import { readTopicMapping } from "../../../topics/readMapping.ts"
import { CommandError, refuse } from "../../../flow/commands/sender.ts"
import type { ControlRecords } from "../../../flow/control/recordKind.ts"
import type { Advice } from "../../../flow/findings/finding.ts"
import { makeAdvisedError } from "../../../flow/findings/remedy.ts"
import { listSourcePartitions, type MirroredTopic } from "../../../topics/selectTopics.ts"
import { listStoredRoutes } from "../../../flow/state/routes.ts"
import type { SendContext } from "../context.ts"

export interface DeadLetterReplay extends SendContext {
  readonly clusters: FlowClusters
  readonly mirrored: MirroredTopic
  /** The control records when the command began. */
  readonly records: ControlRecords
}

const PRODUCE_AGAIN = "Have an application produce the records again, on the cluster that its clients use now"

const refuseWith = ({ message, remedies }: Advice): CommandError =>
  makeAdvisedError(CommandError, { message: refuse(message).message, remedies })

/** `last`: the generation of the topic's last replay. */
export const offerFullReplay = (
  { config, flow, mirrored, records }: DeadLetterReplay,
  message: string,
  last = findLastGeneration(records, listSourcePartitions(mirrored))
): Advice => ({
  message,
  remedies: [{
    text: "To mirror the whole topic again, which duplicates the records that the target has",
    command: makeFullReplay(config.path, flow.name, mirrored.source, last)
  }]
})

/** Why the command may not write the topic, according to the control records `now`. */
export const findStateObstacle = (replay: DeadLetterReplay, now: ControlRecords): Advice | null => {
  const { config, flow, mirrored, records } = replay
  const topic = mirrored.source
  const state = flow.reverses === undefined ? readCommands(now).stateOf(topic) : "closed"
  if (state === "paused") {
    const command = makeCommand("resume", config.path, { flow: flow.name, topic })
    return { message: `${topic} is paused`, remedies: [{ text: "Resume it first", command }] }
  }
  if (state !== "mirroring") {
    const message = `${topic} is ${state === "closed" ? "reversed" : "promoted"}, so its clients have moved`
    return { message, remedies: [{ text: PRODUCE_AGAIN }] }
  }
  const hasNewReplay = listSourcePartitions(mirrored).some((at) => {
    const latest = findReplay(now, at)
    return latest?.start === null || latest?.generation !== findReplay(records, at)?.generation
  })
  if (!hasNewReplay) return null
  return {
    message: `a replay --from of ${topic} was requested, and may cover the same records`,
    remedies: [{ text: "Run this command again once the flow has started that replay" }]
  }
}

const describeCompaction = Effect.fnUntraced(function*(cluster: Cluster, topic: string) {
  const found = (yield* describeTopicConfigs(cluster, [topic], ["cleanup.policy"])).get(topic)
  const name = `${topic} on "${cluster.name}"`
  if (found?.ok !== true) {
    return yield* new CommandError({ what: `could not determine whether ${name} is compacted: ${found?.reason}` })
  }
  return valuesOf(found.settings).get("cleanup.policy")?.includes("compact") === true
    ? `${name} is compacted, so an old value would replace a newer one`
    : null
})

/** `obstacle`: why no late copy may go to the target topic. */
export const inspectTarget = Effect.fnUntraced(
  function*({ clusters, mirrored, records }: DeadLetterReplay, name: string) {
    const found = yield* findTopic(clusters.target, name)
    const stored = listStoredRoutes(records, ["target", "routed"])
      .find(({ sourceId, target }) => target === name && sourceId === mirrored.sourceId)
    const described = { id: found?.id ?? "", partitions: found?.partitions.length ?? 0 }
    if (stored !== undefined && (found === undefined || wasRecreated(stored.targetId, found.id))) {
      return { ...described, obstacle: `${name} was deleted, so it lacks more than the dead-lettered records` }
    }
    return {
      ...described,
      obstacle: found === undefined ? null : yield* describeCompaction(clusters.targetAdmin, name)
    }
  }
)

const openMasks = Effect.fnUntraced(function*({ clusters, config, flow }: DeadLetterReplay) {
  const { controlLog, naming, topics } = yield* readTopicMapping(config, flow, clusters)
  const chain = buildChain(flow.transforms, { schemas: yield* openTransformSchemas(config, flow, IN_COMMAND) })
  return { config, flow, clusters, controlLog, naming, chain, topics }
})

/** If all records of a topic have failed, no lane has found out whether its masks hide anything. */
const findMaskRefusal = Effect.fnUntraced(function*(replay: DeadLetterReplay) {
  const { flow, mirrored } = replay
  const context = yield* openMasks(replay)
  const trial = new MaskTrial(context, mirrored)
  yield* trial.tryEnds()
  const unmasked = [...findUnmaskedTopics(flow, context.topics), ...trial.listUnproven()].map(({ finding }) => finding)
  return [...unmasked, ...yield* findSwitchedKeyMasks(context, context.topics)]
    .find(({ subject }) => subject.name === mirrored.source)
}, Effect.scoped)

/** The records may be the copy's first, after a correction of the key's mask. The next run must know what has written them. */
export const storeKeyMasks = Effect.fnUntraced(function*(replay: DeadLetterReplay) {
  const changes = yield* planKeyMasks(yield* openMasks(replay), [replay.mirrored])
  if (changes.length > 0) yield* replay.sender.write(changes)
}, Effect.scoped)

/** Returns the ledger, unless the command is refused. */
export const assertReplayable = Effect.fnUntraced(function*(replay: DeadLetterReplay, targetTopic: string) {
  const { clusters: { source, sourceId, target }, flow, mirrored, records } = replay
  const ofState = findStateObstacle(replay, records)
  if (ofState !== null) return yield* refuseWith(ofState)
  const ofMasks = yield* findMaskRefusal(replay)
  if (ofMasks !== undefined) return yield* refuseWith(ofMasks)
  const refuseBecause = (message: string) => refuseWith(offerFullReplay(replay, message))

  const reading = flow.deliveryGuarantee === "exactly-once" ? yield* readFlowLedger(target, flow.name) : NO_LEDGER
  if (reading.kind === "unreadable") return yield* refuse(`could not read ${ledgerTopicName(flow.name)}`)
  if (reading.kind === "absent" || reading.state.bypass !== null) {
    return yield* refuseBecause("the flow does not use the ledger, so a repeated command would duplicate records")
  }
  if (!flow.offsets.map || (yield* findTopic(target, offsetsTopicName(flow.name))) === undefined) {
    return yield* refuseBecause("the flow has no offset map, which verify needs to recognize the late copies")
  }
  const ledger = ledgerViewOf(reading.state, sourceId)
  const partitions = listSourcePartitions(mirrored)
  const hasUnknownReplay = partitions
    .some((at) => (ledger.of(at).generation ?? 0) > (findReplay(records, at)?.generation ?? 0))
  if (hasUnknownReplay) {
    const message = `the ledger has a replay of ${mirrored.source} that the control topic does not list`
    const last = Math.max(
      findLastGeneration(records, partitions),
      ...partitions.map((at) => ledger.of(at).generation ?? 0)
    )
    return yield* refuseWith(offerFullReplay(replay, message, last))
  }
  const ofTopics = (yield* describeCompaction(source, mirrored.source)) ??
    (yield* inspectTarget(replay, targetTopic)).obstacle
  return ofTopics === null ? ledger : yield* refuseBecause(ofTopics)
})
