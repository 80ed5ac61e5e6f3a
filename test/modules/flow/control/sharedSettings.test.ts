/** The settings that a flow's processes compare. */
import { assert, describe, it } from "@effect/vitest"
import { Effect } from "effect"
import { differences, sharedSettings } from "../../../../src/flow/control/sharedSettings.ts"
import { flowOf, loadFlow, type Plain } from "../../../kit/configFile.ts"

const ID = "source-cluster"
const settingsOf = (flow: Plain) => Effect.map(loadFlow(flow), (loaded) => sharedSettings(flowOf(loaded), ID))
const header = (value: string): Plain => ({
  transforms: "mark",
  "transforms.mark.type": "InsertHeader",
  "transforms.mark.header": "by",
  "transforms.mark.value.literal": value
})

const RELEASED_DEFAULTS = {
  "source": "east",
  "the source's cluster id": ID,
  "target": "west",
  "topics": ".*",
  "topics.exclude": ".*\\.replica, __.*, mm2.*\\.internal",
  "topic.mapping": "",
  "replication.policy": "default",
  "replication.policy.separator": ".",
  "source.cluster.alias": "east",
  "target.cluster.alias": "west",
  "heartbeats.replication.enabled": "false",
  "group.protocol": "share",
  "group.id": "onceover-east-to-west",
  "auto.offset.reset": "earliest",
  "topic.start": "",
  "isolation.level": "read_committed",
  "offsets": "translated",
  "delivery.guarantee": "exactly-once",
  "exactly.once.bindings": "kip-1289, ledger",
  "exactly.once.fallback": "if-unsupported",
  "transforms": "",
  "provenance.header.enabled": "true",
  "on.topic.recreated": "restart",
  "on.target.in.use": "fail",
  "on.record.refused": "block",
  "errors.tolerance": "none",
  "errors.deadletterqueue.topic.name": "",
  "errors.deadletterqueue.content": "record",
  "sync.topic.configs.enabled": "true",
  "config.properties.exclude": "sha256:ba3772524d030864",
  "use.defaults.from": "target",
  "topic.settings.pinned": "",
  "sync.topic.acls.enabled": "true",
  "sync.topic.acls.strict": "true",
  "sync.acls": "topics",
  "acls.principal.mapping": "",
  "standby.read.only": "false",
  "sync.topic.deletes": "false",
  "offset.map.enabled": "true",
  "sync.group.offsets.enabled": "true",
  "groups": ".*",
  "groups.exclude": "__.*, console-consumer-.*, onceover-.*"
}

describe("the shared settings", () => {
  it.effect("contain no transform parameters or client settings, but still show that transforms differ", () =>
    Effect.gen(function*() {
      const one = yield* settingsOf({ ...header("hunter2"), "consumer.override.client.id": "hunter2" })
      assert.notInclude(JSON.stringify(one), "hunter2")
      assert.deepStrictEqual(differences(one, yield* settingsOf(header("other"))), ["transforms differs"])
      assert.deepStrictEqual(differences(one, yield* settingsOf(header("hunter2"))), [])
    }))

  it.effect.each<Plain>([
    { ordering: "none" },
    { "on.source.gap": "continue" },
    { "on.target.recreated": "fail" },
    { "replication.factor": 2 },
    { "sync.topic.acls.dry.run": true },
    { "emit.checkpoints.enabled": true }
  ])("differ in %j", (setting) =>
    Effect.gen(function*() {
      const [key, value] = Object.entries(setting)[0]!
      const found = differences(yield* settingsOf({}), yield* settingsOf(setting))
      assert.lengthOf(found, 1)
      assert.include(found[0], `${key} is "${value}" there`)
    }))

  it.effect("differ in schemas.mode, and in the other schema settings only if both processes mirror schemas", () =>
    Effect.gen(function*() {
      const flow = flowOf(yield* loadFlow({}))
      const withSubjects = (subjects: ReadonlyArray<string> | null) =>
        sharedSettings(
          { ...flow, schemas: { mode: "preserve-ids", subjects, subjectsExclude: [], syncIntervalMs: 1 } },
          ID
        )
      assert.deepStrictEqual(differences(withSubjects(null), sharedSettings(flow, ID)), [
        `schemas.mode is "off" there and "preserve-ids" here`
      ])
      assert.lengthOf(differences(withSubjects(null), withSubjects([])), 1)
    }))

  it.effect("keep the keys and values that released versions send", () =>
    Effect.gen(function*() {
      assert.include(yield* settingsOf({}), RELEASED_DEFAULTS)
      const settings = yield* settingsOf({
        "topic.mapping": { b: "c", a: "d" },
        "topic.start": { b: "latest", a: "earliest" },
        "topic.settings.pinned": { b: ["y", "x"], a: [] },
        "exactly.once.bindings": ["ledger", "kip-1289"],
        "groups.exclude": ["b", "a"]
      })
      assert.include(settings, {
        "topic.mapping": "a: d, b: c",
        "topic.start": "b: latest, a: earliest",
        "topic.settings.pinned": "a: [], b: [x, y]",
        "exactly.once.bindings": "ledger, kip-1289",
        "groups.exclude": "a, b"
      })
    }))

  it.effect("stay short however many topics are listed", () =>
    Effect.gen(function*() {
      const topics = Array.from({ length: 1_000 }, (_, n) => `topic-${n}`)
      const many = yield* settingsOf({ topics })
      assert.isBelow(JSON.stringify(many).length, 2_000)
      assert.deepStrictEqual(differences(many, yield* settingsOf({ topics: topics.slice(1) })), ["topics differs"])
      assert.deepStrictEqual(differences(many, yield* settingsOf({ topics: topics.toReversed() })), [])
    }))

  it.effect("of another version are compared only on keys that both versions know", () =>
    Effect.gen(function*() {
      const { topics, ...older } = yield* settingsOf({})
      assert.isDefined(topics)
      assert.deepStrictEqual(differences(yield* settingsOf({ topics: "a" }), { ...older, "new.setting": "x" }), [])
    }))
})
