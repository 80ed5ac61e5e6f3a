/** Changing the binding while a flow runs: KIP-1289 is enabled and disabled on the embedded cluster. */
import { assert, describe, it } from "@effect/vitest"
import { Effect, Logger } from "effect"
import { type Embedded, makeEmbedded } from "../../../kit/embedded/embedded.ts"
import { handler } from "../../../kit/embedded/handlers/handler.ts"
import { isReadable } from "../../../kit/embedded/model/partitionLog.ts"
import { serve } from "../../../kit/embedded/server.ts"
import { checkService } from "../../../../src/index.ts"
import { runService } from "../../../../src/service/service.ts"
import { decodeRecords } from "../../../../src/kafka/wire/batch/records.ts"
import { SHARE_FEATURE, SHARE_VERSION, txnShareAcknowledge } from "../../../../src/kafka/wire/protocol/kip1289.ts"
import { load } from "../../../kit/configFile.ts"
import { laterDraft } from "../../../kit/laterDraft.ts"
import { until } from "../../../kit/until.ts"

const record = (from: number, count: number): ReadonlyArray<string> =>
  Array.from({ length: count }, (_, n) => `v${String(from + n).padStart(3, "0")}`)

const startFlow = Effect.fnUntraced(
  function*(shareVersion: number, flowKeys: Readonly<Record<string, unknown>>, prepare?: (cluster: Embedded) => void) {
    const cluster = yield* makeEmbedded({ kip1289: true })
    prepare?.(cluster)
    cluster.createTopic("orders")
    const level = (to: number) => {
      const feature = cluster.state.features.get(SHARE_FEATURE)
      if (feature === undefined) throw new Error("no share feature")
      cluster.state.features.set(SHARE_FEATURE, { ...feature, level: to })
    }
    level(shareVersion)
    const { bootstrap } = yield* Effect.orDie(serve(cluster))
    const loaded = yield* load({
      clusters: { east: { "bootstrap.servers": bootstrap }, west: { "bootstrap.servers": bootstrap } },
      "shutdown.timeout.ms": 5_000,
      flows: [{
        name: "flow",
        source: "east",
        target: "west",
        topics: ["orders"],
        "group.id": "flow",
        "tasks.max": 2,
        "replication.factor": 1,
        "exactly.once.fallback": "fail",
        "refresh.topics.interval.seconds": 1,
        ...flowKeys
      }]
    })
    if (loaded.config === null) throw new Error(loaded.lines.join("\n"))
    const lines: Array<string> = []
    const logger = Logger.make<unknown, void>(({ message }) => void lines.push([message].flat().join(" ")))
    yield* Effect.forkScoped(
      Effect.ignore(runService({ ...loaded.config, http: null }, { untilCaughtUp: false })).pipe(
        Effect.provide(Logger.layer([logger]))
      )
    )
    const copied = () =>
      (cluster.state.topics.get("east.orders")?.partitions ?? []).flatMap(({ log }) =>
        // As a read_committed consumer sees it: aborted records are not duplicates.
        log.batches.filter((batch) => isReadable(log, batch))
          .flatMap(({ view }) => decodeRecords(view).map(({ value }) => String(value)))
      )
    const wait = (what: string, condition: () => boolean) =>
      Effect.promise(() => until(condition, { timeoutMs: 60_000, what: () => `${what}; logged:\n${lines.join("\n")}` }))
    const awaitBinding = (binding: string, times: number) =>
      wait(
        `${binding} to be active`,
        () => lines.filter((line) => line === `effective guarantee: exactly-once (${binding})`).length === times
      )
    let sent = 0
    const mirrored = (count: number) => {
      cluster.append("orders", 0, record(sent, count).map((value) => ({ value })))
      sent += count
      // Once acknowledged, they are in no transaction that the switch could abort.
      return wait(`${sent} records`, () => (cluster.sharePartition("flow", "orders", 0)?.start ?? 0) >= sent)
    }
    return { cluster, config: loaded.config, lines, level, copied, wait, awaitBinding, mirrored }
  }
)

