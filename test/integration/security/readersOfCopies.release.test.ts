/** East runs the pinned Kafka, and west runs Kafka 3.9. Both have allow.everyone.if.no.acl.found=true. */
import { writeFileSync } from "node:fs"
import { join } from "node:path"
import { afterAll, assert, beforeAll, expect, it } from "vitest"
import { createTopics } from "../../kit/admin.ts"
import type { Plain } from "../../kit/configFile.ts"
import { parseAcl } from "../../kit/embedded/acls.ts"
import type { KafkaCluster } from "../../kit/kafka.ts"
import { untilApplied } from "../../kit/metadataLog.ts"
import { versions } from "../../kit/paths.ts"
import { configureUser, login } from "../../kit/scram.ts"
import { asSuperUser, consume, onceover, produce, setAcls, startSecuredPair } from "./securedPair.ts"

const DENIED = /Topic authorization failed/i
let pair: Awaited<ReturnType<typeof startSecuredPair>>

beforeAll(async () => {
  pair = await startSecuredPair({ eastVersion: versions.kafka, westVersion: versions.kafkaOld, isOpenByDefault: true })
  const users = ["admin", "payroll", "marketing", "outsider"]
  await pair.runTools([pair.east, pair.west].flatMap((cluster) => users.map((user) => configureUser(cluster, user))))
})
afterAll(() => pair.stop())

/** Each flow is named after its login, and has a cluster alias for it. */
const mirror = async (flows: Readonly<Record<string, Plain>>): Promise<void> => {
  const { east, folder, west } = pair
  const file = join(folder, "onceover.yaml")
  const clusters = Object.keys(flows).flatMap((
    user
  ) => [[`east-${user}`, login(east, user)], [`west-${user}`, login(west, user)]])
  const toFlow = ([user, flow]: readonly [string, Plain]) => ({
    name: user,
    source: `east-${user}`,
    target: `west-${user}`,
    "replication.policy": "identity",
    "group.protocol": "consumer",
    "sync.acls": "all",
    ...flow
  })
  const config = {
    clusters: Object.fromEntries(clusters),
    http: { listen: false },
    flows: Object.entries(flows).map(toFlow)
  }
  writeFileSync(file, JSON.stringify(config))
  await onceover(0, "run", file, "--until-caught-up")
  await untilApplied(west)
}

const changeAcls = (cluster: KafkaCluster, api: "CreateAcls" | "DeleteAcls", ...acls: ReadonlyArray<string>) =>
  asSuperUser(cluster, (admin) => setAcls(admin, api, acls.map(parseAcl)))

const fill = async (...topics: ReadonlyArray<string>): Promise<void> => {
  await createTopics(pair.east, topics.map((topic) => ({ topic })))
  for (const topic of topics) await produce(pair.east, "admin", topic, topic)
}

it("two flows with their own logins cannot read each other's copies, and a copy opens with its source", async () => {
  const { east, west } = pair
  await fill("salaries", "clicks")
  await createTopics(west, [{ topic: "salaries" }])
  await changeAcls(east, "CreateAcls", "ALLOW payroll ALL topic sal*", "ALLOW marketing ALL topic clicks")
  const flows = { payroll: { topics: ["salaries"] }, marketing: { topics: ["clicks"] } }
  await mirror(flows)

  assert.deepStrictEqual(await consume(west, "payroll", "p", "salaries"), ["salaries"])
  assert.deepStrictEqual(await consume(west, "marketing", "m", "clicks"), ["clicks"])
  for (const topic of ["salaries", "__onceover_ledger_payroll", "__onceover_offsets_payroll"]) {
    await expect(consume(west, "marketing", "m", topic)).rejects.toThrow(DENIED)
  }
  await expect(produce(west, "marketing", "__onceover_control_payroll", "forged")).rejects.toThrow(DENIED)
  await expect(consume(west, "payroll", "p", "clicks")).rejects.toThrow(DENIED)

  await changeAcls(east, "DeleteAcls", "ALLOW marketing ALL topic clicks")
  await mirror(flows)
  assert.deepStrictEqual(await consume(west, "outsider", "o", "clicks"), ["clicks"])
  await expect(consume(west, "outsider", "o", "salaries")).rejects.toThrow(DENIED)
})

it("a DENY for an address range and an operation that Kafka 3.9 lacks neither leak a copy nor stop the ACL sync", async () => {
  const { east, west } = pair
  await fill("cards")
  await changeAcls(
    east,
    "CreateAcls",
    "ALLOW outsider READ topic cards",
    "DENY outsider READ topic cards 127.0.0.0/8",
    "ALLOW payroll READ topic cards",
    "ALLOW payroll TWO_PHASE_COMMIT transactional-id pay"
  )
  await expect(consume(east, "outsider", "o", "cards")).rejects.toThrow(DENIED)
  // The flow gives no open transactional id its first ACL.
  await changeAcls(west, "CreateAcls", "ALLOW admin ALL transactional-id pay")
  await mirror({ admin: { topics: ["cards"] } })
  await expect(consume(west, "outsider", "o", "cards")).rejects.toThrow(DENIED)
  assert.deepStrictEqual(await consume(west, "payroll", "p", "cards"), ["cards"])
})
