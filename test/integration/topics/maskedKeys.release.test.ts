/** A copy with hashed keys on real brokers: its proof, a rotated secret, and tombstones that expire between two runs. librdkafka judges it. */
import { createHmac } from "node:crypto"
import { assert, it } from "vitest"
import { controlTopicName } from "../../../src/flow/control/controlLog.ts"
import { createTopic, deleteTopics, listTopics } from "../../kit/admin.ts"
import { readTopics } from "../../kit/auditor.ts"
import { load } from "../../kit/loader.ts"
import { type Config, mirrorConfig, runOnceover } from "../../kit/onceover.ts"
import { sharedClusters, unique } from "../../kit/shared.ts"
import { until } from "../../kit/until.ts"

const { source, target } = sharedClusters()

const SECRET = "the secret of the first year"
const ROTATED = { "transforms.mask.hash.secret": "the secret of the second year" }
const RUN = "run --until-caught-up"
const COMPACTED = { "cleanup.policy": "compact" }
const QUICKLY_CLEANED = { "delete.retention.ms": "1000", "segment.ms": "500", "min.cleanable.dirty.ratio": "0.001" }

const nameCustomers = (from: number, to: number) => Array.from({ length: to - from }, (_, n) => `customer-${from + n}`)

const toImages = (keys: ReadonlyArray<string>, secret = SECRET) =>
  keys.map((key) => createHmac("sha256", secret).update(key).digest("hex")).toSorted()

/** The copy has been written from a compacted topic with 40 customers. */
const makeSite = async (settings: Config, configs = {}) => {
  const topic = unique("customers")
  const copy = `east.${topic}`
  await createTopic(source, topic, { configs: { ...COMPACTED, ...configs } })
  await createTopic(target, copy, { partitions: 3, configs: COMPACTED })
  const flow = {
    topics: [topic],
    "group.id": unique("group"),
    "sync.topic.configs.enabled": false,
    partitioning: "key",
    transforms: ["mask"],
    "transforms.mask.type": "Mask",
    "transforms.mask.keep": "tenant",
    "transforms.mask.key": "hash",
    "transforms.mask.hash.secret": SECRET,
    ...settings
  }
  const run = async (line: string, expected = 0, changes: Config = {}) => {
    const config = mirrorConfig(source, target, { ...flow, ...changes })
    const { code, output } = await runOnceover({ config, args: line.split(" ") })
    assert.strictEqual(code, expected, output)
    return output
  }
  const put = (keys: ReadonlyArray<string>, tenant: string | null) =>
    load(
      source,
      keys.map((key) => {
        const value = tenant === null ? null : JSON.stringify({ id: key, tenant, email: `${key.at(-1)}@example.com` })
        return { topic, partition: 0, key, value }
      })
    )
  const listLiveKeys = async () => {
    const last = new Map(
      (await readTopics(target, [copy])).map((record) => [`${record.partition} ${record.key}`, record])
    )
    return [...last.values()].filter(({ value }) => value !== null).map(({ key }) => String(key)).toSorted()
  }
  await put(nameCustomers(0, 40), "acme")
  await run(RUN)
  return { copy, listLiveKeys, put, run, topic }
}

/** The options of a printed command. Each run of the kit has its own file. */
const findOptions = (output: string, command: string): string =>
  new RegExp(`onceover ${command} \\S+ ([^"\\n]*)`).exec(output)?.[1]?.replaceAll("'", "") ?? assert.fail(output)

it.concurrent("the proof fails for a copy that has each id beside its hash", async () => {
  const site = await makeSite({ "transforms.mask.keep": "id, tenant" })
  const [first] = await readTopics(target, [site.copy])
  assert.deepStrictEqual([String(first!.key)], toImages([JSON.parse(String(first!.value)).id]))
  const output = await site.run("verify --absent email", 1)
  assert.match(output, /the key of \S+ offset 0 is hashed, but is in the clear at id in the value/)
  assert.notInclude(output, "customer-")
})

it.concurrent("another secret writes nothing until the steps of a rotation are taken", async () => {
  const site = await makeSite({})
  await site.put(nameCustomers(0, 20), null)
  await site.put(nameCustomers(20, 40), "acme")
  const [checked] = await Promise.all([site.run("check", 1, ROTATED), site.run(RUN, 1, ROTATED)])
  assert.include(checked, "[key-mask-changed]")
  assert.deepStrictEqual(await site.listLiveKeys(), toImages(nameCustomers(0, 40)))

  const [, pattern] = /kafka-topics\.sh .* --delete --topic '(.*)'/.exec(checked) ?? assert.fail(checked)
  const names = [...(await listTopics(target)).keys()].filter((name) => new RegExp(`^(?:${pattern})$`).test(name))
  await deleteTopics(target, names)
  await site.run(`run ${findOptions(checked, "run")}`, 0, ROTATED)
  const secret = ROTATED["transforms.mask.hash.secret"]
  assert.deepStrictEqual(await site.listLiveKeys(), toImages(nameCustomers(20, 40), secret))
})

it.concurrent("a copy without a fingerprint adopts only its own secret, and keys finds a skipped tombstone", async () => {
  const name = unique("flow")
  const site = await makeSite({ name })
  const key = JSON.stringify(["key-fingerprints", site.copy, site.topic])
  await load(target, [{ topic: controlTopicName(name), partition: 0, key, value: null }])
  await site.put(nameCustomers(0, 5), null)
  await site.put(nameCustomers(5, 10), "acme")
  assert.include(await site.run("check", 1, ROTATED), "have other keys than this file gives them")
  await site.run(`skip --topic ${site.topic} --partition 0 --offset 40`)
  await site.run(RUN)
  assert.include(await site.run("keys --delete"), "Wrote 1 tombstone")
  assert.deepStrictEqual(await site.listLiveKeys(), toImages(nameCustomers(5, 40)))
})

it.concurrent("a run after the tombstones have expired fails, and its remedy deletes their keys", async () => {
  const site = await makeSite({
    transforms: ["tenant", "sample", "mask"],
    predicates: ["isOurs", "isDrawn"],
    "transforms.tenant.type": "Filter",
    "transforms.tenant.predicate": "isOurs",
    "transforms.tenant.negate": true,
    "predicates.isOurs.type": "FieldMatches",
    "predicates.isOurs.field": "tenant",
    "predicates.isOurs.pattern": "acme",
    "transforms.sample.type": "Filter",
    "transforms.sample.predicate": "isDrawn",
    "transforms.sample.negate": true,
    "predicates.isDrawn.type": "KeySample",
    "predicates.isDrawn.percent": 50
  }, QUICKLY_CLEANED)
  const drawn = await site.listLiveKeys()
  const kept = drawn.filter((key) => toImages(nameCustomers(20, 40)).includes(key))
  assert.isTrue(kept.length > 0 && kept.length < drawn.length)
  const erased = nameCustomers(0, 20)
  await site.put(erased, null)
  await until(async () => {
    // Only a new record rolls the segment.
    await site.put(["filler"], "other")
    return (await readTopics(source, [site.topic])).every(({ key }) => !erased.includes(String(key)))
  }, { everyMs: 500, timeoutMs: 120_000, what: () => "the log cleaner" })

  await site.run(`keys ${findOptions(await site.run(RUN, 1), "keys")}`)
  assert.deepStrictEqual(await site.listLiveKeys(), kept)
  await site.run(RUN)
  await site.run("verify --absent email --from 0")
  assert.isFalse((await readTopics(source, [site.topic])).some(({ value }) => value === null))
})
