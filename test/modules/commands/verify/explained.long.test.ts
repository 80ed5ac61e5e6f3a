/** `verify` accepts the differences that the file explains, and fails while a stalled flow has records to mirror. */
import { assert, describe } from "@effect/vitest"
import { Effect } from "effect"
import { mkdtempSync, rmSync, writeFileSync } from "node:fs"
import { tmpdir } from "node:os"
import { join } from "node:path"
import { afterAll } from "vitest"
import { alterGroupOffsets } from "../../../../src/kafka/admin/groups.ts"
import type { VerifyOptions } from "../../../../src/commands/verify/options.ts"
import type { VerifiedPartition } from "../../../../src/commands/verify/report.ts"
import { verifyService } from "../../../../src/commands/verify/verify.ts"
import type { Plain } from "../../../kit/configFile.ts"
import { makeEmbedded } from "../../../kit/embedded/embedded.ts"
import { serve } from "../../../kit/embedded/server.ts"
import { withJumpingClock } from "../../../kit/jumpingClock.ts"
import { type FlowWorld, makeFlowWorld } from "../../service/flowWorld.ts"
import { removeTopic } from "../../service/removeTopic.ts"
import { itVirtual } from "../../../kit/virtualTime.ts"

const CONSUMER = { "group.protocol": "consumer", "sync.topic.configs.enabled": false }
const ALL = { flow: null, topics: null, from: null, to: null, sample: null }

const mirror = (world: FlowWorld, others: ReadonlyArray<Plain> = []) => world.runAs({}, { untilCaughtUp: true, others })

/** Skips the wait for a stalled flow. */
const verify = (world: FlowWorld, options: Partial<VerifyOptions> = {}, flow: Plain = {}, others: Array<Plain> = []) =>
  withJumpingClock(
    (jump) =>
      Effect.flatMap(
        world.config(flow, others),
        (config) =>
          verifyService(config, { ...ALL, ...options }, ({ waiting }) => {
            if (waiting?.startsWith("the mirror has") === true) jump(20_000)
          })
      ),
    { passes: true }
  ).pipe(Effect.map((report) => ({ ...report, first: report.flows[0]?.partitions[0] as VerifiedPartition })))

/** Removes the batch that holds this value from the target. */
const lose = (world: FlowWorld, topic: string, value: string): void => {
  const batch = world.west.log(topic, 0).batches.find(({ view }) => Buffer.from(view.bytes).includes(value))
  assert.isDefined(batch)
  world.west.punchHole(topic, 0, batch.base, batch.last)
}

