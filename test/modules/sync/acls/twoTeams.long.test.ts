/** Two teams move their topics between the same clusters, each with the file of its own `init --topic`. */
import { assert, describe } from "@effect/vitest"
import { Effect } from "effect"
import { loadConfig } from "../../../../src/config/load.ts"
import { runCommand } from "../../cli/runCommand.ts"
import { initFile } from "../../cli/initFile.ts"
import { makeAccessWorld, runAclCommand, syncOnce } from "./accessWorld.ts"
import { alterGroupOffsets } from "../../../../src/kafka/admin/groups.ts"
import type { Embedded } from "../../../kit/embedded/embedded.ts"
import { removeTopic } from "../../service/removeTopic.ts"
import { describeFinding } from "../../../../src/flow/findings/finding.ts"
import { itVirtual } from "../../../kit/virtualTime.ts"

const POLICY_VIOLATION = 44
const GROUP = "ALLOW mailer READ group mailer"
const OF_MAILER = ["ALLOW mailer READ topic invoices", GROUP, "ALLOW mailer WRITE transactional-id mailer-*"]
const OF_ANYONE = "ALLOW * READ group audit"
const OF_BILLING = ["ALLOW billing READ topic orders", "ALLOW billing READ group billing"]
/** With this ACL, the flow of orders copies the mailer's group ACL too. */
const SHARED = "ALLOW mailer READ topic orders"

const commit = Effect.fnUntraced(function*(embedded: Embedded, group: string, topic: string) {
  const position = { topic, partition: 0, offset: 0, metadata: "" }
  yield* alterGroupOffsets(yield* embedded.cluster("app"), group, "consumer", [position])
})

const makeTeams = Effect.fnUntraced(function*(...acls: ReadonlyArray<string>) {
  const { clusters, east, west } = yield* makeAccessWorld({}, ...OF_BILLING, ...OF_MAILER, ...acls)
  clusters.east.createTopic("invoices")
  const startTeam = Effect.fnUntraced(function*(...topics: ReadonlyArray<string>) {
    for (const topic of topics) clusters.append(topic, 0, "a")
    const file = yield* initFile(clusters, ...topics.flatMap((topic) => ["--topic", topic]))
    const config = yield* loadConfig(file, {})
    const run = (command: string, ...options: ReadonlyArray<string>) =>
      Effect.map(runCommand(command, file, ...options), ({ code, printed }) => assert.strictEqual(code, 0, printed))
    yield* run("run", "--until-caught-up")
    yield* syncOnce(config)
    return { run, name: config.flows[0]!.name, sync: syncOnce(config) }
  })
  return { clusters, east, west, startTeam }
})

