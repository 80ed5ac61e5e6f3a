/** What a program that embeds a flow, and has no file, gets when the flow stops or a record blocks it. */
import { itVirtual } from "../../../kit/virtualTime.ts"
import { assert, describe, it } from "@effect/vitest"
import { Data, Effect, Logger, Schema } from "effect"
import { inspect } from "node:util"
import { NO_FILE, withRemedyPath } from "../../../../src/config/noFile.ts"
import { makeCommand } from "../../../../src/flow/findings/commandText.ts"
import { describeFinding } from "../../../../src/flow/findings/finding.ts"
import * as library from "../../../../src/index.ts"
import { prometheusText } from "../../../../src/metrics/text.ts"
import { minimal, type Plain } from "../../../kit/configFile.ts"
import { waitUntil } from "../../../kit/until.ts"
import { writeModule } from "../../mirror/transforms/world.ts"
import { startCluster } from "../../commands/recoveryWorld.ts"

class UnknownCustomer extends Data.TaggedError("UnknownCustomer")<{ readonly id: string }> {}

const PROVIDED = { transforms: ["lookup"], "transforms.lookup.type": "provided" }

/** East has a, b and c in each topic. Each topic has a flow of its name. */
const makeProgram = Effect.fnUntraced(function*(settings: Plain = {}, topics: ReadonlyArray<string> = ["orders"]) {
  const [east, west] = [yield* startCluster("east", 1, 1), yield* startCluster("west", 2, 1)]
  for (const topic of topics) east.write(topic, "abc")
  const config = yield* library.resolveConfig({
    clusters: { east: { "bootstrap.servers": east.bootstrap }, west: { "bootstrap.servers": west.bootstrap } },
    flows: topics.map((name) => ({
      name,
      source: "east",
      target: "west",
      topics: [name],
      "group.id": name,
      ...PROVIDED,
      ...settings
    })),
    http: { listen: false }
  } as library.ConfigInput)
  return { config, east, west }
})

const quietly = Effect.provide(Logger.layer([]))

/** Provides a transform that fails on the record b. */
const failingWith = (fail: () => Effect.Effect<never, unknown> | Promise<never>) =>
  Effect.provide(library.provideTransforms({ lookup: (record) => String(record.value) === "b" ? fail() : record }))

const catchUp = (config: library.ResolvedConfig) => quietly(library.runService(config, { untilCaughtUp: true }))

describe("a ServiceError", () => {
  const tagged = new UnknownCustomer({ id: "4711" })
  const thrown = new SyntaxError("bad")
  const temporary = { message: "down", retriable: true }
  const raise = (error: unknown) => (): never => {
    throw error
  }

  itVirtual.each(
    [
      ["a tagged error", tagged, () => Effect.fail(tagged)],
      ["a defect", thrown, () => Effect.die(thrown)],
      ["a thrown error", thrown, raise(thrown)],
      ["a rejection with a string", "no", () => Promise.reject("no")],
      ["the last failure under max.retries", temporary, () => Effect.fail(temporary)]
    ] as const
  )("has %s of the program's transform, and the record's position", ([, own, fail]) =>
    Effect.gen(function*() {
      const { config } = yield* makeProgram({ "transforms.lookup.max.retries": 1 })
      const { failures } = yield* catchUp(config).pipe(failingWith(fail), Effect.flip)
      assert.deepStrictEqual(failures, [{ flow: "orders", cause: own, topic: "orders", partition: 0, offset: 1 }])
      assert.strictEqual(failures[0]?.cause, own)
    }))

  itVirtual("has a failure for each flow, and shows none of them in a log or in JSON", () =>
    Effect.gen(function*() {
      const { config } = yield* makeProgram({ "group.protocol": "share" }, ["orders", "payments"])
      const error = yield* catchUp(config).pipe(
        failingWith(() => Effect.fail(new UnknownCustomer({ id: "private" }))),
        Effect.flip
      )
      assert.deepStrictEqual(error.failures.map(({ flow, offset, topic }) => [flow, topic, offset]), [
        ["orders", "orders", 1],
        ["payments", "payments", 1]
      ])
      assert.notInclude(inspect(error, { depth: null }) + JSON.stringify(error), "private")
    }))

  itVirtual("has onceover's error, and no position, for a flow that cannot start", () =>
    Effect.gen(function*() {
      const { failures } = yield* Effect.flip(catchUp((yield* makeProgram()).config))
      assert.deepStrictEqual(failures.map(Object.keys), [["flow", "cause"]])
      assert.propertyVal(failures[0]?.cause, "_tag", "TransformError")
    }))

  itVirtual("has what a module has thrown while it was opened", () =>
    Effect.gen(function*() {
      const module = yield* writeModule(`export const createTransform = () => { throw { code: "no database" } }`)
      const { config } = yield* makeProgram({ ...module, "transforms.lookup.type": undefined })
      const { failures } = yield* Effect.flip(catchUp(config))
      assert.deepStrictEqual(failures, [{ flow: "orders", cause: { code: "no database" } }])
    }))

  it("is constructed, encoded and decoded with its lines alone", () => {
    const encoded = { _tag: "ServiceError", lines: ["a", "b"] } as const
    const errors = [
      new library.ServiceError({ lines: ["a", "b"] }),
      library.ServiceError.make({ lines: ["a", "b"] }),
      Schema.decodeSync(library.ServiceError)(encoded)
    ]
    for (const error of errors) {
      assert.deepStrictEqual([error.message, error.failures], ["a\nb", []])
      assert.deepStrictEqual(Schema.encodeSync(library.ServiceError)(error), encoded)
    }
  })
})

