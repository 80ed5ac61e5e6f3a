/**
 * An operator makes one mistake with the file that `init` writes, and the applications on the target notice nothing. Each test
 * has a team of its own: a principal, a group and topics that start with the team's name.
 */
import { appendFileSync, existsSync, readFileSync, writeFileSync } from "node:fs"
import { join } from "node:path"
import { afterAll, assert, beforeAll, describe, expect, it } from "vitest"
import { parse } from "yaml"
import { describeAcl, toLiteral, TOPIC_RESOURCE } from "../../../src/sync/acls/acl.ts"
import { fetchAcls } from "../../../src/sync/acls/aclRequests.ts"
import { AclIndex } from "../../../src/sync/acls/authorizer.ts"
import { alterTopic, createTopic, createTopics, deleteTopics, endOffsets, topicConfigs } from "../../kit/admin.ts"
import { runCli, startCli } from "../../kit/cli.ts"
import { parseAcl } from "../../kit/embedded/acls.ts"
import { committedOffsets } from "../../kit/groups.ts"
import type { KafkaCluster } from "../../kit/kafka.ts"
import { load } from "../../kit/loader.ts"
import { versions } from "../../kit/paths.ts"
import { configureUser, login } from "../../kit/scram.ts"
import { until } from "../../kit/until.ts"
import { asSuperUser, consume, onceover, setAcls, startSecuredPair } from "./securedPair.ts"

const TEAMS = ["inverted", "namesake", "retired", "forgotten", "resumed", "cleaned", "looped", "tenant", "revoked"]
const OF_MIRROR = [
  ...["topic", "group", "transactional-id"].map((type) => `ALLOW mirror ALL ${type} *`),
  ...["ALTER", "DESCRIBE_CONFIGS"].map((operation) => `ALLOW mirror ${operation} cluster kafka-cluster`)
]
const KEPT_FOREVER = { "retention.ms": "-1" }
const TIMEOUT_MS = 120_000

let pair: Awaited<ReturnType<typeof startSecuredPair>>
let east: KafkaCluster
let west: KafkaCluster

const changeAcls = (cluster: KafkaCluster, api: "CreateAcls" | "DeleteAcls", acls: ReadonlyArray<string>) =>
  asSuperUser(cluster, (admin) => setAcls(admin, api, acls.map(parseAcl)))

beforeAll(async () => {
  pair = await startSecuredPair({ eastVersion: versions.kafka })
  east = pair.east
  west = pair.west
  await pair.runTools(
    [east, west].flatMap((cluster) => ["mirror", ...TEAMS].map((user) => configureUser(cluster, user)))
  )
  await Promise.all([east, west].map((cluster) => changeAcls(cluster, "CreateAcls", OF_MIRROR)))
})
afterAll(() => pair?.stop())

/** A team's application on one topic. The team's name is also its principal and its group. */
const makeApplication = (team: string, topic = `${team}-orders`) => {
  const acls = [
    `ALLOW ${team} READ topic ${topic}`,
    `ALLOW ${team} WRITE topic ${topic}`,
    `ALLOW ${team} READ group ${team}`
  ]
  const write = async (cluster: KafkaCluster, ...values: ReadonlyArray<string>): Promise<void> => {
    const records = values.map((value) => ({ topic, partition: 0, key: value, value }))
    await load(cluster, records, { properties: login(cluster, team) })
  }
  const read = (cluster: KafkaCluster) => consume(cluster, team, team, topic)
  const deploy = async (cluster: KafkaCluster, configs: Readonly<Record<string, string>> = {}): Promise<void> => {
    await createTopic(cluster, topic, { configs })
    await changeAcls(cluster, "CreateAcls", acls)
  }
  return { team, topic, acls, deploy, read, write }
}

type Application = ReturnType<typeof makeApplication>

/** All that the application could notice on the target. */
const observe = async ({ team, topic }: Application) => {
  const acls = new AclIndex((await asSuperUser(west, fetchAcls))!).listCovering(toLiteral(TOPIC_RESOURCE, topic))
  return {
    acls: acls.map(describeAcl).toSorted(),
    configs: await topicConfigs(west, topic),
    endOffsets: await endOffsets(west, topic),
    committed: await committedOffsets(west, team, [{ topic, partition: 0 }])
  }
}