describe("a team's flow", () => {
  itVirtual(
    "copies group and transactional-id ACLs only for the principals of its topics",
    () =>
      Effect.gen(function*() {
        const { startTeam, west } = yield* makeTeams()
        yield* startTeam("orders")
        assert.deepStrictEqual([...OF_BILLING, ...OF_MAILER].filter((acl) => west.has(acl)), OF_BILLING)
      })
  )

  itVirtual(
    "keeps the copies that another team uses after its promote, and after its retire those that are in use",
    () =>
      Effect.gen(function*() {
        const { clusters, east, startTeam, west } = yield* makeTeams(SHARED, OF_ANYONE)
        const [orders, invoices] = [yield* startTeam("orders"), yield* startTeam("invoices")]
        yield* invoices.run("promote")
        const all = [...OF_BILLING, SHARED, OF_ANYONE, ...OF_MAILER]
        for (const acl of all) east.remove(acl)
        assert.match((yield* orders.sync).notes.map(describeFinding).join(), /mailer.* is kept although/)
        assert.deepStrictEqual(all.filter((acl) => west.has(acl)), OF_MAILER)
        yield* commit(clusters.west, "mailer", "invoices")
        yield* invoices.run("retire", "--flow", invoices.name, "--yes")
        yield* orders.sync
        assert.deepStrictEqual(all.filter((acl) => west.has(acl)), OF_MAILER.slice(0, 2))
      })
  )

  itVirtual(
    "ends a revoked prefix on its own topics only, after the other team has retired its flow",
    () =>
      Effect.gen(function*() {
        const shared = ["ALLOW audit READ topic o*", OF_ANYONE]
        const { clusters, east, startTeam, west } = yield* makeTeams(...shared)
        const orders = yield* startTeam("orders")
        clusters.east.createTopic("offers")
        const offers = yield* startTeam("offers")
        yield* offers.run("promote")
        yield* commit(clusters.west, "audit", "offers")
        yield* offers.run("retire", "--flow", offers.name, "--yes")
        for (const acl of shared) east.remove(acl)
        const requests = ["audit READ topic orders", "audit READ topic offers", "audit READ group audit"]
        west.reject = ({ resourceName }) => resourceName === "offers" ? POLICY_VIOLATION : 0
        yield* orders.sync
        assert.isTrue(west.allows("audit READ topic offers"))
        west.reject = () => 0
        yield* orders.sync
        assert.deepStrictEqual(requests.map((request) => west.allows(request)), [false, true, true])
        const { notes } = yield* orders.sync
        assert.lengthOf(notes.map(describeFinding).filter((note) => note.includes("the clients of offers")), 2)
      })
  )

  itVirtual(
    "keeps a group only if it has offsets in a topic of the target, and says how to revoke it",
    () =>
      Effect.gen(function*() {
        const { clusters, east, startTeam, west } = yield* makeTeams(SHARED, OF_ANYONE)
        const orders = yield* startTeam("orders")
        clusters.west.createTopic("local")
        west.add("ALLOW billing READ topic local", "ALLOW mailer ALL topic local")
        yield* commit(clusters.west, "mailer", "local")
        yield* commit(clusters.west, "billing", "orders")
        const revoked = [...OF_BILLING, ...OF_MAILER.slice(1), OF_ANYONE]
        for (const acl of revoked) east.remove(acl)
        const note = (yield* orders.sync).notes.map(describeFinding).find((one) =>
          one.includes("the clients of local")
        )!
        assert.deepStrictEqual(revoked.filter((acl) => west.has(acl)), [GROUP])
        runAclCommand({ west }, note.split(", run ")[1]!.replaceAll("'", "").split(" "))
        yield* orders.sync
        assert.isFalse(west.has(GROUP))
      })
  )

  itVirtual("adds no DENY to a group that is in use on the target", () =>
    Effect.gen(function*() {
      const { clusters, east, startTeam, west } = yield* makeTeams(SHARED)
      yield* commit(clusters.east, "mailer", "orders")
      const orders = yield* startTeam("orders")
      clusters.west.createTopic("local")
      west.add("ALLOW mailer READ topic local", "ALLOW billing READ topic local")
      yield* commit(clusters.west, "mailer", "local")
      const denies = ["DENY mailer READ group mailer", "DENY billing READ group billing"]
      east.add(...denies)
      yield* orders.sync
      assert.deepStrictEqual(denies.map((acl) => west.has(acl)), [false, true])
    }))

  itVirtual.each(
    [
      ["keeps the copies of a promoted topic", true],
      ["revokes the copies of a standby topic", false]
    ] as const
  )("%s that is deleted on the source with its ACLs", ([, isPromoted]) =>
    Effect.gen(function*() {
      const { clusters, east, startTeam, west } = yield* makeTeams()
      const both = yield* startTeam("orders", "invoices")
      if (isPromoted) yield* both.run("promote", "--topic", "invoices")
      yield* removeTopic(clusters.east, "invoices")
      east.remove(...OF_MAILER)
      yield* both.sync
      assert.deepStrictEqual(OF_MAILER.filter((acl) => west.has(acl)), isPromoted ? OF_MAILER : [])
    }))

  itVirtual("leaves the ACLs of a topic that it no longer selects", () =>
    Effect.gen(function*() {
      const { clusters, sync, west } = yield* makeAccessWorld({ "sync.acls": "all" }, ...OF_BILLING, ...OF_MAILER)
      clusters.east.createTopic("invoices")
      yield* clusters.runAs({}, { untilCaughtUp: true })
      yield* sync()
      yield* sync({ topics: ["orders"] })
      assert.deepStrictEqual(OF_MAILER.filter((acl) => west.has(acl)), OF_MAILER)
    }))

  itVirtual(
    "revokes a shared copy when the source does and no sooner, while the other team has not moved",
    () =>
      Effect.gen(function*() {
        const { east, startTeam, west } = yield* makeTeams(SHARED)
        const orders = yield* startTeam("orders")
        yield* startTeam("invoices")
        east.remove(SHARED)
        east.remove(GROUP)
        yield* orders.sync
        assert.deepStrictEqual([SHARED, ...OF_MAILER].filter((acl) => !west.has(acl)), [SHARED, GROUP])
      })
  )
})
