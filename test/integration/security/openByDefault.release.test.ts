/** Both clusters have allow.everyone.if.no.acl.found=true, and the mirror is no super user. */
import { assert, expect, it, onTestFinished } from "vitest"
import type { PromoteReport } from "../../../src/commands/promote/report.ts"
import { createTopics } from "../../kit/admin.ts"
import { runCli } from "../../kit/cli.ts"
import { parseAcl } from "../../kit/embedded/acls.ts"
import { configureUser } from "../../kit/scram.ts"
import { asSuperUser, consume, onceover, produce, setAcls, startSecuredPair, writeFirstFile } from "./securedPair.ts"

const USERS = ["admin", "mirror", "billing", "outsider"]
/** The copy of "cards" was created in advance. */
const PROTECTED = ["salaries", "cards"]
const ACLS = ["mirror", "billing"].flatMap((user) =>
  ["topic salaries", "topic cards", "group billing"].map((resource) => parseAcl(`ALLOW ${user} ALL ${resource}`))
)
const DENIED = /Topic authorization failed/i

it(
  "a new or unused copy is protected, and the printed commands do not lock the mirror out",
  async () => {
    const pair = await startSecuredPair({ isOpenByDefault: true })
    onTestFinished(pair.stop)
    const { east, runTools, west } = pair
    await runTools([east, west].flatMap((cluster) => USERS.map((user) => configureUser(cluster, user))))
    const topics = [...PROTECTED, "news"]
    await createTopics(east, topics.map((topic) => ({ topic })))
    await asSuperUser(east, (admin) => setAcls(admin, "CreateAcls", ACLS))
    const file = await writeFirstFile(pair)
    await createTopics(west, [{ topic: "cards" }])
    const mirror = async (value: string) => {
      await Promise.all(topics.map((topic) => produce(east, "billing", topic, value)))
      await onceover(0, "run", file, "--until-caught-up")
    }

    await mirror("first")
    for (const topic of PROTECTED) {
      await expect(consume(west, "outsider", "outsider", topic)).rejects.toThrow(DENIED)
      await expect(produce(west, "outsider", topic, "forged")).rejects.toThrow(DENIED)
    }
    assert.deepStrictEqual(await consume(west, "outsider", "outsider", "news"), ["first"])

    const { flows } = JSON.parse(await onceover(1, "promote", file, "--dry-run", "--json")) as PromoteReport
    const findings = flows[0]!.findingDetails.filter(({ code }) => /^access-|^copy-/.test(code))
    assert.deepStrictEqual(findings.map(({ code }) => code), ["access-lost"])
    await runTools(findings.flatMap(({ remedies }) => remedies.map(({ command }) => command!)))
    for (const topic of PROTECTED) await consume(east, "billing", "billing", topic)
    await mirror("second")
    // The open topic has no writers that a block could name.
    await onceover(0, "promote", file, "--allow", "writes-not-blocked")
    for (const topic of PROTECTED) {
      assert.deepStrictEqual(await consume(west, "billing", "billing", topic), ["second"])
      await expect(consume(west, "outsider", "outsider", topic)).rejects.toThrow(DENIED)
    }
  }
)

it("a mirror that may not list the ACLs sees that topics are open although groups are not", async () => {
  const pair = await startSecuredPair({ isOpenByDefault: true })
  onTestFinished(pair.stop)
  const { east, runTools, west } = pair
  await runTools([east, west].flatMap((cluster) => USERS.map((user) => configureUser(cluster, user))))
  await createTopics(east, [{ topic: "salaries" }])
  await asSuperUser(east, (admin) => setAcls(admin, "CreateAcls", ACLS))
  const file = await writeFirstFile(pair)
  const grant = (...acls: ReadonlyArray<string>) =>
    asSuperUser(west, (admin) => setAcls(admin, "CreateAcls", acls.map((acl) => parseAcl(`ALLOW ${acl}`))))
  const isRefused = async () => {
    const { out } = await runCli(["check", file], { timeoutMs: 120_000 })
    return /topic\s+salaries\s+would\s+not\s+be\s+created/.test(out)
  }

  await grant("mirror READ group *", "admin ALL cluster kafka-cluster")
  assert.isTrue(await isRefused())
  await grant(
    ...["CREATE", "READ", "WRITE", "ALTER", "ALTER_CONFIGS"].map((operation) => `mirror ${operation} topic *`)
  )
  assert.isFalse(await isRefused())
})
