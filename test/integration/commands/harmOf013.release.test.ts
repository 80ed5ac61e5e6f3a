/** The changelog's checks for the harm of 0.13.0. In each test the real 0.13.0 does one harm, with a file of its own. */
import { createHmac } from "node:crypto"
import { afterAll, assert, beforeAll, expect, it } from "vitest"
import { allow } from "../../kit/acls.ts"
import { createTopic, createTopics } from "../../kit/admin.ts"
import type { KafkaCluster } from "../../kit/kafka.ts"
import { load } from "../../kit/loader.ts"
import type { Config } from "../../kit/onceover.ts"
import { configureUser, login } from "../../kit/scram.ts"
import { until } from "../../kit/until.ts"
import { produce } from "../security/securedPair.ts"
import { follow, type Installation } from "./changelog.ts"
import {
  type EarlierPair,
  makeInstallation,
  makePairConfig,
  makeTopicFlow,
  readTable,
  readValues,
  startEarlierPair,
  untilValues,
  WAIT
} from "./harmedSite.ts"

const [SECRET, NEXT_SECRET] = ["the first secret of the site", "the second secret of the site"]
const [ALICE, BOB, CAROL] = ["customer-alice", "customer-bob", "customer-carol"]
const EVERYONE = [ALICE, BOB, CAROL]
const EMAIL = "someone@example.com"
const MASKED = `{"country":"NZ"}`
const DENIED = /authorization failed/i

const COMPACTED = { "cleanup.policy": "compact" }
const SHORT_LIVED_TOMBSTONES = {
  ...COMPACTED,
  "delete.retention.ms": "100",
  "segment.ms": "100",
  "min.cleanable.dirty.ratio": "0"
}

let pair: EarlierPair

beforeAll(async () => {
  pair = await startEarlierPair("0.13.0")
  await pair.runTools(
    [pair.east, pair.west].flatMap((cluster) => ["admin", "connect"].map((user) => configureUser(cluster, user)))
  )
}, 600_000)
afterAll(() => pair.stop())

const hash = (id: string, secret = SECRET): string => createHmac("sha256", secret).update(id).digest("hex")

/** By default, the mask hashes the key and keeps the country. */
const makeMaskedConfig = (name: string, mask: Config = {}, settings: Config = {}): Config => {
  const parameters = Object.entries({ type: "Mask", keep: "country", key: "hash", "hash.secret": SECRET, ...mask })
  return makePairConfig(pair, name, {
    partitioning: "key",
    transforms: ["mask"],
    ...Object.fromEntries(parameters.map(([parameter, value]) => [`transforms.mask.${parameter}`, value])),
    ...settings
  })
}

const writeCustomers = (topic: string, ids: ReadonlyArray<string>) =>
  load(
    pair.east,
    ids.map((id) => ({ topic, partition: 0, key: id, value: JSON.stringify({ id, country: "NZ", email: EMAIL }) }))
  )

const createCustomers = async (topic: string, configs = COMPACTED): Promise<void> => {
  await createTopic(pair.east, topic, { configs })
  await writeCustomers(topic, EVERYONE)
}

const deleteCustomer = (topic: string, id: string) => load(pair.east, [{ topic, partition: 0, key: id, value: null }])

const readCopy = (topic: string) => readTable(pair.west, `east.${topic}`)

/** What a copy has once Bob's tombstone has reached it. */
const makeCopyWithoutBob = (secret = SECRET) => ({
  [hash(ALICE, secret)]: MASKED,
  [hash(BOB, secret)]: null,
  [hash(CAROL, secret)]: MASKED
})

const replaceCopies = (site: Installation, topics: ReadonlyArray<string>, path = "email"): Promise<void> => {
  const copies = topics.map((topic) => `east.${topic}`).join()
  const adapt = (line: string) =>
    site.adapt(line).replace("east.customers", copies).replace("--absent email", `--absent ${path}`)
  return follow("Replace a masked copy", { ...site, adapt }, async ({ runNext }) => {
    await runNext()
    await runNext()
    assert.include(await runNext(), `Absent: ${path}`)
  })
}

