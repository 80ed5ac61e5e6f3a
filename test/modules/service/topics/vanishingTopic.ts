/** A topic may be deleted at any request of a start or a refill. The flow's other topics then wait no longer than for a restart. */
import { inVirtualTime } from "../../../kit/virtualTime.ts"
import { assert } from "vitest"
import { Clock, Effect, Schedule } from "effect"
import type { BatchView } from "../../../../src/kafka/wire/batch/recordBatch.ts"
import { sum } from "../../../../src/util/sum.ts"
import { makeRecoveryWorld, type World } from "../../commands/recoveryWorld.ts"
import type { Plain } from "../../../kit/configFile.ts"
import type { Passing } from "../../../kit/embedded/faults.ts"
import { abortedBetween, lastStableOffset } from "../../../kit/embedded/model/partitionLog.ts"

const DOOMED = "doomed"
/** A lookup that waits for a deleted topic takes default.api.timeout.ms, which is a minute. */
const MAX_WAIT_MS = 5_000
/** Covers two topic refreshes, and the restart that the first one may cause. */
const WATCH_MS = 5_000

type SideName = "east" | "west"

/** Deleting the topic before any other request is the same as deleting it before the next of these. */
const namesTopic = ({ request }: Passing, id: string | undefined): boolean => {
  const text = JSON.stringify(request, (_, value) => typeof value === "bigint" ? null : value)
  return text.includes(`"${DOOMED}"`) || text.includes(`"topics":null`) || (id !== undefined && text.includes(id))
}

const countCommitted = ({ west }: World): number => {
  if (!west.has("orders")) return 0
  const log = west.log("orders", 0)
  const isCommitted = ({ baseOffset, isControl }: BatchView): boolean =>
    !isControl && baseOffset < lastStableOffset(log) && abortedBetween(log, baseOffset, baseOffset + 1).length === 0
  return sum(log.batches.map(({ view }) => isCommitted(view) ? view.recordCount : 0))
}

/** The time until a new record of "orders" is committed on the target. */
const measureWait = Effect.fnUntraced(function*(world: World) {
  const startMs = yield* Clock.currentTimeMillis
  world.east.write("orders", "x")
  yield* Effect.sync(() => countCommitted(world) === world.east.read("orders").length).pipe(
    Effect.repeat({ until: (hasArrived) => hasArrived, schedule: Schedule.spaced(250) }),
    Effect.timeoutOption(2 * MAX_WAIT_MS)
  )
  return (yield* Clock.currentTimeMillis) - startMs
})

interface Scenario {
  readonly prepare: (world: World) => Effect.Effect<unknown, unknown, never>
  readonly begin: (world: World) => Effect.Effect<unknown, unknown, never>
}

const SCENARIOS: Readonly<Record<string, Scenario>> = {
  "the first start": { prepare: () => Effect.void, begin: ({ start }) => Effect.forkScoped(start) },
  "a refill": {
    prepare: (world) => Effect.andThen(world.start, world.until(() => world.west.read(DOOMED) === "abc")),
    begin: ({ west }) => Effect.sync(() => west.remove(DOOMED))
  },
  "a start with a refill": {
    prepare: ({ catchUp, west }) => Effect.map(catchUp, () => west.remove(DOOMED)),
    begin: ({ start }) => Effect.forkScoped(start)
  }
}

/** Deletes the topic before the n-th request that names it. Returns null if the scenario is over by then. */
const deleteAtRequest = Effect.fnUntraced(function*(scenario: Scenario, settings: Plain, side: SideName, n: number) {
  const world = yield* makeRecoveryWorld([DOOMED], settings)
  yield* scenario.prepare(world)
  const cluster = world[side]
  let deletion: Passing | null = null
  let count = 0
  cluster.faults((passing) => {
    const topic = cluster.state.topics.get(DOOMED)
    const isOver = count > 0 && world.west.read(DOOMED) === "abc"
    if (deletion !== null || topic === undefined || isOver || !namesTopic(passing, topic.id) || ++count < n) return null
    deletion = passing
    cluster.remove(DOOMED)
    return null
  })
  yield* scenario.begin(world)
  let waitMs = 0
  for (const startMs = yield* Clock.currentTimeMillis; waitMs <= MAX_WAIT_MS; yield* Effect.sleep(1_000)) {
    waitMs = Math.max(waitMs, yield* measureWait(world))
    if ((yield* Clock.currentTimeMillis) > (deletion?.nowMs ?? startMs) + WATCH_MS) break
  }
  return deletion &&
    { waitMs, text: `request ${n} (${deletion.apiName}): ${waitMs} ms; ${world.log.slice(-4).join("\n  ")}` }
})

const MODES = {
  share: { "group.protocol": "share" },
  consumer: { "group.protocol": "consumer" },
  equal: {
    "group.protocol": "consumer",
    offsets: "equal",
    "on.source.gap": undefined,
    "on.topic.recreated": undefined,
    "on.target.recreated": undefined
  }
}

/** Runs the scenario once for each request that names the topic. */
export const assertNoOtherTopicWaits = async (side: SideName, scenario: string, mode: keyof typeof MODES) => {
  const late: Array<string> = []
  let deletions = 0
  for (let n = 1; deletions === n - 1; n++) {
    await inVirtualTime(Effect.map(deleteAtRequest(SCENARIOS[scenario]!, MODES[mode], side, n), (outcome) => {
      if (outcome === null) return
      deletions++
      if (outcome.waitMs > MAX_WAIT_MS) late.push(outcome.text)
    }))
  }
  assert.isAbove(deletions, 3)
  assert.deepStrictEqual(late, [])
}