itVirtual("a running program finds a failed record in its status, and skips it", () =>
  Effect.gen(function*() {
    const { config, west } = yield* makeProgram()
    yield* Effect.gen(function*() {
      const { ended, status } = yield* library.Mirror
      const isBlocked = Effect.map(status, ({ flows }) => flows[0]?.state === "blocked")
      yield* Effect.raceFirst(ended, Effect.repeat(Effect.delay(isBlocked, 1_000), { until: (is) => is }))
      assert.strictEqual(west.read("east.orders"), "a")
      const step = (yield* status).flows[0]?.summary.nextSteps.find(({ kind }) => kind === "command")
      const [, words = ""] = /^executeCommand\(config, (\[.*\])\)$/.exec(step?.text ?? "") ?? []
      yield* library.executeCommand(config, JSON.parse(words))
      yield* waitUntil(() => west.read("east.orders") === "ac", { what: () => "the record after the skipped one" })
    }).pipe(Effect.provide(library.Mirror.layer(config)))
  }).pipe(quietly, failingWith(() => Effect.fail("no"))))

itVirtual("a program with a file runs a remedy's command as a report has it", () =>
  Effect.gen(function*() {
    const { config: withoutFile } = yield* makeProgram()
    const config = { ...withoutFile, path: "onceover.yaml", hasNoFile: false }
    yield* Effect.flip(catchUp(config))
    const skip = makeCommand("skip", config.path, { topic: "orders", partition: 0, offset: 1 })
    assert.include((yield* library.executeCommand(config, skip)).report, "skipped offset 1 of orders-0")
    yield* catchUp(config)
  }).pipe(quietly, failingWith(() => Effect.fail("no"))))

describe("a program without a file", () => {
  itVirtual(
    "follows the remedy of a blocked partition as it is printed, and then reads the flow's counters",
    () =>
      Effect.gen(function*() {
        const { config } = yield* makeProgram()
        const { failures, message } = yield* Effect.flip(catchUp(config))
        assert.deepInclude(failures[0], { flow: "orders", offset: 1 })
        const [, words = ""] = /To leave the record out, run executeCommand\(config, (\[.*\])\)$/.exec(message) ?? []
        const skipped = yield* library.executeCommand(config, JSON.parse(words))
        assert.deepInclude(skipped, { ok: true })
        assert.include(skipped.report, "skipped offset 1 of orders-0")
        yield* catchUp(config)
        const metrics = yield* prometheusText
        // The first run has mirrored the record before the failed one.
        assert.match(metrics, /^onceover_records_mirrored_total{.*} 1$/m)
        assert.match(metrics, /^onceover_flow_running{flow="orders"} 0$/m)
        assert.notInclude(metrics, "onceover_lag_records")
        // The command `verify` needs the program's transform.
        const verified = JSON.parse((yield* library.executeCommand(config, ["verify", "--json"])).report)
        assert.deepStrictEqual([verified.equal, verified.flows[0].partitions[0].target.records], [true, 2])
      }).pipe(quietly, failingWith(() => Effect.fail("no")))
  )

  itVirtual(
    "runs a remedy's command as a report has it, and learns of a refusal or a difference",
    () =>
      Effect.gen(function*() {
        const { config, east, west } = yield* makeProgram({
          transforms: undefined,
          "transforms.lookup.type": undefined
        })
        const follow = (command: string, options = {}) =>
          library.executeCommand(config, makeCommand(command, NO_FILE, options))
        yield* follow("run", { "until-caught-up": true })
        assert.strictEqual(west.read("east.orders"), "abc")
        assert.include((yield* follow("offsets translate", { topic: "orders", offset: 1 })).report, "east.orders-0")
        east.write("orders", "d")
        assert.deepInclude(yield* follow("verify"), { ok: false })
        const refusal = yield* Effect.flip(follow("skip", { topic: "orders", partition: 0, offset: 9 }))
        assert.instanceOf(refusal, library.CommandError)
        assert.include(refusal.message, "orders-0 has no offset 9")
      }).pipe(quietly)
  )

  it.effect.each(
    [
      ["skip", /takes a list of strings/],
      [["skip", "--offset", 1], /takes a list of strings/],
      [["init"], /cannot run init/],
      [["--help"], /cannot run --help/],
      [["status", "--watch"], /cannot run status --watch/],
      [makeCommand("pause", "other.yaml", {}), /is not for the program's configuration/],
      [["paus"], /there is no command "paus"/],
      [["pause", "--topic"], /--topic needs a value/],
      [["pause", "--flow", "other"], /--flow is "other"/]
    ] as const
  )("cannot execute %j", ([words, message]) =>
    Effect.gen(function*() {
      const config = yield* library.resolveConfig(minimal() as library.ConfigInput)
      assert.match((yield* Effect.flip(library.executeCommand(config, words as never))).message, message)
    }))

  it.effect("is not sent to a path that is only a label", () =>
    Effect.gen(function*() {
      const pathFor = (path: string) =>
        Effect.map(library.parseConfig(JSON.stringify(minimal()), {}, path), (config) => {
          assert.strictEqual(config.path, path)
          return withRemedyPath(config).path
        })
      assert.strictEqual(yield* pathFor("my-service"), NO_FILE)
      assert.strictEqual(yield* pathFor(import.meta.dirname), NO_FILE)
      assert.strictEqual(yield* pathFor(import.meta.filename), import.meta.filename)
    }))

  it("gets the steps of a remedy as separate calls", () => {
    const step = (text: string, command: string) => ({ text, command: makeCommand(command, NO_FILE, { flow: "a->b" }) })
    assert.strictEqual(
      describeFinding({ message: "stopped", remedies: [step("To go on", "pause"), step("After that", "resume")] }),
      `stopped. To go on, run executeCommand(config, ["pause", "--flow", "a->b"]). ` +
        `After that, run executeCommand(config, ["resume", "--flow", "a->b"])`
    )
  })
})