it.concurrent("finds the topic that no mask handled, and replaces its copy", async (context) => {
  const site = makeInstallation(pair, context)
  const maskTopics = (pattern: string) =>
    makeMaskedConfig(
      "shop",
      { predicate: "known" },
      {
        topics: ["shop-.*"],
        predicates: ["known"],
        "predicates.known.type": "TopicNameMatches",
        "predicates.known.pattern": pattern
      }
    )
  for (const topic of ["shop-buyers", "shop-sellers"]) await createCustomers(topic)
  await site.runEarlier(maskTopics("east[.]shop-buyers"))
  assert.include((await readCopy("shop-sellers"))[ALICE], EMAIL)

  await follow("A topic that no mask handled", site, async ({ runNext }) => {
    const report = await runNext(1)
    assert.match(report, /\[mask-hides-nothing\] shop-sellers/)

    const [, printedPattern] = /Set predicates\.known\.pattern: (\S+)/.exec(report)!
    site.edit(maskTopics(printedPattern!))
    assert.match(await runNext(1), /NOT proven absent: email/)
  })
  await replaceCopies(site, ["shop-sellers"])
  for (const topic of ["shop-buyers", "shop-sellers"]) {
    assert.deepStrictEqual(await readCopy(topic), Object.fromEntries(EVERYONE.map((id) => [hash(id), MASKED])))
  }
})

it.concurrent("finds the tombstone that no mask handled, and replaces its copy", async (context) => {
  const site = makeInstallation(pair, context)
  await createCustomers("members")
  await deleteCustomer("members", BOB)
  await site.runEarlier(
    makeMaskedConfig(
      "members",
      { predicate: "deleted", negate: true },
      { predicates: ["deleted"], "predicates.deleted.type": "RecordIsTombstone" }
    )
  )
  assert.include(await readCopy("members"), { [BOB]: null, [hash(BOB)]: MASKED })

  await follow("A tombstone that no mask handled", site, async ({ run, runNext, shell }) => {
    await run("bin/onceover check onceover.yaml --all", 2)
    assert.include(shell.transcript, "remove predicate and negate")

    site.edit(makeMaskedConfig("members"))
    assert.match(await runNext(1), /\b1 stale key/)
  })
  await replaceCopies(site, ["members"])
  assert.deepStrictEqual(await readCopy("members"), makeCopyWithoutBob())
})

it.concurrent("finds an id beside its hash, and gives every copy a new secret", async (context) => {
  const site = makeInstallation(pair, context)
  const topics = ["customers", "orders"]
  await createCustomers("customers")
  await createTopic(pair.east, "orders")
  await load(pair.east, [{ topic: "orders", partition: 0, key: ALICE, value: `{"total":5}` }])
  await site.runEarlier(makeMaskedConfig("customers", { keep: "id, total" }, { topics }))
  assert.propertyVal(await readCopy("customers"), hash(ALICE), `{"id":"${ALICE}"}`)
  assert.hasAllKeys(await readCopy("orders"), [hash(ALICE)])

  await follow("An id beside its hash", site, async ({ runNext }) => {
    assert.match(await runNext(1), /the key of customers-0 offset 0 is hashed, but is in the clear at id\b/)
  })
  site.edit(
    makeMaskedConfig("customers", { keep: "total", "hash.fields": "id", "hash.secret": NEXT_SECRET }, { topics })
  )
  await replaceCopies(site, topics)
  const hashes = EVERYONE.map((id) => hash(id, NEXT_SECRET))
  assert.deepStrictEqual(await readCopy("customers"), Object.fromEntries(hashes.map((id) => [id, `{"id":"${id}"}`])))
  assert.deepStrictEqual(await readCopy("orders"), { [hash(ALICE, NEXT_SECRET)]: `{"total":5}` })
})

it.concurrent("finds the keys that a new secret has split, and replaces their copy", async (context) => {
  const site = makeInstallation(pair, context)
  await createCustomers("accounts")
  await site.runEarlier(makeMaskedConfig("accounts"))
  await writeCustomers("accounts", [ALICE])
  await deleteCustomer("accounts", BOB)
  await site.runEarlier(makeMaskedConfig("accounts", { "hash.secret": NEXT_SECRET }))
  assert.include(await readCopy("accounts"), {
    [hash(ALICE)]: MASKED,
    [hash(ALICE, NEXT_SECRET)]: MASKED,
    [hash(BOB)]: MASKED
  })

  await follow("Keys that were split or merged", site, async ({ runNext }) => {
    assert.match(await runNext(1), new RegExp(`stale +key "${hash(BOB)}"`))
  })
  await replaceCopies(site, ["accounts"])
  assert.deepStrictEqual(await readCopy("accounts"), makeCopyWithoutBob(NEXT_SECRET))
})