describe("when the cluster's features change while a flow runs", () => {
  it.live("the flow switches to the best available binding and mirrors each record once", () =>
    Effect.gen(function*() {
      const { copied, awaitBinding, level, lines, mirrored, wait } = yield* startFlow(SHARE_VERSION, {
        ordering: "none"
      })
      yield* awaitBinding("kip-1289", 1)
      yield* mirrored(10)
      level(SHARE_VERSION - 1)
      yield* awaitBinding("ledger", 1)
      yield* mirrored(10)
      level(SHARE_VERSION)
      yield* awaitBinding("kip-1289", 2)
      yield* mirrored(10)
      level(SHARE_VERSION - 1)
      yield* awaitBinding("ledger", 2)
      yield* mirrored(10)
      // By now repair would have found any records to mirror again.
      yield* wait("the return", () => lines.some((line) => line.includes("the ledger is active again: 10 offsets")))
      assert.deepStrictEqual(copied().toSorted(), record(0, 40), lines.join("\n"))
      assert.lengthOf(lines.filter((line) => line.startsWith("restarting the flow because its guarantee changes: ")), 3)
      assert.notMatch(lines.join("\n"), /share group archived|for archived records/)
    }))

  it.live.each([
    { ordering: "partition", requests: 0, reason: /kip-1289: it cannot keep partition order/ },
    {
      ordering: "none",
      requests: 1,
      reason: /kip-1289: broker 1 did not accept a test request/
    }
  ])(
    "an upgrade that gives KIP-1289's key to another API keeps the ledger (ordering: $ordering)",
    (expected) =>
      Effect.gen(function*() {
        const flow = yield* startFlow(SHARE_VERSION - 1, { ordering: expected.ordering })
        let requests = 0
        flow.cluster.faults(({ apiKey }) => {
          if (apiKey !== txnShareAcknowledge.key) return null
          requests++
          return { kind: "loseRequest", then: "close" }
        })
        yield* flow.awaitBinding("ledger", 1)
        flow.level(SHARE_VERSION)
        yield* flow.wait("the reason", () => flow.lines.some((line) => expected.reason.test(line)))
        yield* flow.mirrored(10)
        assert.deepStrictEqual(flow.copied(), record(0, 10))
        assert.notMatch(flow.lines.join("\n"), /its guarantee changes/)
        assert.strictEqual(requests, expected.requests)
      })
  )

  it.live("a flow that allows only KIP-1289 uses it despite ordering: partition", () =>
    Effect.gen(function*() {
      const flow = yield* startFlow(SHARE_VERSION, { "exactly.once.bindings": ["kip-1289"] })
      yield* flow.awaitBinding("kip-1289", 1)
      yield* flow.mirrored(10)
      assert.deepStrictEqual(flow.copied().toSorted(), record(0, 10))
    }))
})

it.live.each([
  { bindings: ["kip-1289", "ledger"], outcome: /effective guarantee: exactly-once \(ledger\)/ },
  { bindings: ["kip-1289"], outcome: /the flow runs at-least-once/ }
])(
  "a flow with $bindings reports a broker with a later draft of KIP-1289, and mirrors without it",
  ({ bindings, outcome }) =>
    Effect.gen(function*() {
      let executed = 0
      const keys = { ordering: "none", "exactly.once.bindings": bindings, "exactly.once.fallback": "at-least-once" }
      const flow = yield* startFlow(
        SHARE_VERSION,
        keys,
        ({ driver }) =>
          driver.engine.setHandler(handler(laterDraft, () => {
            executed++
            return { errorCode: 0 }
          }))
      )
      yield* flow.mirrored(10)
      assert.deepStrictEqual(flow.copied().toSorted(), record(0, 10))
      assert.match(flow.lines.join("\n"), outcome)
      const { flows } = yield* checkService(flow.config)
      assert.match(
        flows[0]?.guarantee.reasons.join("\n") ?? "",
        /^kip-1289: broker 1 did not accept a test request .* It may implement another draft/
      )
      assert.strictEqual(executed, 0)
    })
)
