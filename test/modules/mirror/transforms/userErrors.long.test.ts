import { assert, describe, it } from "@effect/vitest"
import { Data, Effect, Logger } from "effect"
import { TestClock } from "effect/testing"
import { writeFileSync } from "node:fs"
import { dirname, join } from "node:path"
import { promote, type ProvidedTransform } from "../../../../src/index.ts"
import { openCommandChain, openLaneChains } from "../../../../src/mirror/transforms/build.ts"
import { runCli } from "../../../kit/cli.ts"
import { DEAD_LETTERS, makeOrdersWorld, readTarget, serveFlow, withLookup, writeModule } from "./world.ts"

const CARD = "card-4111"
const QUOTING = { "errors.deadletterqueue.content": "record" }
const PARSING = `export const transform = (record) => {
  return { value: JSON.stringify(JSON.parse(record.value.toString())) }
}`
const UNAVAILABLE = `export const transform = async (record) => {
  const cause = Object.assign(new Error("refused " + record.value), { code: "ECONNREFUSED" })
  throw Object.assign(new Error("no lookup for " + record.value, { cause }), { retriable: true })
}`

const RECORD = { topic: "t", partition: 0, offset: 0, timestamp: 0n, key: null, value: null, headers: [] }
const SPEC = { name: "lookup", type: "provided", params: new Map(), predicate: null, negate: false }

class NoCustomer extends Data.TaggedError("NoCustomer")<{ readonly id: number }> {}

