/** MirrorMaker 2 on a Connect cluster encodes its copies, unless its converters are ByteArrayConverter. */
import { assert, describe, it } from "@effect/vitest"
import { Effect } from "effect"
import { parseConfig } from "../../../../src/config/load.ts"
import { renderYaml } from "../../../../src/config/mm2/yaml.ts"
import { importMm2Offsets } from "../../../../src/sync/mirrormaker/importOffsets.ts"
import { makeRecoveryWorld } from "../../commands/recoveryWorld.ts"
import { importText } from "../../../kit/mm2File.ts"
import { itVirtual } from "../../../kit/virtualTime.ts"

const BYTES = "org.apache.kafka.connect.converters.ByteArrayConverter"
const CONNECTOR = {
  "connector.class": "org.apache.kafka.connect.mirror.MirrorSourceConnector",
  "source.cluster.alias": "east",
  "target.cluster.alias": "west",
  "source.cluster.bootstrap.servers": "127.0.0.1:19092",
  "target.cluster.bootstrap.servers": "127.0.0.1:29092"
}
const DEDICATED = "clusters = a, b\na.bootstrap.servers = a:1\nb.bootstrap.servers = b:1\na->b.enabled = true\n"

const listChangedParts = (text: string, path: string) =>
  Effect.runPromise(parseConfig(text, {}, path)).then(({ consumerChanges }) =>
    consumerChanges!.flatMap((change) => /^the records' (\w+) probably change/.exec(change)?.[1] ?? [])
  )

describe("the import of a connector", () => {
  it.each([
    [[], ["keys", "values", "headers"]],
    [["key", "value"], ["headers"]],
    [["key", "value", "header"], []]
  ])("with converters for %j warns that %j change", async (set, changed) => {
    const text = JSON.stringify({ ...CONNECTOR, ...Object.fromEntries(set.map((one) => [`${one}.converter`, BYTES])) })
    assert.deepStrictEqual(await listChangedParts(text, "a.json"), changed)
    const yaml = renderYaml(importText(text, "a.json").draft, "a.json")
    assert.strictEqual(yaml.includes("headers probably change"), changed.length > 0)
  })

  it("takes the converters of its KafkaConnect resource", async () => {
    const items = [
      { kind: "KafkaConnect", metadata: { name: "c" }, spec: { config: { "header.converter": BYTES } } },
      {
        kind: "KafkaConnector",
        metadata: { name: "m", labels: { "strimzi.io/cluster": "c" } },
        spec: { class: CONNECTOR["connector.class"], config: { ...CONNECTOR, "key.converter": BYTES } }
      }
    ]
    assert.deepStrictEqual(await listChangedParts(JSON.stringify({ items }, null, 2), "a.json"), ["values"])
  })
})

describe("the import of dedicated mode", () => {
  it("warns only of a converter that the file sets, also for the target's workers", async () => {
    assert.isEmpty(await listChangedParts(DEDICATED, "a.properties"))
    const text = `${DEDICATED}b.header.converter = org.apache.kafka.connect.storage.SimpleHeaderConverter`
    const { consumerChanges, warnings } = await Effect.runPromise(parseConfig(text, {}, "a.properties"))
    assert.match(warnings.join("\n"), /b\.header\.converter is not applied.*accept both forms/)
    assert.match(consumerChanges!.join("\n"), /read_committed.*aborted transactions/)
  })
})

const STORE = { source: "east", target: "west", offsetsTopic: "connect-offsets", workerGroup: "connect" }

const toBase64 = (text: string): string => Buffer.from(text).toString("base64")
const toJson = (text: string): string => `"${toBase64(text)}"`
const toEnvelope = (text: string): string => `{"schema":{"type":"bytes","optional":true},"payload":${toJson(text)}}`

/** East has a to f. MirrorMaker has mirrored a to d, and stored the offset of b. The header "user" looks like base64 itself. */
const takeOver = Effect.fnUntraced(function*(encode: (text: string) => string, copies = "abcd") {
  const world = yield* makeRecoveryWorld([], { topics: ["trips"] })
  const startMs = (yield* Effect.clockWith((clock) => clock.currentTimeMillis)) - 1_000
  const toRecord = (letter: string, convert = String, convertHeader = String) => ({
    key: convert(letter.toLowerCase()),
    value: convert(letter),
    headers: [{ key: Buffer.from("via"), value: Buffer.from(convertHeader("user")) }],
    timestampMs: startMs + letter.toLowerCase().charCodeAt(0)
  })
  for (const cluster of [world.east, world.west]) cluster.createTopic("trips")
  for (const letter of "abcdef") world.east.append("trips", 0, [toRecord(letter)])
  for (const letter of copies) world.west.append("trips", 0, [toRecord(letter, encode, toBase64)])
  world.west.createTopic(STORE.offsetsTopic)
  const key = JSON.stringify(["mirror", { cluster: "east", partition: 0, topic: "trips" }])
  world.west.append(STORE.offsetsTopic, 0, [{ key, value: JSON.stringify({ offset: 1 }) }])
  yield* importMm2Offsets(world.config(), [STORE])
  yield* world.catchUp
  return world
})

describe("after a take-over from a connector with its workers' converters,", () => {
  itVirtual.each(
    [
      ["headers", String],
      ["key and value and headers", toJson],
      ["key and value and headers", toEnvelope]
    ] as const
  )("each record has one copy, and the commands name the encoded %s", ([parts, encode]) =>
    Effect.gen(function*() {
      const { run, west } = yield* takeOver(encode)
      assert.strictEqual(west.read("trips"), `${["a", "b", "c", "d"].map((one) => encode(one)).join("")}ef`)
      const [partition] = (yield* run("verify", 1)).flows[0].partitions
      assert.match(partition.notes.join(), new RegExp(`encoded the ${parts} of .* Nothing else differs`))
      const finding = (yield* run("promote", 1)).find("differences", "trips")
      assert.include(finding.message, "only because Kafka Connect's converters")
      yield* run("promote --allow differences")
    }))

  itVirtual("the converters do not explain a copy that differs in another way too", () =>
    Effect.gen(function*() {
      const { run } = yield* takeOver(String, "abCd")
      assert.match((yield* run("verify", 1)).flows[0].partitions[0].notes.join(), /does not explain all/)
      assert.notInclude((yield* run("promote", 1)).find("differences", "trips").message, "only because")
    }))
})
