/** The spans that a program's tracer gets, on the file that `init` writes. */
import { itVirtual } from "../../../kit/virtualTime.ts"
import { assert } from "@effect/vitest"
import { Effect, Option, Tracer } from "effect"
import { inspect } from "node:util"
import { makeGuards } from "../../../../src/checks/guards/guards.ts"
import * as library from "../../../../src/index.ts"
import { makeRecoveryWorld } from "../../commands/recoveryWorld.ts"

const makeCollector = () => {
  const spans: Array<Tracer.NativeSpan> = []
  const tracer = Tracer.make({
    span: (options) => {
      const span = new Tracer.NativeSpan(options)
      spans.push(span)
      return span
    }
  })
  return { spans, trace: <A, E, R>(work: Effect.Effect<A, E, R>) => Effect.withTracer(work, tracer) }
}

/** The names from the root down to the span. */
const listPath = (span: Tracer.AnySpan): ReadonlyArray<string> =>
  span._tag === "Span" ? [...Option.toArray(span.parent).flatMap(listPath), span.name] : []

const toPath = (span: Tracer.AnySpan): string => listPath(span).join(" > ")

itVirtual(
  "each stage of promote and reverse has a span under the caller's, and no span has a client setting",
  () =>
    Effect.gen(function*() {
      const { spans, trace } = makeCollector()
      const world = yield* trace(makeRecoveryWorld([], { "consumer.override.sasl.password": "hunter2" }))
      assert.include(inspect(world.config(), { depth: null }), "hunter2")
      yield* trace(world.catchUp)
      assert.isTrue((yield* trace(Effect.withSpan(library.promote(world.config()), "caller"))).ok)
      yield* trace(world.run("reverse"))
      assert.includeMembers(spans.map(toPath), [
        "caller > onceover.promote > onceover.stage checkTarget",
        "caller > onceover.promote > onceover.stage moveGroups",
        "caller > onceover.promote > onceover.stage promoteTopics",
        "onceover.stage checkStranded",
        "onceover.stage openDirection"
      ])
      const stages = spans.filter(({ name }) => name.startsWith("onceover.stage"))
      assert.isTrue(
        stages.every(({ attributes, status }) => attributes.has("onceover.flow") && status._tag === "Ended")
      )
      const held = spans.map(({ attributes, events, name, status }) => ({ attributes, events, name, status }))
      assert.notInclude(inspect(held, { depth: null, maxArrayLength: null }), "hunter2")
    })
)

itVirtual(
  "each guard of a running flow has a span, in traces that end, and records have none",
  () =>
    Effect.gen(function*() {
      const { spans, trace } = makeCollector()
      const world = yield* makeRecoveryWorld([], { "refresh.topics.interval.seconds": 10 })
      yield* trace(Effect.withSpan(world.start, "main"))
      yield* Effect.sleep("25 seconds")
      const names = new Set(spans.map(({ name }) => name))
      const guards = makeGuards(world.config().flows[0]).map(({ task }) => `onceover.guard ${task}`)
      assert.includeMembers([...names], guards)
      assert.deepStrictEqual(spans.map(toPath).filter((path) => path.startsWith("main >")), [])

      const early = spans.splice(0)
      const transactions = 40
      for (let n = 0; n < transactions; n++) {
        world.east.write("orders", "x")
        yield* Effect.sleep("500 millis")
      }
      yield* world.until(() => world.west.read("orders").length === 3 + transactions)
      const periodic = /^(onceover\.guard|topicPass|ensureTopics|syncSettings|syncAcls)/
      assert.deepStrictEqual(spans.map(({ name }) => name).filter((name) => !periodic.test(name)), [])
      assert.isBelow(spans.length, transactions)
      assert.isAbove(spans.filter(({ name }) => name === "onceover.guards refresh").length, 1)
      const measureDepth = (some: ReadonlyArray<Tracer.AnySpan>) =>
        Math.max(...some.map((span) => listPath(span).length))
      assert.isAtMost(measureDepth(spans), measureDepth(early))
    })
)
