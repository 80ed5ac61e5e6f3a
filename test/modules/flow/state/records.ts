/** Control records without a cluster, and the topics that the tests of the views share. */
import { ControlCache } from "../../../../src/flow/control/orderedRecords.ts"
import type { ControlRecord, ControlRecords } from "../../../../src/flow/control/recordKind.ts"
import type { Direction, StoredRequest } from "../../../../src/flow/state/commandRecords.ts"
import type { Cut } from "../../../../src/flow/state/cuts.ts"
import { planStates } from "../../../../src/flow/state/flowCommands.ts"
import type { StateCommand } from "../../../../src/flow/state/topicStates.ts"
import { between } from "../../../../src/util/offsetRanges.ts"

/** What a plan returns, or a plan that needs the records before it. */
type Changes = ControlRecord | ReadonlyArray<ControlRecord>
export type Step = Changes | ((records: ControlRecords) => Changes)

/** The control records after these steps. */
export const store = (...steps: ReadonlyArray<Step>): ControlRecords => {
  const cache = new ControlCache()
  for (const step of steps) {
    const changes = typeof step === "function" ? step(cache.records) : step
    const list = (typeof changes[0] === "string" ? [changes] : changes) as ReadonlyArray<ControlRecord>
    for (const record of list) cache.add(record)
  }
  return cache.records
}

export const ORDERS = { source: "orders", sourceId: "orders-1" }
export const ORDERS_0 = { topic: "orders", topicId: "orders-1", partition: 0 }
export const COPY = { name: "orders", id: "copy-1" }
export const ROUTE = { target: "orders", sourceId: "orders-1", targetId: "copy-1" }

/** The successors of both topics, after a deletion. */
export const NEW_ORDERS = { ...ORDERS, sourceId: "orders-2" }
export const NEW_COPY = { ...COPY, id: "copy-2" }

export const command = (name: StateCommand, version = 1): Step => (records) =>
  planStates(records, { command: name, topics: ["orders"], isWholeFlow: false }, version)

export const cutAt = (version: number): Cut => ({
  topic: "orders",
  topicId: "orders-1",
  target: "orders",
  targetId: "copy-1",
  version,
  sourceOffsets: [10],
  targetOffsets: [12]
})

/** By default, a direction that does not copy offsets 0 to 9, and whose copies begin at offset 20. */
export const direction = (fields: Partial<Direction> = {}): Direction => ({
  turn: 1,
  isOpen: true,
  topicId: "orders-1",
  targetId: "copy-1",
  partitions: [{ done: between(0, 10), targetOffset: 20 }],
  ...fields
})

/** By default, a replay from offset 4 into the topic that has the copies of offsets 0 to 9. */
export const request = (fields: Partial<StoredRequest> = {}): StoredRequest => ({
  generation: 1,
  requested: "4",
  from: 4,
  to: 10,
  earlierTargetId: "copy-1",
  mirrored: between(0, 10),
  replaced: null,
  ...fields
})
