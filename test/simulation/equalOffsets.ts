/** What a run with `offsets: equal` adds: logs that start above 0, producer state that expires, and other writers. */
import type { Passing } from "../kit/embedded/faults.ts"
import { FOREIGN } from "./checker.ts"
import { Dice } from "./dice.ts"
import { START_MS } from "./loop.ts"
import type { EqualPlan } from "./plan.ts"
import type { World } from "./simulation.ts"
import { TARGET_TOPIC, TOPIC } from "./worker.ts"

const EXPIRATION_MS = 600_000
const NOT_ENOUGH_REPLICAS = 19

export const oldTimestamp = (nowMs: number): number => nowMs - EXPIRATION_MS

const writeForeign = ({ history, target }: World, partition = 0): void => {
  history.add("world", `another producer writes to partition ${partition}`)
  target.append(TARGET_TOPIC, partition, [{ value: FOREIGN }])
}

export const prepareEqualOffsets = (world: World, { foreignWrites, starts }: EqualPlan): void => {
  const { loop, plan, source, target } = world
  for (const [partition, start] of starts.slice(0, plan.partitions).entries()) {
    Object.assign(source.log(TOPIC, partition), { startOffset: start, endOffset: start })
  }
  target.configure("broker", "", {
    "producer.id.expiration.ms": String(EXPIRATION_MS),
    "producer.id.expiration.check.interval.ms": "1"
  })
  const dice = new Dice(plan.seed, "foreign writes")
  for (let n = 0; n < foreignWrites; n++) {
    loop.at(START_MS + dice.next() * plan.faultPhaseMs, () => writeForeign(world, dice.int(0, plan.partitions - 1)))
  }
}

// Scripts for the canaries: one lane and one partition, whose only records are the script's.

/** Appends one batch for each codec. The lane does not merge batches of different codecs. */
const produceAt = (world: World, atMs: number, ...codecs: ReadonlyArray<"none" | "gzip">): void =>
  void world.loop.at(START_MS + atMs, () => {
    const { checker, loop, plan, source } = world
    const timestampMs = plan.equal?.hasOldRecords === true ? oldTimestamp(loop.nowMs) : loop.nowMs
    for (const codec of codecs) {
      const value = `0:${source.log(TOPIC, 0).endOffset}`
      checker.expect(0, source.append(TOPIC, 0, [{ value, timestampMs }], codec), value)
    }
  })

const writesRecords = ({ target }: World, { request }: Passing): boolean =>
  (request as { topicData: ReadonlyArray<{ topicId: string }> }).topicData[0]?.topicId ===
  target.state.topics.get(TARGET_TOPIC)?.id

export const foreignWhileIdle = (world: World): void => {
  produceAt(world, 2_000, "none")
  world.loop.at(START_MS + 3_800, () => writeForeign(world))
  produceAt(world, 3_801, "none", "none")
}

export const foreignDuringWrite = (world: World): void => {
  produceAt(world, 2_000, "none")
  world.target.control({ key: 0 }, (passing) => {
    if (!writesRecords(world, passing)) return null
    world.loop.after(1, () => writeForeign(world))
    return { kind: "delay", requestMs: 10, responseMs: 1 }
  })
}

export const secondBatchRejected = (world: World): void => {
  produceAt(world, 2_000, "none", "gzip", "none", "gzip")
  let requests = 0
  world.target.control({ key: 0 }, (passing) => {
    if (!writesRecords(world, passing) || ++requests < 2) return null
    const partitionResponses = [{ index: 0, errorCode: NOT_ENOUGH_REPLICAS, baseOffset: -1 }]
    const topicId = world.target.state.topics.get(TARGET_TOPIC)?.id
    return { kind: "answer", response: { responses: [{ name: TARGET_TOPIC, topicId, partitionResponses }] } }
  })
}
