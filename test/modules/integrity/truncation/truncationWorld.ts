/** A flow whose source can lose the end of a log. */
import { inVirtualTime } from "../../../kit/virtualTime.ts"
import { assert } from "@effect/vitest"
import { Effect, type Scope } from "effect"
import { makeControlLog } from "../../../../src/flow/control/controlLog.ts"
import { visibleBatches } from "../../../../src/kafka/group/fetch/readCommitted.ts"
import { decodeRecords } from "../../../../src/kafka/wire/batch/records.ts"
import { SourceEpochRecord } from "../../../../src/integrity/truncation/knownLogs.ts"
import type { Plain } from "../../../kit/configFile.ts"
import { abortedBetween, truncate } from "../../../kit/embedded/model/partitionLog.ts"
import { makeRecoveryWorld, type World } from "../../commands/recoveryWorld.ts"

type StoredLog = Parameters<typeof SourceEpochRecord.make>[1]["log"]

/** "orders" has abcdef. */
export const makeWorld = Effect.fnUntraced(function*(settings: Plain) {
  const world = yield* makeRecoveryWorld([], { name: "standby", "group.id": "standby", ...settings }, 2)
  world.east.write("orders", "def")
  world.east.createTopic("invoices")
  return world
})

/** A replica that has only the offsets below `end` becomes the leader, and gets new records. */
export const electUncleanly = ({ east }: World, end: number, letters: string): void => {
  truncate(east.log("orders", 0), end)
  east.moveLeader("orders", 0)
  east.write("orders", letters)
}

/** What a read_committed consumer gets. */
export const readCopy = ({ west }: World): string => {
  if (!west.has("orders")) return ""
  const log = west.log("orders", 0)
  const { batches } = visibleBatches(
    log.batches.map(({ view }) => view),
    abortedBetween(log, 0, log.endOffset),
    0,
    true
  )
  return batches.flatMap((view) => decodeRecords(view)).map(({ value }) => String(value)).join("")
}

export const openControlLog = Effect.fnUntraced(function*({ west }: World) {
  return yield* makeControlLog({ target: yield* west.cluster("old"), flow: "standby", log: () => {} })
})

/** Returns an effect that takes back what the flow has stored about its logs since this call, as a kill would have. */
export const saveKnownLogs = Effect.fnUntraced(function*(world: World) {
  const controlLog = yield* openControlLog(world)
  const stored = SourceEpochRecord.list(yield* controlLog.read)
  return Effect.suspend(() => controlLog.write(stored.map(([key, value]) => SourceEpochRecord.make(key, value))))
})

const rewriteKnownLogs = Effect.fnUntraced(function*(world: World, rewrite: (log: StoredLog) => StoredLog | null) {
  const controlLog = yield* openControlLog(world)
  const stored = SourceEpochRecord.list(yield* controlLog.read)
  assert.isNotEmpty(stored)
  yield* controlLog.write(stored.map(([key, value]) => {
    const log = rewrite(value.log)
    return log === null ? SourceEpochRecord.tombstone(key) : SourceEpochRecord.make(key, { turn: 0, log })
  }))
})

/** Stores what a killed process leaves: the current epoch, without its end or its last batch. */
export const forgetProgress = (world: World) =>
  rewriteKnownLogs(world, ([generation, epoch]) => [generation, epoch, 0, null])

/** Stores what a release that stores no epochs leaves: the first epoch, or none. */
export const forgetEnds = (world: World, areEpochsKept = true) =>
  rewriteKnownLogs(world, () => areEpochsKept ? [0, 0, 0, null] : null)

export const listReports = ({ log }: World) => log.filter((line) => /truncat|replay|replaced/.test(line))

export const inWorld = <E>(settings: Plain, body: (world: World) => Effect.Effect<void, E, Scope.Scope>) =>
  inVirtualTime(Effect.flatMap(makeWorld({ "on.source.gap": "fail", ...settings }), body))

/** The backup has abcdef. The flow then mirrors ghij. Returns a function that restores it, and writes new records. */
export const backUp = Effect.fnUntraced(function*(world: World, isRunning: boolean) {
  const mirror = (last: string) => isRunning ? world.until(() => readCopy(world).endsWith(last)) : world.catchUp
  yield* mirror("f")
  const backup = world.east.backUp()
  world.east.write("orders", "ghij")
  yield* mirror("j")
  yield* Effect.sleep("6 seconds")
  return (letters: string) => {
    world.east.restore(backup)
    world.east.write("orders", letters)
  }
})
