/** A principal that lacks an ACL: the message names the error and the resource; where one topic is concerned, the others go on. */
import { afterAll, assert, beforeAll, describe, it } from "vitest"
import type { GrantsReport } from "../../../src/commands/check/printAcls.ts"
import { allow, authorizer, deny, type Permission, undeny } from "../../kit/acls.ts"
import { createTopics, listTopics } from "../../kit/admin.ts"
import { readTopics } from "../../kit/auditor.ts"
import { assertBothSay, endOfCheck } from "../../kit/failures.ts"
import { type KafkaCluster, startCluster } from "../../kit/kafka.ts"
import { load, makeRecords } from "../../kit/loader.ts"
import {
  type Config,
  type FlowState,
  type Onceover,
  parseReport,
  runOnceover,
  startOnceover
} from "../../kit/onceover.ts"
import { unique } from "../../kit/names.ts"
import { until } from "../../kit/until.ts"
import { untilBlocked } from "../../kit/mirrorRun.ts"

const PLAIN = "org.apache.kafka.common.security.plain.PlainLoginModule"
const users = ["mirror", "nogroup", "noread", "nowrite", "nocreate", "notxn", "newcomer"] as const
type User = (typeof users)[number]
const password = (user: User): string => `${user}-secret`

/** Source and target are one cluster here: what matters is who may do what. */
let kafka: KafkaCluster

beforeAll(async () => {
  kafka = await startCluster({
    name: "rights",
    listeners: [{ name: "SASL", protocol: "SASL_PLAINTEXT" }],
    properties: {
      ...authorizer,
      "listener.name.sasl.sasl.enabled.mechanisms": "PLAIN",
      "listener.name.sasl.plain.sasl.jaas.config": `${PLAIN} required ${
        users.map((user) => `user_${user}="${password(user)}"`).join(" ")
      };`
    }
  })
  const everything: ReadonlyArray<Permission> = [
    ["ALL", "TOPIC", "*"],
    ["ALL", "GROUP", "*"],
    ["ALL", "TRANSACTIONAL_ID", "*"],
    ["CREATE", "CLUSTER", "kafka-cluster"],
    ["DESCRIBE", "CLUSTER", "kafka-cluster"],
    ["IDEMPOTENT_WRITE", "CLUSTER", "kafka-cluster"],
    ["DESCRIBE_CONFIGS", "CLUSTER", "kafka-cluster"]
  ]
  for (const user of users) if (user !== "newcomer") await allow(kafka, user, everything)
})
afterAll(() => kafka?.stop())

const login = (user: User, secret = password(user)): Config => ({
  "bootstrap.servers": kafka.listeners["SASL"] as string,
  "security.protocol": "SASL_PLAINTEXT",
  "sasl.mechanism": "PLAIN",
  "sasl.username": user,
  "sasl.password": secret,
  "default.api.timeout.ms": 10_000
})

const config = (east: Config, west: Config, flow: Config): Config => ({
  clusters: { east, west },
  flows: [{
    source: "east",
    target: "west",
    "refresh.topics.interval.seconds": 1,
    "delivery.guarantee": "at-least-once",
    "group.id": unique("g"),
    ...flow
  }]
})

/** Two topics with ten records each. */
const twoTopics = async (): Promise<readonly [string, string]> => {
  const [one, two] = [unique("one"), unique("two")]
  await createTopics(kafka, [{ topic: one }, { topic: two }])
  await load(kafka, [...makeRecords({ topic: one, count: 10 }), ...makeRecords({ topic: two, count: 10 })])
  return [one, two]
}

const flowOf = async (mirror: Onceover): Promise<FlowState | undefined> => (await mirror.status())?.flows[0]
const arrived = async (topic: string): Promise<number> =>
  (await listTopics(kafka)).has(topic) ? (await readTopics(kafka, [topic])).length : 0