it.concurrent("finds the keys that a mask has merged, and replaces their copy", async (context) => {
  const site = makeInstallation(pair, context)
  const toEnvelope = (payload: Record<string, string>) => {
    const fields = Object.keys(payload).map((field) => ({ type: "string", optional: false, field }))
    return JSON.stringify({ schema: { type: "struct", fields, optional: false }, payload })
  }
  const readIds = async () => Object.keys(await readCopy("rows")).map((key) => JSON.parse(key).payload.id)
  const mask = { key: "fields", keep: "schema.*, payload.country" }
  const value = toEnvelope({ country: "NZ", email: EMAIL })
  await createTopic(pair.east, "rows", { configs: COMPACTED })
  await load(pair.east, EVERYONE.map((id) => ({ topic: "rows", partition: 0, key: toEnvelope({ id }), value })))
  await site.runEarlier(makeMaskedConfig("rows", { ...mask, "hash.secret": undefined }))
  assert.lengthOf(await readIds(), 1)

  await follow("Keys that were split or merged", site, async ({ runNext }) => {
    assert.include(await runNext(1), "different keys could become equal")
  })
  site.edit(makeMaskedConfig("rows", { ...mask, "hash.fields": "payload.id" }))
  await replaceCopies(site, ["rows"], "payload.email")
  assert.sameMembers(await readIds(), EVERYONE.map((id) => hash(id)))
})

it.concurrent("finds a deleted customer in a copy, and deletes it there", async (context) => {
  const site = makeInstallation(pair, context)
  const config = makeMaskedConfig("staging", {}, { topics: ["subscribers"] })
  await createCustomers("subscribers", SHORT_LIVED_TOMBSTONES)
  await site.runEarlier(config)
  await deleteCustomer("subscribers", BOB)
  await until(async () => {
    // The cleaner leaves the active segment alone.
    await writeCustomers("subscribers", [CAROL])
    return !(BOB in await readTable(pair.east, "subscribers"))
  }, { ...WAIT, what: "the tombstone to expire" })
  await site.runEarlier(config)
  assert.propertyVal(await readCopy("subscribers"), hash(BOB), MASKED)

  await follow("Deleted customers in a copy", site, async ({ run, runNext }) => {
    await run("bin/onceover run onceover.yaml --until-caught-up", 1)
    assert.include(await runNext(1), hash(BOB))
    await runNext()
  })
  const remaining = Object.entries(await readCopy("subscribers")).filter(([, value]) => value !== null)
  assert.sameDeepMembers(remaining, [[hash(ALICE), MASKED], [hash(CAROL), MASKED]])
  assert.hasAllKeys(await readTable(pair.east, "subscribers"), [ALICE, CAROL])
})

it.concurrent("finds what an application without its write block has written, and blocks it", async (context) => {
  const { east, west } = pair
  const site = makeInstallation(pair, context)
  const topics = ["shipments", "stock"]
  const config = {
    // The mirror is a super user.
    clusters: { east: login(east, "admin"), west: login(west, "admin") },
    flows: [makeTopicFlow("shipments", {
      topics,
      "replication.policy": "identity",
      "group.protocol": "consumer",
      "sync.acls": "all",
      "standby.read.only": true
    })]
  }
  const write = (cluster: KafkaCluster, topic: string, value: string) => produce(cluster, "connect", topic, value)
  for (const cluster of [east, west]) {
    await allow(cluster, "connect", [["ALL", "TOPIC", "*"], ["ALL", "CLUSTER", "kafka-cluster"]])
  }
  await createTopics(east, topics.map((topic) => ({ topic })))
  for (const topic of topics) await write(east, topic, "first")
  await site.runEarlier(config)
  await site.runEarlier(config, ["promote", "--topic", "shipments"])
  await write(east, "shipments", "stranded")
  await write(west, "stock", "stray")

  await site.startService(config)
  await follow("An application without its write block", site, async ({ run, runNext }) => {
    const report = await runNext()
    assert.match(report, /\[records-on-standby\] .*stock-0/)
    assert.match(report, /\[records-past-cut\] .*shipments-0/)

    await runNext()
    assert.deepStrictEqual(await readValues(west, "shipments"), ["first", "stranded"])
    await expect(write(east, "shipments", "blocked")).rejects.toThrow(DENIED)
    await write(west, "shipments", "moved")
    await untilValues(east, "shipments", ["first", "stranded", "moved"])

    await write(east, "stock", "stray")
    await untilValues(west, "stock", ["first", "stray", "stray"])
    await runNext()
    await untilValues(west, "stock", ["first", "stray"])
    await expect(write(west, "stock", "blocked")).rejects.toThrow(DENIED)
    assert.notMatch(await run("bin/onceover check onceover.yaml --all"), /records-on-standby|records-past-cut/)
  })
})
