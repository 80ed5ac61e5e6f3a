/** Topic config sync and topic delete sync, on in-memory clusters. */
import { assert, describe, it } from "@effect/vitest"
import { CreatedTopicRecord, SourceTopicRecord } from "../../../../src/flow/state/topicRecords.ts"
import { Effect } from "effect"
import { type Embedded, makeEmbedded } from "../../../kit/embedded/embedded.ts"
import { controlTopicName, makeControlLog } from "../../../../src/flow/control/controlLog.ts"
import { readCommands } from "../../../../src/flow/state/flowCommands.ts"
import { makeDeleteSync } from "../../../../src/sync/configs/deletions.ts"
import { makeConfigRules } from "../../../../src/topics/configs.ts"
import { syncTopicConfigs } from "../../../../src/sync/configs/configSync.ts"
import type { MirroredTopic } from "../../../../src/topics/selectTopics.ts"
import { makeNaming } from "../../../../src/topics/naming.ts"
import { compareTargetIds, type TopicRoute } from "../../../../src/flow/state/routes.ts"
import type { Cluster } from "../../../../src/kafka/wire/cluster.ts"
import { incrementalAlterConfigs } from "../../../../src/kafka/wire/messages/incrementalAlterConfigs.ts"
import { metadata } from "../../../../src/kafka/wire/messages/metadata.ts"
import type { Encoded } from "../../../../src/kafka/wire/protocol/schema.ts"
import { itVirtual } from "../../../kit/virtualTime.ts"
import { removeTopic } from "../../service/removeTopic.ts"
import { isNote } from "../../../../src/flow/status/problems.ts"

const EAST = "east-000000000000000000"

const two = Effect.gen(function*() {
  const east = yield* makeEmbedded({ clusterId: EAST, seed: 1 })
  const west = yield* makeEmbedded({ clusterId: "west-000000000000000000", seed: 2 })
  return { east, west, source: yield* east.cluster("source"), target: yield* west.cluster("target") }
})

const topic = (name: string): MirroredTopic => ({
  source: name,
  sourceId: "",
  target: `east.${name}`,
  partitions: 1
})

const set = (cluster: Cluster, name: string, configs: Readonly<Record<string, string>>) =>
  cluster.request({ kind: "any" }, incrementalAlterConfigs, {
    resources: [{
      resourceType: 2,
      resourceName: name,
      configs: Object.entries(configs).map(([key, value]) => ({ name: key, configOperation: 0, value }))
    }],
    validateOnly: false
  })
const settings = (cluster: Embedded, name: string) =>
  Object.fromEntries(cluster.state.settings.get(`topic:${name}`) ?? [])

const rules = makeConfigRules({ settingsExclude: [], settingsPinned: new Map(), useDefaultsFrom: "target" })