/** The application on the target still has `unread` to read after the mistake, and goes on working. */
const assertUnharmed = async (
  application: Application,
  unread: ReadonlyArray<string>,
  mistake: () => Promise<unknown>
) => {
  const before = await observe(application)
  await mistake()
  assert.deepStrictEqual(await observe(application), before)
  await application.write(west, "later")
  assert.deepStrictEqual(await application.read(west), [...unread, "later"])
}

/** For a command that may be refused. It must end by itself. */
const attempt = async (...args: ReadonlyArray<string>) => {
  const { code, err, out } = await runCli(args, { timeoutMs: TIMEOUT_MS })
  assert.isNotNull(code, out + err)
  return { code, printed: out + err }
}

const init = async (name: string, topics: ReadonlyArray<string>, source: "east" | "west" = "east") => {
  const file = join(pair.folder, `${name}.yaml`)
  const sides = Object.entries({ source, target: source === "east" ? "west" : "east" } as const)
  const options = sides.flatMap(([side, alias]) => [
    `--${side}=${pair[alias].listeners["SASL"]}`,
    `--${side}-alias=${alias}`,
    `--${side}-config=${join(pair.folder, "mirror.properties")}`
  ])
  const result = await attempt(
    "init",
    "--for=migration",
    `--out=${file}`,
    ...options,
    ...topics.map((topic) => `--topic=${topic}`)
  )
  assert.isTrue(existsSync(file), result.printed)
  appendFileSync(file, "http: { listen: false }\n")
  const flow: string = parse(readFileSync(file, "utf8")).flows[0].name
  return { file, flow, printed: result.printed }
}

const catchUp = (file: string) => onceover(0, "run", file, "--until-caught-up")
const restart = (file: string) => attempt("run", file, "--until-caught-up")

/** The application has read "a" on east, but not "b". Both are mirrored. */
const startMirroring = async (application: Application, ...otherTopics: ReadonlyArray<string>) => {
  await application.deploy(east)
  await application.write(east, "a")
  await application.read(east)
  await application.write(east, "b")
  const mirror = await init(application.team, [application.topic, ...otherTopics])
  await catchUp(mirror.file)
  return mirror
}

/** The application starts on west, where its owner lengthens the retention. */
const moveIn = async (application: Application): Promise<void> => {
  await alterTopic(west, application.topic, KEPT_FOREVER)
  await application.write(west, "new")
}

// Any flow would copy an ACL of User:*, so no other may run meanwhile.
it("a revoked group ACL ends on the target, unless that group is in use there", async () => {
  const mirrored = makeApplication("revoked")
  const local = makeApplication("revoked", "revoked-local")
  const shared = ["ALLOW * READ group everyone", "ALLOW revoked READ group unused"]
  await changeAcls(east, "CreateAcls", shared)
  const { file } = await startMirroring(mirrored)
  await createTopic(west, local.topic)
  await changeAcls(west, "CreateAcls", local.acls.slice(0, 2))
  await local.write(west, "read")
  await local.read(west)
  const readAs = (group: string) => consume(west, "revoked", group, mirrored.topic)
  for (const group of ["everyone", "unused"]) assert.deepStrictEqual(await readAs(group), ["a", "b"])
  await mirrored.write(east, "c")

  await changeAcls(east, "DeleteAcls", [...shared, "ALLOW revoked READ group revoked"])
  await assertUnharmed(local, [], () => catchUp(file))
  for (const group of ["everyone", "unused"]) await expect(readAs(group)).rejects.toThrow(/Group authorization failed/i)
})

