/** Processes that run the same flow name with different settings, between two in-memory clusters. */
import { assert, describe, it } from "@effect/vitest"
import { Effect, Logger, type Scope } from "effect"
import { leaderGroupId } from "../../../../src/flow/control/leader.ts"
import { makeSettingsExchange } from "../../../../src/flow/control/otherProcesses.ts"
import { type RunningService, startService } from "../../../../src/service/service.ts"
import { FlowState } from "../../../../src/flow/status/flowState.ts"
import { flowOf, loadFlow, type Plain } from "../../../kit/configFile.ts"
import { type FlowWorld, makeFlowWorld } from "../../service/flowWorld.ts"
import { findTask } from "../status/flowStates.ts"
import { itVirtual } from "../../../kit/virtualTime.ts"
import { listReasons } from "../../../kit/taskReasons.ts"

const OTHER: Plain = { topics: ["payments"], "replication.policy": "identity", "tasks.max": 2 }
const ABOUT = /^another process runs flow flow with different settings \(/
const WHAT =
  /topics is "payments" there and "\.\*" here; replication\.policy is "identity" there and "default" here\. .*name and group\.id/

interface Process {
  readonly lines: ReadonlyArray<string>
  /** The task's entry in /status. */
  readonly reasons: () => ReadonlyArray<string>
}

/** Runs a separate process with its own log and status until the scope closes. */
const process = (world: FlowWorld, settings: Plain): Effect.Effect<Process, never, Scope.Scope> =>
  Effect.gen(function*() {
    const lines: Array<string> = []
    const logger = Logger.make<unknown, void>(({ logLevel, message }) =>
      void lines.push(`${logLevel} ${[message].flat().join(" ")}`)
    )
    const service: RunningService = yield* startService(
      { ...(yield* world.config(settings)), http: null },
      { untilCaughtUp: false }
    )
      .pipe(Effect.provide(Logger.layer([logger])), Effect.orDie)
    let reasons: ReadonlyArray<string> = []
    const look = Effect.gen(function*() {
      const { flows: [flow] } = yield* service.status
      reasons = flow?.control?.filter(({ task }) => task === "processes").flatMap(listReasons) ?? []
      yield* Effect.sleep(20)
    })
    yield* Effect.forkScoped(Effect.forever(look))
    return { lines, reasons: () => reasons }
  })

const warnings = ({ lines }: Process): ReadonlyArray<string> =>
  lines.filter((line) => line.startsWith("Warn another process"))

const members = (world: FlowWorld): number =>
  world.west.state.groups.get(leaderGroupId("flow"))?.phase === "Stable"
    ? world.west.state.groups.get(leaderGroupId("flow"))?.members.size ?? 0
    : 0

describe("processes with the same flow name", () => {
  itVirtual(
    "report different topics or naming once in the log, and in /status and check",
    () =>
      Effect.scoped(Effect.gen(function*() {
        const world = yield* makeFlowWorld()
        for (const topic of ["orders", "payments"]) world.east.createTopic(topic)
        const one = yield* process(world, {})
        yield* world.until("the first has begun", () => members(world) === 1)
        assert.deepStrictEqual((yield* world.check({})).flows[0]?.warnings.filter((line) => ABOUT.test(line)), [])
        const checked = (yield* world.check({ "topics.exclude": "x" })).flows[0]?.warnings.filter((line) =>
          ABOUT.test(line)
        )
        assert.match(checked?.join("\n") ?? "", /topics\.exclude is ".*" there and "x" here\./)
        yield* Effect.scoped(Effect.gen(function*() {
          const two = yield* process(world, OTHER)
          yield* world.until("both say it", () => one.reasons().length === 1 && two.reasons().length === 1)
          assert.match(one.reasons()[0] ?? "", ABOUT)
          assert.match(one.reasons()[0] ?? "", WHAT)
          assert.match(two.reasons()[0] ?? "", /topics is "\.\*" there and "payments" here/)
          // A third process with the first one's settings adds no warning.
          yield* process(world, {})
          yield* world.until("three are there", () => members(world) === 3)
          assert.deepStrictEqual([warnings(one).length, warnings(two).length], [1, 1])
        }))
        yield* world.until("it is over", () => one.reasons().length === 0)
        assert.include(one.lines, "Info all processes of this flow have the same settings now")
      }))
  )

  itVirtual(
    "report nothing if their settings match or only per-process settings differ",
    () =>
      Effect.scoped(Effect.gen(function*() {
        const world = yield* makeFlowWorld({ topics: ["a", "b"] })
        world.east.createTopic("a")
        const one = yield* process(world, {})
        const two = yield* process(world, { topics: ["b", "a"], "tasks.max": 3, "transaction.max.records": 10 })
        yield* world.until("both are there", () => members(world) === 2)
        assert.deepStrictEqual([...warnings(one), ...warnings(two), ...one.reasons(), ...two.reasons()], [])
      }))
  )

  it.effect("fit in the coordinator's group record even if there are hundreds", () =>
    Effect.gen(function*() {
      const talkOf = (settings: Plain) =>
        Effect.gen(function*() {
          const flow = flowOf(yield* loadFlow(settings))
          const state = new FlowState({ ...flow, mode: "share", lanes: 1, wanted: "exactly-once", wallMs: 0 })
          const talk = makeSettingsExchange({
            config: { path: "/etc/onceover/flows.yaml" },
            flow,
            clusters: { sourceId: "source-cluster-00000000" },
            state
          })
          return { state, talk }
        })
      const [one, other] = [yield* talkOf({}), yield* talkOf(OTHER)]
      const all = Array.from({ length: 300 }, (_, n) => (n % 2 === 0 ? one : other).talk.metadata)
      const assignment = one.talk.combine(all)
      const bytes = all.reduce((sum, metadata) => sum + metadata.length + assignment.length, 0)
      assert.isBelow(bytes, 1_000_000 * 2 / 3)
      yield* one.talk.onAssignment(assignment)
      assert.match(findTask(one.state, "processes")?.reasons.join() ?? "", WHAT)
    }))
})
