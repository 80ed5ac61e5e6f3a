/**
 * `--until-caught-up` must not exit with 0 while a topic is left out. It waits briefly for target topics that could not
 * be created and for source topics that do not exist. After that it mirrors the other topics and fails.
 */
import { Effect, Schedule } from "effect"
import type { WireError } from "../../kafka/wire/errors.ts"
import type { TopicProblem } from "../../topics/selectTopics.ts"
import { ABANDON_AFTER_MS } from "../../flow/patience.ts"

/** A new topic takes a moment to reach every broker's metadata. */
const NEW_TOPIC_WAIT_MS = 5_000
const POLL_MS = 1_000

export interface TopicWait {
  /** Selected topics whose target topic is missing. */
  readonly withoutTarget: () => ReadonlyArray<TopicProblem>
  /** One message for each configured topic that the source does not have. */
  readonly unknown: Effect.Effect<ReadonlyArray<string>, WireError>
  readonly refresh: Effect.Effect<unknown, WireError>
  readonly stopping: () => boolean
}

/** Waits up to 30 seconds for every topic to be ready. Returns one message for each that is not. */
export const awaitTopics = Effect.fnUntraced(function*(
  { refresh, stopping, unknown, withoutTarget }: TopicWait
): Effect.fn.Return<ReadonlyArray<string>, WireError> {
  let missing = yield* unknown
  const waits = (ms: number): boolean =>
    !stopping() &&
    ((ms < ABANDON_AFTER_MS && withoutTarget().length > 0) || (ms < NEW_TOPIC_WAIT_MS && missing.length > 0))
  const check = Effect.map(Effect.andThen(refresh, unknown), (found) => void (missing = found))
  yield* Effect.schedule(check, Schedule.while(Schedule.spaced(POLL_MS), ({ output: polls }) => waits(polls * POLL_MS)))
  return [...withoutTarget().map(({ reason, topic }) => `topic ${topic} is not mirrored: ${reason}`), ...missing]
})