const waitFor = (what: string, mirror: Onceover, condition: () => Promise<boolean>): Promise<unknown> =>
  until(condition, { timeoutMs: 60_000, what: () => `${what}; the log ends with\n${mirror.output().slice(-3_000)}` })

/** The flow would run, without one topic: a warning, exit code 0, and nothing is created. */
const checkWarns = async (settings: Config, words: RegExp): Promise<void> => {
  const before = await listTopics(kafka)
  const { code, output } = await endOfCheck(settings)
  assert.strictEqual(code, 0, output)
  assert.match(output, words)
  assert.deepStrictEqual(await listTopics(kafka), before)
}

describe("a principal that may not", () => {
  it("log in: check and run report the failed authentication without the password", async () => {
    for (const end of ["east", "west"] as const) {
      const wrong = login("mirror", "a-wrong-secret")
      const clusters = { east: login("mirror"), west: login("mirror"), [end]: wrong }
      const settings = config(clusters.east, clusters.west, { topics: ["x"] })
      await assertBothSay(
        settings,
        new RegExp(`"${end}" cannot be used: .*SASL PLAIN authentication (?!.*a-wrong-secret)`)
      )
    }
  })

  for (const mode of ["share", "consumer"] as const) {
    it(`read with the group (${mode}): the program ends with the group's name`, async () => {
      const [one] = await twoTopics()
      const groupId = unique("closed")
      await deny(kafka, "nogroup", [["READ", "GROUP", groupId]])
      const settings = config(login("nogroup"), login("mirror"), {
        topics: [one],
        "group.protocol": mode,
        "group.id": groupId,
        "tasks.max": 1
      })
      await assertBothSay(settings, new RegExp(`group ${groupId}: User:nogroup may not READ the group`))
    })

    it(`read one topic (${mode}): it is blocked with the reason, the other goes on, and it follows when the right is there`, async () => {
      const [closed, open] = await twoTopics()
      await deny(kafka, "noread", [["READ", "TOPIC", closed]])
      const settings = config(login("noread"), login("mirror"), { topics: [closed, open], "group.protocol": mode })
      await checkWarns(
        settings,
        new RegExp(`topic ${closed} could not be read: User:noread has no READ ACL on "east"`)
      )
      const mirror = await startOnceover({ config: settings })
      try {
        await waitFor("the open topic", mirror, async () => await arrived(`east.${open}`) === 10)
        await waitFor(
          "the closed topic to be blocked",
          mirror,
          async () => (await flowOf(mirror))?.partitions.find(({ topic }) => topic === closed)?.state === "blocked"
        )
        const flow = await flowOf(mirror)
        assert.strictEqual(flow?.state, "blocked")
        assert.match(
          flow?.reason ?? "",
          new RegExp(
            `${closed}-0: cannot be read from the source: .*TOPIC_AUTHORIZATION_FAILED.*User:noread lacks READ on the topic on "east"`
          )
        )
        assert.strictEqual(flow?.partitions.find(({ topic }) => topic === open)?.state, "running")
        await undeny(kafka, "noread", [["READ", "TOPIC", closed]])
        await waitFor("the topic that was closed", mirror, async () => await arrived(`east.${closed}`) === 10)
        await waitFor("the flow to run again", mirror, async () => (await flowOf(mirror))?.state === "running")
      } finally {
        await mirror.dispose()
      }
    })
  }

  it("write one target topic: the flow blocks only that topic, reports why, and resumes once the ACL is granted", async () => {
    const [closed, open] = await twoTopics()
    await deny(kafka, "nowrite", [["WRITE", "TOPIC", `east.${closed}`]])
    await createTopics(kafka, [{ topic: `east.${closed}` }])
    const settings = config(login("mirror"), login("nowrite"), { topics: [closed, open] })
    await checkWarns(
      settings,
      new RegExp(`topic east\\.${closed} could not be written: User:nowrite has no WRITE ACL on "west"`)
    )
    const mirror = await startOnceover({ config: settings })
    try {
      await waitFor("the open topic", mirror, async () => await arrived(`east.${open}`) === 10)
      await untilBlocked(mirror, closed, 0, {
        reason: new RegExp(
          `east\\.${closed}-0 accepts no records: TOPIC_AUTHORIZATION_FAILED.*User:nowrite lacks WRITE on the topic on "west"`
        )
      })
      await undeny(kafka, "nowrite", [["WRITE", "TOPIC", `east.${closed}`]])
      await waitFor("the topic that was closed", mirror, async () => await arrived(`east.${closed}`) === 10)
    } finally {
      await mirror.dispose()
    }
  })

  it("create one target topic: the flow omits only that topic, reports why, and mirrors it once the ACL is granted", async () => {
    const [closed, open] = await twoTopics()
    await createTopics(kafka, [{ topic: `east.${open}` }])
    await deny(kafka, "nocreate", [["CREATE", "CLUSTER", "kafka-cluster"], ["CREATE", "TOPIC", `east.${closed}`]])
    const settings = config(login("mirror"), login("nocreate"), { topics: [closed, open] })
    await checkWarns(
      settings,
      new RegExp(`topic east\\.${closed} could not be created on "west": .*AUTHORIZATION_FAILED`)
    )
    const mirror = await startOnceover({ config: settings })
    try {
      await waitFor("the open topic", mirror, async () => await arrived(`east.${open}`) === 10)
      const flow = await flowOf(mirror)
      assert.strictEqual(flow?.state, "blocked")
      assert.match(
        flow?.reason ?? "",
        new RegExp(`1 topic cannot be mirrored: ${closed}: .*AUTHORIZATION_FAILED.*User:nocreate lacks CREATE`)
      )
      await undeny(kafka, "nocreate", [["CREATE", "CLUSTER", "kafka-cluster"], ["CREATE", "TOPIC", `east.${closed}`]])
      await waitFor("the topic that could not be made", mirror, async () => await arrived(`east.${closed}`) === 10)
    } finally {
      await mirror.dispose()
    }
  })

  it("write transactions: check fails and names the missing ACL on the transactional id", async () => {
    const [one] = await twoTopics()
    await deny(kafka, "notxn", [["WRITE", "TRANSACTIONAL_ID", "*"]])
    const flow = { name: one, topics: [one], "delivery.guarantee": "exactly-once" }
    const { code, output, said } = await endOfCheck(config(login("mirror"), login("notxn"), flow))
    assert.strictEqual(code, 1, output)
    assert.match(
      said.join(),
      /User:notxn lacks WRITE on TRANSACTIONAL_ID onceover\.\* of "west": no records are written/
    )
  })

  it("do anything: check points to the printed ACLs, with which the flow runs and retires", async () => {
    const [one] = await twoTopics()
    const flow = { name: one, topics: [one], groups: ["app"], "delivery.guarantee": "exactly-once" }
    const settings = config(login("newcomer"), login("newcomer"), flow)
    const succeed = async (...args: ReadonlyArray<string>) => {
      const { code, output } = await runOnceover({ config: settings, args })
      assert.strictEqual(code, 0, output)
      assert.notMatch(output, /AUTHORIZATION_FAILED|lacks|may not/)
      return output
    }
    assert.match(
      (await endOfCheck(settings)).output,
      /User:newcomer lacks DESCRIBE on the group on "east".*--print-acls/s
    )
    const { grants } = parseReport(await succeed("check", "--print-acls", "--json")) as GrantsReport
    const permissions = grants.flatMap(({ names, operations, patternType, resource }) =>
      names.map((name) => patternType === "PREFIXED" ? `${name}*` : name)
        .flatMap((name) => operations.map((operation): Permission => [operation as Permission[0], resource, name]))
    )
    await allow(kafka, "newcomer", permissions)
    assert.include(await succeed("check"), "effective: exactly-once")
    await succeed("run", "--until-caught-up")
    assert.strictEqual(await arrived(`east.${one}`), 10)
    await succeed("retire", "--flow", one, "--yes")
  })
})