describe.concurrent("an application on the target is unharmed", () => {
  it("by a file whose clusters are swapped, and init and check say that they may be", async () => {
    const application = makeApplication("inverted")
    await Promise.all([application.deploy(west, KEPT_FOREVER), application.deploy(east)])
    await application.write(west, "live")
    await assertUnharmed(application, ["live"], async () => {
      const { file, printed } = await init(application.team, [application.topic])
      assert.match(printed, /may be swapped/)
      assert.match(await onceover(1, "check", file), /may be swapped/)
      assert.strictEqual((await restart(file)).code, 1)
    })
  })

  it("by a new source topic with its topic's name, and the other topics are mirrored", async () => {
    const [mirrored, live] = [makeApplication("namesake"), makeApplication("namesake", "namesake-live")]
    await live.deploy(west, { "cleanup.policy": "compact" })
    await live.write(west, "read")
    await live.read(west)
    await live.write(west, "unread")
    const { file } = await startMirroring(mirrored)
    writeFileSync(file, readFileSync(file, "utf8").replace(`"${mirrored.topic}"`, `"namesake-.*"`))
    await assertUnharmed(live, ["unread"], async () => {
      await live.deploy(east)
      await live.write(east, "x", "y", "z")
      await live.read(east)
      await mirrored.write(east, "c")
      assert.include((await restart(file)).printed, live.topic)
    })
    assert.deepStrictEqual(await mirrored.read(west), ["b", "c"])
  })

  it("by a restart after retire", async () => {
    const application = makeApplication("retired")
    const { file } = await startMirroring(application)
    await onceover(0, "promote", file)
    await moveIn(application)
    await assertUnharmed(application, ["b", "new"], async () => {
      await onceover(0, "retire", file, "--yes")
      assert.strictEqual((await restart(file)).code, 1)
    })
  })

  it("by a restart after a failover and the deletion of the control topic", async () => {
    const application = makeApplication("forgotten")
    const { file, flow } = await startMirroring(application)
    await application.write(east, "stranded")
    await onceover(0, "promote", file, "--force")
    await moveIn(application)
    await application.read(east)
    await assertUnharmed(application, ["b", "new"], async () => {
      await deleteTopics(west, [`__onceover_control_${flow}`])
      assert.strictEqual((await restart(file)).code, 1)
    })
  })

  it("by pause and resume after its move", async () => {
    const application = makeApplication("resumed")
    const { file } = await startMirroring(application)
    await onceover(0, "promote", file)
    await moveIn(application)
    await assertUnharmed(application, ["b", "new"], async () => {
      for (const command of ["pause", "resume"]) await attempt(command, file)
      await restart(file)
    })
  })

  it("by the deletion of its old topic and ACLs after its move", async () => {
    const application = makeApplication("cleaned")
    await createTopic(east, "cleaned-other")
    const { file } = await startMirroring(application, "cleaned-other")
    await onceover(0, "promote", file, "--topic", application.topic)
    await moveIn(application)
    await assertUnharmed(application, ["b", "new"], async () => {
      await deleteTopics(east, [application.topic])
      await changeAcls(east, "DeleteAcls", application.acls)
      await restart(file)
    })
  })
})

describe.concurrent("a flow", () => {
  it("refuses to close a loop with one that mirrors a topic that is still empty", async ({ onTestFinished }) => {
    const application = makeApplication("looped")
    await application.deploy(east)
    const forward = await init("forward", [application.topic])
    const service = startCli(["run", forward.file], { timeoutMs: 2 * TIMEOUT_MS })
    onTestFinished(() => service.signal("SIGKILL"))
    await service.saw("copied: ALLOW")
    const opposite = await init("opposite", [application.topic], "west")
    assert.strictEqual((await restart(opposite.file)).code, 1)
    await application.write(east, "once")
    await until(async () => (await endOffsets(west, application.topic))[0]! > 1, { what: "the copy to commit" })
    assert.deepStrictEqual(await Promise.all([east, west].map(application.read)), [["once"], ["once"]])
  })

  it("keeps its state in internal topics that another team has created with the cluster's defaults", async () => {
    const application = makeApplication("tenant")
    await application.deploy(east)
    await application.write(east, "a")
    const { file, flow } = await init(application.team, [application.topic])
    const internal = ["control", "ledger", "offsets", "history"].map((kind) => `__onceover_${kind}_${flow}`)
    await changeAcls(west, "CreateAcls", internal.map((topic) => `DENY mirror CREATE topic ${topic}`))
    assert.match(await onceover(1, "check", file, "--all"), /cleanup\.policy=compact/)
    await createTopics(west, internal.map((topic) => ({ topic })))
    await catchUp(file)
    for (const topic of internal.slice(0, 3)) {
      const configs = await topicConfigs(west, topic)
      assert.isTrue(configs.get("cleanup.policy") === "compact" || configs.get("retention.ms") === "-1", topic)
    }
    assert.deepStrictEqual(await application.read(west), ["a"])
  })
})