describe("topic config sync", () => {
  it.live("changes the configs that differ, and alters nothing if none does", () =>
    Effect.scoped(Effect.gen(function*() {
      const { east, source, target, west } = yield* two
      for (const name of ["a", "b"]) {
        east.createTopic(name)
        west.createTopic(`east.${name}`)
      }
      yield* set(source, "a", { "retention.ms": "1000" })
      yield* set(target, "east.b", { "segment.bytes": "1048576" })
      const changes: Array<string> = []
      let alterations = 0
      west.faults(({ apiKey }) => {
        if (apiKey === incrementalAlterConfigs.key) alterations++
        return null
      })
      const pass = syncTopicConfigs({
        flow: "f",
        selectIntact: Effect.succeed,
        source,
        targetAdmin: target,
        topics: () => [topic("a"), topic("b")],
        rules,
        onChange: (change) => void changes.push(change)
      })
      assert.deepInclude(yield* pass, { changed: 2, findings: [] })
      assert.deepStrictEqual([settings(west, "east.a"), settings(west, "east.b")], [{ "retention.ms": "1000" }, {}])
      assert.lengthOf(changes, 2)
      assert.deepInclude(yield* pass, { changed: 0, findings: [] })
      assert.strictEqual(alterations, 1)
    })))

  it.live("names each config that the target rejects, and still sets the others", () =>
    Effect.scoped(Effect.gen(function*() {
      const { east, source, target, west } = yield* two
      for (const name of ["a", "b", "only-here"]) east.createTopic(name)
      for (const name of ["a", "b"]) west.createTopic(`east.${name}`)
      yield* set(source, "a", { "retention.ms": "1000", "segment.bytes": "1048576" })
      yield* set(source, "b", { "retention.ms": "2000" })
      // The target's policy rejects one config, which fails the whole request for that topic.
      west.faults(({ apiKey, request }) => {
        if (apiKey !== incrementalAlterConfigs.key) return null
        const { resources } = request as Encoded<typeof incrementalAlterConfigs.request.fields>
        const refused = (name: string) =>
          resources.find((one) => one.resourceName === name)?.configs.some((c) => c.name === "segment.bytes") === true
        if (!resources.some(({ resourceName }) => refused(resourceName))) return null
        for (const { configs, resourceName } of resources) {
          if (refused(resourceName)) continue
          const own = west.state.settings.get(`topic:${resourceName}`) ?? new Map<string, string>()
          west.state.settings.set(`topic:${resourceName}`, own)
          for (const { name, value } of configs) own.set(name, value ?? "")
        }
        return {
          kind: "answer",
          response: {
            responses: resources.map(({ resourceName, resourceType }) => ({
              errorCode: refused(resourceName) ? 44 : 0,
              errorMessage: refused(resourceName) ? "our policy" : null,
              resourceType,
              resourceName
            }))
          }
        }
      })
      const { changed, findings } = yield* syncTopicConfigs({
        flow: "f",
        selectIntact: Effect.succeed,
        source,
        targetAdmin: target,
        topics: () => [topic("a"), topic("b"), topic("only-here")],
        rules,
        onChange: () => undefined
      })
      assert.strictEqual(changed, 2)
      assert.deepStrictEqual(
        [settings(west, "east.a"), settings(west, "east.b")],
        [{ "retention.ms": "1000" }, { "retention.ms": "2000" }]
      )
      assert.deepStrictEqual(findings.map(({ code }) => code), ["task-failed"])
      assert.match(
        findings[0]!.message,
        /topic east\.a: segment\.bytes cannot be set to 1048576: .*POLICY_VIOLATION.*our policy/
      )
    })))
})