describe("verify, with records that the flow did not mirror on purpose,", () => {
  for (const headers of [true, false]) {
    itVirtual(
      `lists rejected records in the dead-letter topic by offset (context headers: ${headers})`,
      () =>
        Effect.gen(function*() {
          const world = yield* makeFlowWorld({
            ...CONSUMER,
            "on.record.refused": "deadletter",
            "errors.deadletterqueue.topic.name": "dead",
            "errors.deadletterqueue.context.headers.enable": headers
          })
          const compact = { "cleanup.policy": "compact" }
          world.east.createTopic("orders", { settings: compact })
          world.west.createTopic("east.orders", { settings: { ...compact, "max.message.bytes": "1000" } })
          const large = "large".repeat(1_000)
          world.east.append("orders", 0, [
            { key: "a", value: "small" },
            { key: "a", value: large },
            { key: "b", value: "" }
          ])
          yield* mirror(world)
          const { equal, first } = yield* verify(world)
          assert.isTrue(equal, JSON.stringify(first))
          assert.deepStrictEqual(first.diverted, [{ kind: "deadLettered", sourceTopic: "orders", sourceOffset: 1 }])
          assert.deepInclude(first.explained, { deadLettered: 1, skipped: 0 })
          lose(world, "dead", "large")
          assert.deepInclude((yield* verify(world)).first, { equal: false, lost: 1, diverted: [] })
        })
    )
  }

  itVirtual(
    "counts a blocked partition as backlog, but not a dead-lettered record past the group's offset",
    () =>
      Effect.gen(function*() {
        const world = yield* makeFlowWorld({ ...CONSUMER, "delivery.guarantee": "at-least-once" })
        world.east.createTopic("orders")
        world.west.createTopic("east.orders", { settings: { "max.message.bytes": "1000" } })
        world.append("orders", 0, "large".repeat(1_000), "small")
        yield* Effect.scoped(Effect.gen(function*() {
          yield* world.run
          yield* world.until(
            "the partition is blocked",
            () => world.lines.some((line) => /^(Warn|Error).*orders-0/.test(line))
          )
          const { equal, first } = yield* verify(world)
          assert.isFalse(equal)
          assert.deepInclude(first, { lost: 0, backlog: 2 })
        }))
        const diverting = { "on.record.refused": "deadletter", "errors.deadletterqueue.topic.name": "dead" }
        yield* world.runAs(diverting, { untilCaughtUp: true })
        const start = { topic: "orders", partition: 0, offset: 0, metadata: "" }
        yield* alterGroupOffsets(yield* world.east.cluster("admin"), "flow", "consumer", [start])
        const { equal, flows } = yield* verify(world, {}, diverting)
        assert.deepStrictEqual([equal, flows[0]?.leftOut], [true, 2])
      })
  )

  const folder = mkdtempSync(join(tmpdir(), "onceover-verify-"))
  afterAll(() => rmSync(folder, { recursive: true }))
  const path = join(folder, "strict.mjs")
  writeFileSync(
    path,
    "export const transform = (r) => { if (String(r.value) === 'bad') throw new Error('no'); return r }"
  )
  const STRICT = {
    ...CONSUMER,
    transforms: ["strict"],
    "transforms.strict.type": "module",
    "transforms.strict.path": path
  }
  const tolerant = {
    skipped: { "errors.tolerance": "all" },
    deadLettered: { "errors.deadletterqueue.topic.name": "dead" }
  }
  for (const [kind, settings] of Object.entries(tolerant)) {
    itVirtual(
      `lists a record that a transform failed on as ${kind}, if the file tolerates that`,
      () =>
        Effect.gen(function*() {
          const world = yield* makeFlowWorld(STRICT)
          world.east.createTopic("orders")
          world.append("orders", 0, "good", "bad", "fine")
          yield* world.runAs(settings, { untilCaughtUp: true })
          const { equal, first } = yield* verify(world, {}, settings)
          assert.isTrue(equal, JSON.stringify(first))
          assert.deepStrictEqual(first.diverted.map((one) => [one.kind, one.sourceOffset]), [[kind, 1]])
          const strict = yield* verify(world)
          assert.isFalse(strict.equal)
          assert.match(strict.first.problem ?? "", /transform "strict" failed on offset 1 of orders/)
        })
    )
  }
})

describe("verify, with two topics routed into one,", () => {
  const merged = Effect.gen(function*() {
    const world = yield* makeFlowWorld({
      ...CONSUMER,
      transforms: ["route"],
      "transforms.route.type": "RegexRouter",
      "transforms.route.regex": "east\\..*",
      "transforms.route.replacement": "all"
    })
    for (const topic of ["orders", "refunds"]) world.east.createTopic(topic)
    for (const age of ["old", "new"]) {
      for (const topic of ["orders", "refunds"]) world.append(topic, 0, `${age}-${topic}`)
      yield* mirror(world)
    }
    return world
  })

  itVirtual(
    "accepts --topics, LogAppendTime and retention on the source, and still finds a loss",
    () =>
      Effect.gen(function*() {
        const world = yield* merged
        assert.isTrue((yield* verify(world, { topics: /^orders$/ })).equal)
        world.east.deleteRecords("orders", 0, 1)
        assert.isTrue((yield* verify(world)).equal)
        world.west.configure("topic", "all", { "message.timestamp.type": "LogAppendTime" })
        assert.isTrue((yield* verify(world)).equal)
        lose(world, "all", "new-refunds")
        assert.deepInclude((yield* verify(world)).first, { equal: false, lost: 1, foreign: 0 })
      })
  )

  itVirtual(
    "accepts the copies of a deleted source topic, and still finds a foreign record",
    () =>
      Effect.gen(function*() {
        const world = yield* merged
        yield* removeTopic(world.east, "refunds")
        const { equal, first } = yield* verify(world)
        assert.deepStrictEqual([equal, first.explained.otherWriters], [true, 2])
        world.west.append("all", 0, [{ value: "stray" }])
        assert.deepInclude((yield* verify(world)).first, { equal: false, foreign: 1 })
      })
  )

  itVirtual("accepts retention on the target", () =>
    Effect.gen(function*() {
      const world = yield* merged
      const firstNew = world.west.log("all", 0).batches.find(({ view }) => Buffer.from(view.bytes).includes("new-"))
      world.east.configure("topic", "refunds", { "retention.ms": "1" })
      world.east.configure("topic", "orders", { "retention.ms": "1" })
      world.west.configure("topic", "all", { "retention.ms": "1" })
      world.west.deleteRecords("all", 0, firstNew?.base ?? 0)
      const { equal, first } = yield* verify(world)
      assert.isTrue(equal, JSON.stringify(first))
      assert.strictEqual(first.explained.beforeTargetStart, 2)
    }))
})

