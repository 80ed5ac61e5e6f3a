/**
 * Connects one lane's binding for `offsets: equal` (integrity/equal/binding.ts) to the flow's services. That binding writes each batch
 * at its source offset, without a transaction. It needs three things from the flow: a producer (`openProducer`), the flow's current
 * topics (`connectTopics`), and a place to report its progress and its problems.
 */
import { Deferred, Effect } from "effect"
import { targetSettings } from "../config/clients.ts"
import { parseProducerSettings } from "../txn/producer/producerSettings.ts"
import { type AppendOptions, readExpirationMs } from "../integrity/equal/append.ts"
import { EqualLane, type EqualLaneOptions } from "../integrity/equal/binding.ts"
import { ensureProducerId } from "../integrity/equal/equalFlow.ts"
import { describeLoopBack, describeShared } from "../integrity/equal/messages.ts"
import { RestartRequested } from "../flow/errors.ts"
import { loopsBack } from "../topics/topology.ts"
import { Clusters, Control, Flow, Topics } from "./services.ts"
import { offsetModeOf } from "../config/offsetMode.ts"

/** The lane's producer has its own connections to the target, which close with the scope. */
const openProducer = Effect.fnUntraced(function*(laneName: string) {
  const { config, flow, log } = yield* Flow
  const { target, targetAdmin } = yield* Clusters
  const { controlLog, follower } = yield* Control
  const purpose = `produce-${laneName}`
  yield* Effect.addFinalizer(() => target.release(purpose))
  return {
    target,
    purpose,
    settings: yield* parseProducerSettings(targetSettings(config, flow)),
    producerId: yield* ensureProducerId(target, controlLog),
    expirationMs: yield* readExpirationMs(targetAdmin),
    beforeWrite: follower.afterFreeze,
    log
  } satisfies AppendOptions
})

type TopicCallbacks = Pick<EqualLaneOptions, "targetOf" | "topicIdOf" | "findConflict" | "recreate">

/** Each callback reads what the latest topic refresh has found. */
const connectTopics = Effect.gen(function*() {
  const { config, flow } = yield* Flow
  const { ensureOutput, outputs, topics } = yield* Topics
  return {
    targetOf: (topic, topicId) => {
      const resolved = topics.resolveTarget(topic, topicId)
      return resolved.ok ? resolved.target : null
    },
    topicIdOf: (topic) => topics.find(topic)?.sourceId,
    findConflict: (at, isNew) => {
      if (loopsBack(config, flow, at.topic, "enabled flows")) return describeLoopBack(at)
      // The broker would take the batches of one source topic for repeats of the other's.
      const rival = isNew && topics.list.find((one) => one.target === at.target && one.source !== at.topic)
      return rival ? describeShared(at, rival.source) : null
    },
    recreate: ({ partition, target, topic }) =>
      Effect.suspend(() => {
        // A lane may get a partition that the source has just added before the topic refresh finds it.
        const known = topics.targets.partitionsOf(target)
        const isAdded = known > 0 && partition >= known
        if (!isAdded) outputs.onMissing(target)
        return ensureOutput(target, topic, partition)
      })
  } satisfies TopicCallbacks
})

/** Undefined if the flow translates offsets. */
export const openEqualLane = Effect.fnUntraced(function*(laneName: string, laneNumber: number) {
  const { flow, rebind, state } = yield* Flow
  const mode = offsetModeOf(flow)
  if (mode.name !== "equal") return undefined
  const { source } = yield* Clusters
  const { controlLog } = yield* Control
  return new EqualLane({
    ...yield* openProducer(laneName),
    ...yield* connectTopics,
    source,
    maxPadding: mode.maxPadding,
    controlLog,
    state,
    task: flow.tasksMax === 1 ? "padding" : `padding in lane ${laneNumber}`,
    restart: (what) => Deferred.doneUnsafe(rebind, Effect.succeed(new RestartRequested({ what })))
  })
})
