/** Existing topics that can lose acknowledged records, and target topics with several sources. */
import { assert, describe } from "@effect/vitest"
import { Effect, Logger } from "effect"
import { startService } from "../../../../src/service/service.ts"
import { makeFlowWorld } from "../../service/flowWorld.ts"
import { itVirtual } from "../../../kit/virtualTime.ts"
import { toAdviceStatus } from "../../../../src/flow/findings/remedy.ts"

const UNCLEAN = "unclean.leader.election.enable"
const MIN_ISR = "min.insync.replicas"

/** The source has three brokers, so the flow under test runs from west to east. */
const reversed = { source: "west", target: "east", "replication.factor": -1 }
const weak = (messages: ReadonlyArray<string> = []) => messages.filter((text) => text.includes("can lose acknowledged"))

describe("weak topics", () => {
  itVirtual(
    "are named by check, the log and /status, with the command that repairs them",
    () =>
      Effect.gen(function*() {
        const { check, config, east, until, west } = yield* makeFlowWorld(reversed, {}, { brokers: 3 })
        east.configure("broker", "", { [MIN_ISR]: "2", [UNCLEAN]: "true", "default.replication.factor": "3" })
        for (const topic of ["old", "new"]) west.createTopic(topic)
        east.createTopic("west.old")
        east.createTopic("__onceover_control_flow", {
          replication: 2,
          settings: { "cleanup.policy": "compact", [MIN_ISR]: "1", [UNCLEAN]: "false" }
        })
        const checked = (yield* check({})).flows[0]!
        const warnings = weak(checked.warnings)
        assert.lengthOf(warnings, 3)
        const [replicas, minIsr, unclean] = warnings
        assert.match(replicas ?? "", /^topic __onceover_control_flow on "east" .*: it has 2 replicas instead of 3\./)
        assert.include(
          replicas,
          `[{"topic":"__onceover_control_flow","partition":0,"replicas":[1,2,3]}]}' && kafka-reassign-partitions.sh`
        )
        assert.match(minIsr ?? "", /--entity-name __onceover_control_flow --add-config min.insync.replicas=2$/)
        assert.match(
          unclean ?? "",
          /kafka-configs.sh --bootstrap-server '\S+:\d+' .* west.old --add-config unclean\S+=false$/
        )

        const logged: Array<string> = []
        const service = yield* startService({ ...(yield* config({})), http: null }, { untilCaughtUp: false }).pipe(
          Effect.provide(Logger.layer([Logger.make(({ message }) => void logged.push([message].flat().join(" ")))]))
        )
        yield* until("the warnings", () => weak(logged).length >= 3)
        assert.isTrue(east.state.topics.has("west.new"))
        assert.deepStrictEqual(weak(logged), warnings)
        const shown = (yield* service.status).flows[0]!.control.flatMap(({ reasonDetails }) => reasonDetails)
        assert.includeDeepMembers(
          shown,
          checked.runFindings.filter(({ code }) => code === "weak-durability").map(toAdviceStatus)
        )
      })
  )

  itVirtual(
    "include dead-letter, heartbeat, checkpoint and routed topics, unless their replica count is configured",
    () =>
      Effect.gen(function*() {
        const { check, east, west } = yield* makeFlowWorld(
          {
            ...reversed,
            "emit.heartbeats.enabled": true,
            "emit.checkpoints.enabled": true,
            "errors.tolerance": "all",
            "errors.deadletterqueue.topic.name": "letters",
            transforms: "route",
            "transforms.route.type": "RegexRouter",
            "transforms.route.regex": ".*",
            "transforms.route.replacement": "routed"
          },
          {},
          { brokers: 3 }
        )
        west.createTopic("orders")
        const topics = [
          "__onceover_ledger_flow",
          "__onceover_offsets_flow",
          "letters",
          "west.checkpoints.internal",
          "heartbeats"
        ]
        for (const topic of [...topics, "routed", "west.orders"]) east.createTopic(topic, { replication: 1 })
        const named = (flow: Record<string, number>) =>
          Effect.map(check(flow), ({ flows }) => weak(flows[0]?.warnings).map((text) => text.split(" ")[1]))
        assert.deepStrictEqual(yield* named({}), [...topics, "routed"])
        assert.deepStrictEqual(yield* named({ "replication.factor": 1 }), topics)
      })
  )
})

describe("a target topic with several sources", () => {
  itVirtual("is named with the configs in which they differ", () =>
    Effect.gen(function*() {
      const { check, east } = yield* makeFlowWorld({
        transforms: "route",
        "transforms.route.type": "RegexRouter",
        "transforms.route.regex": ".*",
        "transforms.route.replacement": "all"
      })
      east.createTopic("a", { settings: { "cleanup.policy": "compact", [MIN_ISR]: "2" } })
      east.createTopic("b")
      const merged = (topics: ReadonlyArray<string>) =>
        Effect.map(check({ topics }), ({ flows }) => flows[0]?.warnings.filter((text) => text.startsWith("topic all ")))
      assert.match((yield* merged(["a", "b"]))?.join() ?? "", /2 source topics \(a, b\).* differ in cleanup.policy: /)
      assert.deepStrictEqual(yield* merged(["a"]), [])
    }))
})