describe.concurrent("the message of a module's error", () => {
  for (
    const [outcome, code, flow, shown] of [
      ["blocks its partition", PARSING, {}, /offset 0: SyntaxError at own.mjs:2/],
      ["blocks its partition, with content: record", PARSING, QUOTING, /offset 0: SyntaxError at own.mjs:2/],
      [
        "is retried, with content: record",
        UNAVAILABLE,
        QUOTING,
        /offset 0: Error at own.mjs:3, caused by Error ECONNREFUSED/
      ],
      ["is retried", UNAVAILABLE, DEAD_LETTERS, /ECONNREFUSED \(its message is not shown/],
      ["is dead-lettered by position", PARSING, DEAD_LETTERS, /"deadLetters":1/]
    ] as const
  ) {
    it.live(
      `is in no HTTP route, and in the log only if records may be, when the record ${outcome}`,
      () =>
        Effect.gen(function*() {
          const world = yield* makeOrdersWorld({ ...yield* writeModule(code), ...flow, topics: ["orders"] })
          world.append("orders", 0, CARD)
          const service = yield* serveFlow(world)
          yield* service.awaitBody("/status", shown)
          assert.notInclude(yield* service.readRoutes, CARD)
          assert.strictEqual(service.lines.join().includes(CARD), flow === QUOTING, service.lines.join("\n"))
        })
    )
  }

  it.live("stays in the headers of a dead-letter record that has the record anyway", () =>
    Effect.gen(function*() {
      const world = yield* makeOrdersWorld({
        ...yield* writeModule(UNAVAILABLE),
        ...DEAD_LETTERS,
        ...QUOTING,
        "transforms.own.max.retries": 0,
        "errors.deadletterqueue.context.headers.enable": true
      })
      world.append("orders", 0, CARD)
      yield* world.runAs({}, { untilCaughtUp: true })
      const headers = readTarget(world, "dead")[0]?.headers.map(({ key, value }) => `${key}=${value}`)
      assert.include(headers, `__connect.errors.exception.message=no lookup for ${CARD}: refused ${CARD}`)
    }))

  it.live(
    "is in verify's report, but not in the finding that promote stores on the target",
    () =>
      Effect.gen(function*() {
        const world = yield* makeOrdersWorld({})
        world.append("orders", 0, CARD)
        yield* world.runAs({}, { untilCaughtUp: true })
        const { flows: [flow] } = yield* promote(yield* world.config(yield* writeModule(PARSING)), { dryRun: true })
        assert.include(
          flow?.findingDetails.find(({ outcome }) => outcome === "stops")?.message,
          "cannot be compared: SyntaxError at own.mjs:2"
        )
        assert.notInclude(JSON.stringify(flow?.findingDetails), CARD)
        assert.include(flow?.verified?.partitions[0]?.notes.join(), CARD)
      })
  )

  for (const flow of [{}, QUOTING]) {
    it.live(`names the module after a forgotten await: ${JSON.stringify(flow)}`, () =>
      Effect.gen(function*() {
        const module = yield* writeModule(`const notify = async (value) => { throw new TypeError("failed: " + value) }
          export const transform = (record) => { notify(record.value); return record }`)
        const world = yield* makeOrdersWorld({})
        world.append("orders", 0, CARD)
        const { clusters } = yield* world.config({})
        const path = join(dirname(module["transforms.own.path"]), "onceover.json")
        writeFileSync(
          path,
          JSON.stringify({
            clusters: Object.fromEntries(Array.from(clusters, ([alias, { settings }]) => [alias, settings])),
            http: { listen: false },
            flows: [{ source: "east", target: "west", topics: ["orders"], "replication.factor": 1, ...module, ...flow }]
          })
        )
        const { code, err, out } = yield* Effect.promise(() => runCli(["run", path]))
        assert.strictEqual(code, 1)
        assert.match(err, /an error was not caught: TypeError.*Check \S+own.mjs for a missing await/)
        assert.strictEqual((out + err).includes(CARD), flow === QUOTING)
      }))
  }

  it.effect("is logged once in ten seconds while a service is down", () =>
    Effect.gen(function*() {
      const lines: Array<unknown> = []
      const logger = Logger.make(({ message }) => void lines.push(message))
      const chain = (yield* Effect.provide(openLaneChains([SPEC], { mayLogRecords: true }), Logger.layer([logger])))()
      for (const expected of [1, 1, 2]) {
        for (let n = 0; n < 5; n++) yield* Effect.promise(async () => await chain?.apply(RECORD))
        assert.lengthOf(lines, expected)
        yield* TestClock.adjust("6 seconds")
      }
    }).pipe(withLookup(() => Effect.fail({ retriable: true }))))
})

describe("the cause of a failure", () => {
  const timedOut = () => Effect.fail({ message: "the lookup timed out", retriable: true })
  const cases: ReadonlyArray<readonly [string, ProvidedTransform, RegExp, boolean]> = [
    ["a tagged error", () => Effect.fail(new NoCustomer({ id: 7 })), /^NoCustomer { id: 7 }$/, false],
    ["a plain object", () => Effect.fail({ retriable: true }), /{ retriable: true }$/, true],
    ["a string", () => Effect.fail("no"), /^no$/, false],
    ["a timeout", () => Effect.timeout(Effect.never, 1), /TimeoutError|timed out/, false],
    [
      "a marked timeout",
      () => Effect.timeoutOrElse(Effect.never, { duration: 1, orElse: timedOut }),
      /timed out/,
      true
    ],
    [
      "a wrapped error",
      () => Effect.die(new Error("fetch failed", { cause: "reset" })),
      /^fetch failed: reset$/,
      false
    ],
    ["a promise as the value", () => ({ value: Promise.resolve("") as never }), /a promise without await/, false]
  ]
  for (const [what, lookup, message, retriable] of cases) {
    it.live(`is shown for ${what}`, () =>
      Effect.gen(function*() {
        const inLane = (yield* openLaneChains([SPEC]))()
        assert.deepInclude(yield* Effect.promise(async () => await inLane?.apply(RECORD)), { retriable })
        const inCommand = yield* openCommandChain([{ ...SPEC, params: new Map([["max.retries", "0"]]) }])
        const outcome = yield* Effect.promise(async () => await inCommand?.apply(RECORD))
        assert.match(outcome?.kind === "failed" ? outcome.error.message.replace(/, also after.*/, "") : "", message)
      }).pipe(withLookup(lookup), Effect.provide(Logger.layer([]))))
  }
})