describe("topic delete sync", () => {
  const naming = makeNaming({
    sourceAlias: "east",
    targetAlias: "west",
    aliases: new Set(["east", "west"]),
    policy: "default",
    separator: ".",
    mapping: new Map(),
    include: [".*"],
    exclude: ["kept"]
  })

  const deletions = (topics: ReadonlyArray<MirroredTopic> = [], sourceId = EAST) =>
    Effect.gen(function*() {
      const clusters = yield* two
      const { east, source, target } = clusters
      east.createTopic("__consumer_offsets")
      const controlLog = yield* makeControlLog({ target, flow: "f", log: () => undefined })
      const pass = makeDeleteSync({
        selectIntact: Effect.succeed,
        flow: "f",
        source,
        sourceId,
        targetAdmin: target,
        naming,
        unpredictable: [],
        controlLog,
        withCommands: (change) => Effect.flatMap(controlLog.read, (records) => change(readCommands(records))),
        topics: () => topics,
        onDeleted: () => undefined
      })
      // The flow has run before any topic was deleted.
      yield* pass
      return { ...clusters, controlLog, pass }
    })

  /** The control records of a source topic that was mirrored to a target topic. */
  const wrote = (west: Embedded, id: string, target: string, kind: TopicRoute["kind"] = "target") =>
    compareTargetIds([{ kind, target, sourceId: id }], west.state.topics, new Map()).entries
  const made = (west: Embedded, ...targets: ReadonlyArray<string>) =>
    targets.flatMap((name) => {
      const topic = west.state.topics.get(name)
      return topic === undefined ? [] : [CreatedTopicRecord.make([topic.name], topic.id)]
    })

  it.live("deletes a recorded topic's target after two passes, but not if it is excluded, in use or not the flow's", () =>
    Effect.scoped(Effect.gen(function*() {
      const { east, controlLog, pass, west } = yield* deletions([{ ...topic("alive"), target: "east.shared" }])
      east.createTopic("alive")
      for (const name of ["east.gone", "east.gone.2", "east.empty", "east.kept", "east.foreign", "east.shared"]) {
        west.createTopic(name)
      }
      yield* controlLog.write([
        SourceTopicRecord.make(["gone", "1"], { suffix: "", cluster: EAST }),
        SourceTopicRecord.make(["gone", "2"], { suffix: ".2", cluster: EAST }),
        SourceTopicRecord.make(["kept", "3"], { suffix: "", cluster: EAST }),
        SourceTopicRecord.make(["alive", "4"], { suffix: "", cluster: EAST }),
        SourceTopicRecord.make(["shared", "5"], { suffix: "", cluster: EAST }),
        SourceTopicRecord.make(["empty", "6"], { suffix: "", cluster: EAST }),
        ...wrote(west, "1", "east.gone"),
        ...wrote(west, "2", "east.gone.2"),
        ...wrote(west, "3", "east.kept"),
        ...wrote(west, "4", "east.shared"),
        ...wrote(west, "5", "east.shared"),
        ...made(west, ...west.state.topics.keys())
      ])
      assert.strictEqual((yield* pass).changed, 0)
      assert.strictEqual((yield* pass).changed, 3)
      const left = [...west.state.topics.keys()].filter((name) => name.startsWith("east.")).toSorted()
      assert.deepStrictEqual(left, ["east.foreign", "east.kept", "east.shared"])
      assert.strictEqual((yield* pass).changed, 0)
    })))

  it.live("deletes a target of two sources with the last one, and keeps one that is not the flow's, was recreated, or is shared with another flow", () =>
    Effect.scoped(Effect.gen(function*() {
      const { east, controlLog, pass, target, west } = yield* deletions()
      const names = ["all", "theirs", "recreated", "shared", "routed"]
      for (const name of names) west.createTopic(name)
      east.createTopic("b")
      yield* controlLog.write([
        SourceTopicRecord.make(["a", "1"], { suffix: "", cluster: EAST }),
        SourceTopicRecord.make(["b", "2"], { suffix: "", cluster: EAST }),
        ...names.flatMap((name) => wrote(west, "1", name)),
        ...wrote(west, "2", "all"),
        ...made(west, "all", "shared", "routed"),
        CreatedTopicRecord.make(["recreated"], "another")
      ])
      const other = yield* makeControlLog({ target, flow: "g", log: () => undefined })
      yield* other.write([...wrote(west, "9", "shared"), ...wrote(west, "9", "routed", "routed")])
      yield* pass
      const first = yield* pass
      assert.strictEqual(first.changed, 0)
      assert.match(
        first.findings.filter(isNote).map(({ message }) => message).join("\n"),
        /theirs is kept because no broker has confirmed that this flow created it.*\n.*recreated is kept.*\n.*shared is kept because flow g has.*\n.*routed is kept because flow g has/
      )
      yield* removeTopic(east, "b")
      yield* pass
      assert.strictEqual((yield* pass).changed, 1)
      assert.deepStrictEqual(names.filter((name) => west.state.topics.has(name)), names.slice(1))
    })))

  itVirtual("waits while another flow's control topic is unreadable", () =>
    Effect.scoped(Effect.gen(function*() {
      const { controlLog, pass, target, west } = yield* deletions()
      west.createTopic("shared")
      yield* controlLog.write([
        SourceTopicRecord.make(["a", "1"], { suffix: "", cluster: EAST }),
        ...wrote(west, "1", "shared"),
        ...made(west, "shared")
      ])
      const other = yield* makeControlLog({ target, flow: "g", log: () => undefined })
      yield* other.write([["a flow", "that has mirrored nothing"]])
      const [partition] = west.state.topics.get(controlTopicName("g"))?.partitions ?? []
      assert.isDefined(partition)
      const { leader } = partition
      partition.leader = -1
      yield* pass
      const { changed, findings } = yield* pass
      assert.strictEqual(changed, 0)
      assert.strictEqual(findings[0]!.code, "task-failed")
      assert.match(findings[0]!.message, /^topic deletes are not synced: __onceover_control_g cannot be read/)
      partition.leader = leader
      assert.strictEqual((yield* pass).changed, 1)
    })))

  it.live("keeps a target with records from another or an unknown cluster, even if this cluster also fed it", () =>
    Effect.scoped(Effect.gen(function*() {
      const { controlLog, pass, west } = yield* deletions()
      for (const name of ["east.lost", "east.old", "east.both", "east.both.2"]) west.createTopic(name)
      yield* controlLog.write([
        SourceTopicRecord.make(["lost", "1"], { suffix: "", cluster: "another" }),
        [SourceTopicRecord.make(["old", "2"], { suffix: "", cluster: EAST })[0], JSON.stringify({ suffix: "" })],
        SourceTopicRecord.make(["both", "3"], { suffix: "", cluster: "another" }),
        SourceTopicRecord.make(["both", "4"], { suffix: "", cluster: EAST }),
        SourceTopicRecord.make(["both", "5"], { suffix: ".2", cluster: EAST }),
        ...wrote(west, "1", "east.lost"),
        ...wrote(west, "2", "east.old"),
        ...wrote(west, "3", "east.both"),
        ...wrote(west, "4", "east.both"),
        ...wrote(west, "5", "east.both.2"),
        ...made(west, ...west.state.topics.keys())
      ])
      assert.deepInclude(yield* pass, { changed: 0, findings: [] })
      const { changed, findings } = yield* pass
      assert.strictEqual(changed, 1)
      assert.match(
        findings.filter(isNote).map(({ message }) => message).join(),
        /^topic both was deleted on the source: east\.both is kept/
      )
      const left = [...west.state.topics.keys()].filter((name) => name.startsWith("east.")).toSorted()
      assert.deepStrictEqual(left, ["east.both", "east.lost", "east.old"])
    })))

  it.live("ignores another cluster that the source's addresses now point to", () =>
    Effect.scoped(Effect.gen(function*() {
      const { controlLog, pass, west } = yield* deletions([], "lost-000000000000000000")
      west.createTopic("east.orders")
      yield* controlLog.write([
        SourceTopicRecord.make(["orders", "1"], { suffix: "", cluster: "lost-000000000000000000" }),
        ...wrote(west, "1", "east.orders"),
        ...made(west, "east.orders")
      ])
      for (let n = 0; n < 3; n++) assert.strictEqual((yield* pass).changed, 0)
      assert.isTrue(west.state.topics.has("east.orders"))
    })))

  it.live("ignores a broker that has just started and knows no brokers yet", () =>
    Effect.scoped(Effect.gen(function*() {
      const { east, controlLog, pass, west } = yield* deletions()
      east.createTopic("orders")
      west.createTopic("east.orders")
      yield* controlLog.write([SourceTopicRecord.make(["orders", "1"], { suffix: "", cluster: EAST })])
      const UNKNOWN_TOPIC_OR_PARTITION = 3
      east.faults(({ apiKey }) =>
        apiKey === metadata.key
          ? {
            kind: "answer",
            response: {
              brokers: [],
              clusterId: EAST,
              controllerId: -1,
              topics: [{ errorCode: UNKNOWN_TOPIC_OR_PARTITION, name: "orders", partitions: [] }]
            }
          }
          : null
      )
      for (let n = 0; n < 3; n++) assert.strictEqual((yield* pass).changed, 0)
      assert.isTrue(west.state.topics.has("east.orders"))
    })))

  it.live("does not treat a topic that the mirror may no longer describe as deleted", () =>
    Effect.scoped(Effect.gen(function*() {
      const { east, controlLog, pass, west } = yield* deletions()
      west.createTopic("east.hidden")
      yield* controlLog.write([
        SourceTopicRecord.make(["hidden", "1"], { suffix: "", cluster: EAST }),
        ...wrote(west, "1", "east.hidden"),
        ...made(west, "east.hidden")
      ])
      const TOPIC_AUTHORIZATION_FAILED = 29
      east.faults(({ apiKey, request }) =>
        apiKey === metadata.key && (request as { readonly topics: ReadonlyArray<unknown> | null }).topics?.length === 1
          ? {
            kind: "answer",
            response: {
              brokers: [{ nodeId: 1, host: "embedded", port: 9092 }],
              clusterId: EAST,
              controllerId: 1,
              topics: [{ errorCode: TOPIC_AUTHORIZATION_FAILED, name: "hidden", partitions: [] }]
            }
          }
          : null
      )
      for (let n = 0; n < 3; n++) assert.strictEqual((yield* pass).changed, 0)
      assert.isTrue(west.state.topics.has("east.hidden"))
    })))
})