describe("verify", () => {
  itVirtual("warns about a pattern that matches no topic", () =>
    Effect.gen(function*() {
      const world = yield* makeFlowWorld(CONSUMER)
      for (const topic of ["orders", "invoices"]) world.east.createTopic(topic)
      const { flows: [flow] } = yield* verify(world, {}, { topics: ["orders", "invoice-.*"] })
      assert.lengthOf(flow?.warnings ?? [], 1)
      assert.match(flow?.warnings[0] ?? "", /invoice-\.\*.*invoices/)
    }))

  for (const provenance of [true, false]) {
    itVirtual(
      `does not call another cluster's records in the same target topic foreign (header: ${provenance})`,
      () =>
        Effect.gen(function*() {
          const north = yield* makeEmbedded({ clusterId: "north-cluster-000000000" })
          const clusters = { north: { "bootstrap.servers": (yield* Effect.orDie(serve(north))).bootstrap } }
          const identity = { ...CONSUMER, "replication.policy": "identity", "provenance.header.enabled": provenance }
          const world = yield* makeFlowWorld(identity, { clusters })
          const others = [{ ...identity, source: "north", target: "west", "replication.factor": 1 }]
          for (const [name, cluster] of Object.entries({ east: world.east, north })) {
            cluster.createTopic("orders")
            cluster.append("orders", 0, [{ value: `from-${name}` }])
          }
          yield* mirror(world, others)
          const { equal, first } = yield* verify(world, {}, {}, others)
          assert.isTrue(equal, JSON.stringify(first))
          assert.strictEqual(first.explained.otherWriters, 1)
          lose(world, "orders", "from-east")
          assert.deepInclude((yield* verify(world, {}, {}, others)).first, { equal: false, lost: 1 })
        })
    )
  }

  itVirtual(
    "does not call the records of a deleted source topic with the same name foreign",
    () =>
      Effect.gen(function*() {
        const world = yield* makeFlowWorld(CONSUMER)
        for (const value of ["old", "new"]) {
          if (value === "new") yield* removeTopic(world.east, "orders")
          world.east.createTopic("orders")
          world.append("orders", 0, value)
          yield* mirror(world)
        }
        assert.isTrue((yield* verify(world)).equal)
        world.west.append("east.orders", 0, [{ value: "made up" }])
        assert.deepInclude((yield* verify(world)).first, { equal: false, foreign: 1 })
      })
  )

  itVirtual(
    "accepts the start that a recreated target topic lacks only with on.target.recreated: continue",
    () =>
      Effect.gen(function*() {
        const accepted = { "on.target.recreated": "continue" }
        const world = yield* makeFlowWorld(CONSUMER)
        world.east.createTopic("orders", { partitions: 2 })
        for (const partition of [0, 1]) world.append("orders", partition, "old")
        yield* mirror(world)
        yield* removeTopic(world.west, "east.orders")
        world.append("orders", 0, "new")
        yield* world.runAs(accepted, { untilCaughtUp: true })
        assert.deepInclude((yield* verify(world)).first, { equal: false, lost: 1 })
        const { equal, first } = yield* verify(world, {}, accepted)
        assert.isTrue(equal)
        assert.strictEqual(first.explained.beforeTargetStart, 1)
      })
  )

  itVirtual(
    "fails while a stopped flow has records to mirror, but not for filtered or unselected ones",
    () =>
      Effect.gen(function*() {
        const world = yield* makeFlowWorld({
          ...CONSUMER,
          transforms: ["cut"],
          "transforms.cut.type": "Filter",
          "transforms.cut.predicate": "tombstones",
          predicates: ["tombstones"],
          "predicates.tombstones.type": "RecordIsTombstone"
        })
        world.east.createTopic("orders")
        const twin = { value: "twin", timestampMs: world.east.driver.nowMs() }
        world.east.append("orders", 0, [twin])
        yield* mirror(world)
        world.east.append("orders", 0, [{ key: "a", value: null }])
        assert.isTrue((yield* verify(world)).equal)
        world.east.append("orders", 0, [twin])
        const { equal, first } = yield* verify(world)
        assert.isFalse(equal)
        assert.deepInclude(first, { equal: true, lost: 0, backlog: 1 })
        assert.isTrue((yield* verify(world, { to: { offset: 2 } })).equal)
        const beyond = yield* verify(world, { from: { offset: 20_260_131 } })
        assert.isFalse(beyond.equal)
        assert.match(beyond.flows[0]?.problem ?? "", /past the end offset of every source partition/)
      })
  )
})
