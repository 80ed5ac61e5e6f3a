/** A refused setting of another product names onceover's equivalent, and that advice loads. */
import { assert, describe, it } from "@effect/vitest"
import { Effect } from "effect"
import { parseConfig } from "../../../../src/config/load.ts"
import { load } from "../../../kit/configFile.ts"
import { BASE } from "../../../kit/mm2File.ts"

const parseLines = (...lines: ReadonlyArray<string>) => parseConfig(BASE + lines.join("\n"), {}, "mm2.properties")

describe("the equivalent", () => {
  it.effect("of a schema-transfer transform is schemas.mode", () =>
    Effect.gen(function*() {
      const transform = [
        "east->west.transforms.copy.type = cricket.jmoore.kafka.connect.transforms.SchemaRegistryTransfer",
        "east->west.transforms.copy.transfer.message.keys = false"
      ]
      const { message } = yield* Effect.flip(parseLines("east->west.transforms = copy", ...transform))
      assert.match(
        message,
        /remove the transform, set the flow's schemas\.mode to translate-ids.*schema\.registry\.url/
      )
      const { flows } = yield* parseLines(
        "east->west.schemas.mode = translate-ids",
        "east.schema.registry.url = http://127.0.0.1:1",
        "west.schema.registry.url = http://127.0.0.1:2"
      )
      assert.strictEqual(flows[0]?.schemas?.mode, "translate-ids")
    }))

  const parseConnector = (settings: object) =>
    parseConfig(
      JSON.stringify({
        name: "mirror",
        config: {
          "connector.class": "org.apache.kafka.connect.mirror.MirrorSourceConnector",
          "source.cluster.alias": "east",
          "target.cluster.alias": "west",
          "source.cluster.bootstrap.servers": "127.0.0.1:1",
          "target.cluster.bootstrap.servers": "127.0.0.1:2",
          transforms: "f",
          ...settings
        }
      }),
      {},
      "connector.json"
    )

  it.effect.each([
    "io.confluent.connect.transforms.Filter$Value",
    "io.debezium.transforms.Filter",
    "com.acme.GeoFilter"
  ])(
    "of %s is a Filter with a predicate, or a module",
    (type) =>
      Effect.gen(function*() {
        const { message } = yield* Effect.flip(
          parseConnector({ "transforms.f.type": type, "transforms.f.condition": "country == 'de'" })
        )
        assert.match(message, /remove its parameters, set the type to Filter.*FieldMatches.*module/)
        assert.notInclude(message, "did you mean")
        const half = yield* Effect.flip(parseConnector({ "transforms.f.type": "Filter" }))
        assert.include(half.message, "transforms.f.predicate is missing")
        const { flows } = yield* parseConnector({
          "transforms.f.type": "Filter",
          "transforms.f.predicate": "p",
          predicates: "p",
          "predicates.p.type": "FieldMatches",
          "predicates.p.field": "country",
          "predicates.p.pattern": "de"
        })
        assert.strictEqual(flows[0]?.transforms[0]?.predicate?.type, "FieldMatches")
      })
  )

  it.effect("of another third-party class is not guessed from its name", () =>
    Effect.gen(function*() {
      const { message } = yield* Effect.flip(parseConnector({ "transforms.f.type": "com.acme.InsertHeaders" }))
      assert.match(message, /Java classes cannot run here; allowed: .*module/)
      assert.notInclude(message, "did you mean")
    }))

  it.effect.each(["", "consumer.override."])(
    "of %sshare.acquisition.lock.timeout.ms in YAML is the group's lock duration",
    (prefix) =>
      Effect.gen(function*() {
        const clusters = { east: { "bootstrap.servers": "127.0.0.1:1" }, west: { "bootstrap.servers": "127.0.0.1:2" } }
        const loadWith = (key: string) => load({ clusters, flows: [{ source: "east", target: "west", [key]: 45_000 }] })
        const { lines } = yield* loadWith(`${prefix}share.acquisition.lock.timeout.ms`)
        assert.include(lines.join("\n"), "write consumer.override.share.record.lock.duration.ms")
        assert.isNotNull((yield* loadWith("consumer.override.share.record.lock.duration.ms")).config)
      })
  )
})
