/**
 * Keeps a running flow from mirroring a topic in which a mask would hide nothing.
 *
 * The topic refresh leaves out the topics that no mask names (unmaskedTopics.ts). A wrong path in a list of fields to hide shows only
 * in the records, and a topic may be empty at first. So the lanes hold a topic's records until its masks are proven (maskTrial.ts).
 */
import { type Clock, Effect, FiberSet, Semaphore } from "effect"
import { isMask } from "../config/transforms.ts"
import { describeFinding, type Finding } from "../flow/findings/finding.ts"
import { monotonicMs } from "../kafka/wire/retry.ts"
import type { WaitReason } from "../mirror/queueItem.ts"
import { type Delivery, firstOffsetOf } from "../mirror/sources/delivery.ts"
import { endOf } from "../util/offsetRanges.ts"
import type { ConnectedFlow } from "./connectedFlow.ts"
import type { FlowTopics } from "./flowTopics.ts"
import { MaskTrial, type TrialRange } from "./maskTrial.ts"
import type { MirroredTopic } from "./selectTopics.ts"
import { findUnmaskedTopics } from "./unmaskedTopics.ts"
import type { UnmatchedMask } from "./unmatchedMasks.ts"

/** The first records of a new topic may lack an optional field, so a short wait is not reported. */
const QUIET_MS = 5_000
/** How often a topic whose masks have not matched is checked for new records. */
const RECHECK_MS = 2_000
const FIRST_CHECK_BACKOFF_MS = 100
const TRIALS_AT_ONCE = 8

interface GatedTopic {
  readonly trial: MaskTrial
  /** The records that lanes hold and that are still to be tried, by partition. */
  readonly waiting: Map<number, TrialRange>
  readonly sinceMs: number
  /** Infinity while the trial reads. */
  nextReadMs: number
  /** Why the last read failed. */
  failure: string | null
}

export class MaskGate {
  readonly #context: ConnectedFlow
  readonly #clock: Clock.Clock
  readonly #fork: (read: Effect.Effect<void>) => unknown
  readonly #slots = Semaphore.makeUnsafe(TRIALS_AT_ONCE)
  readonly #hasMasks: boolean
  /** By source topic name. */
  readonly #topics = new Map<string, GatedTopic>()
  #leftOut: ReadonlyArray<UnmatchedMask> = []

  constructor(context: ConnectedFlow, clock: Clock.Clock, fork: (read: Effect.Effect<void>) => unknown) {
    this.#context = context
    this.#clock = clock
    this.#fork = fork
    this.#hasMasks = context.flow.transforms.some(isMask)
  }

  /** For the topic refresh: why it must leave out some of these topics. */
  findUnsafe(topics: ReadonlyArray<MirroredTopic>): ReadonlyArray<Finding> {
    this.#leftOut = findUnmaskedTopics(this.#context.flow, topics)
    return this.#leftOut.map(({ finding }) => finding)
  }

  /** Returns why the delivery must wait, or null. */
  admit(delivery: Delivery, topics: Pick<FlowTopics, "resolveTarget">): WaitReason | null {
    if (!this.#hasMasks || (delivery.batches.length === 0 && delivery.isEvicted !== true)) return null
    const resolved = topics.resolveTarget(delivery.topic, delivery.topicId)
    if (!resolved.ok) return { reason: resolved.reason }
    // The flow knows only the target of a topic that was deleted after these records were fetched.
    const gated = this.#open({ source: delivery.topic, sourceId: delivery.topicId, partitions: 0, ...resolved })
    const { trial } = gated
    if (trial.isProven) return null
    const range = { partition: delivery.partition, from: firstOffsetOf(delivery), to: endOf(delivery.ranges) }
    if (!trial.hasMisses && trial.hasTried(range)) return null
    if (!trial.hasTried(range)) gated.waiting.set(range.partition, range)
    if (monotonicMs(this.#clock) >= gated.nextReadMs) {
      gated.nextReadMs = Infinity
      this.#fork(this.#slots.withPermit(this.#read(gated)))
    }
    const [unproven] = trial.listUnproven()
    if (unproven !== undefined) {
      const { message: reason, remedies } = unproven.finding
      return { reason, remedies, quietMs: QUIET_MS, maxBackoffMs: RECHECK_MS }
    }
    return { reason: describeUntried(gated), quietMs: QUIET_MS, maxBackoffMs: FIRST_CHECK_BACKOFF_MS }
  }

  /** Why the lanes hold the topic's records. Null if they do not, or only until those are tried. */
  readonly whyHeld = (topic: string): string | null => {
    const gated = this.#topics.get(topic)
    if (gated === undefined || gated.trial.isProven) return null
    const [unproven] = gated.trial.listUnproven()
    if (unproven !== undefined) return describeFinding(unproven.finding)
    return gated.failure === null ? null : describeUntried(gated)
  }

  /** The masks that keep a topic from being mirrored. */
  readonly listRefusals = (): ReadonlyArray<UnmatchedMask> => {
    const beforeMs = monotonicMs(this.#clock) - QUIET_MS
    const lasting = this.#topics.values().filter(({ sinceMs }) => sinceMs <= beforeMs)
    return [...this.#leftOut, ...lasting.flatMap(({ trial }) => trial.listUnproven())]
  }

  forget(topic: string): void {
    this.#topics.delete(topic)
  }

  #open(topic: MirroredTopic): GatedTopic {
    const known = this.#topics.get(topic.source)
    if (known?.trial.topic.sourceId === topic.sourceId) {
      known.trial.topic = topic
      return known
    }
    const trial = new MaskTrial(this.#context, topic)
    const gated = { trial, waiting: new Map(), sinceMs: monotonicMs(this.#clock), nextReadMs: 0, failure: null }
    this.#topics.set(topic.source, gated)
    return gated
  }

  readonly #read = Effect.fnUntraced({ self: this }, function*(this: MaskGate, gated: GatedTopic) {
    const { trial, waiting } = gated
    const ranges = [...waiting.values()]
    waiting.clear()
    trial.outage = null
    const read = Effect.andThen(trial.tryEnds(), Effect.forEach(ranges, (range) => trial.tryRange(range)))
    gated.failure = yield* Effect.match(read, { onSuccess: () => trial.outage, onFailure: ({ message }) => message })
    gated.nextReadMs = monotonicMs(this.#clock) + (trial.hasMisses || gated.failure !== null ? RECHECK_MS : 0)
    // A proof that is not stored is only sought again after a restart.
    const proofs = trial.takeProofs()
    if (proofs.length > 0) yield* Effect.ignore(this.#context.controlLog.write(proofs))
  })
}

const describeUntried = ({ failure, trial }: GatedTopic): string =>
  failure === null
    ? `the masks are being tried on the records of ${trial.topic.source}`
    : `the masks could not be tried on ${trial.topic.source}, so its records wait: ${failure}`

export const openMaskGate = Effect.fnUntraced(function*(context: ConnectedFlow) {
  return new MaskGate(context, yield* Effect.clockWith(Effect.succeed), yield* FiberSet.makeRuntime())
})
