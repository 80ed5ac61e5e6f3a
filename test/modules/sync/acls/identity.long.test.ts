/** Who the mirror is, through whole moves: as a super user, under other names than its login, and after that login has changed. */
import { assert, describe } from "@effect/vitest"
import { Effect } from "effect"
import { rmSync, writeFileSync } from "node:fs"
import { join } from "node:path"
import { makeControlLog } from "../../../../src/flow/control/controlLog.ts"
import { planAclCopy } from "../../../../src/flow/state/acls.ts"
import { aclKey } from "../../../../src/sync/acls/acl.ts"
import { PROBE_PREFIX } from "../../../../src/sync/acls/principalProbe.ts"
import { recordBlock } from "../../../../src/sync/acls/writeBlocks.ts"
import { load, type Plain } from "../../../kit/configFile.ts"
import { parseAcl } from "../../../kit/embedded/acls.ts"
import { loginAs } from "../../../kit/embedded/enforceAcls.ts"
import { makeWorkFolder } from "../../../kit/paths.ts"
import { itVirtual } from "../../../kit/virtualTime.ts"
import { runCommand } from "../../cli/runCommand.ts"
import { makeSecuredWorld, type SecuredOptions } from "./securedWorld.ts"

const MOVE = { "sync.acls": "all", "standby.read.only": true }
const TOKEN = {
  "security.protocol": "SASL_PLAINTEXT",
  "sasl.mechanism": "OAUTHBEARER",
  "sasl.jaas.config":
    `org.apache.kafka.common.security.oauthbearer.OAuthBearerLoginModule required unsecuredLoginStringClaim_sub="any";`
}
const INVALID_REQUEST = 42

const allowAll = (user: string) =>
  ["topic *", "group *", "transactional-id *", "cluster kafka-cluster"].map((on) => `ALLOW ${user} ALL ${on}`)

/** An operator with a file. `logInToWest` changes that cluster's settings for the next command. */
const makeSite = Effect.fnUntraced(function*(flow: Plain, options: SecuredOptions = {}) {
  const world = yield* makeSecuredWorld(flow, options)
  const { clusters } = yield* world.clusters.config({})
  const folder = makeWorkFolder("identity")
  yield* Effect.addFinalizer(() => Effect.sync(() => rmSync(folder, { recursive: true })))
  const file = join(folder, "onceover.yaml")
  const logInToWest = (login: Plain): void => {
    const west = { "bootstrap.servers": clusters.get("west")!.settings["bootstrap.servers"], ...login }
    const names = { name: "flow", source: "east", target: "west", "replication.policy": "identity" }
    const flows = [{ ...names, topics: ["orders"], "replication.factor": 1, ...flow }]
    const east = clusters.get("east")!.settings
    writeFileSync(file, JSON.stringify({ clusters: { east, west }, http: { listen: false }, flows }))
  }
  logInToWest(options.logins?.west ?? loginAs("mirror"))
  const run = Effect.fnUntraced(function*(line: string, expected = 0) {
    const { code, printed } = yield* runCommand(...line.split(" "), file)
    assert.strictEqual(code, expected, printed)
    return printed.replaceAll(/\s+/g, " ")
  })
  return { ...world, logInToWest, run, mirror: run("run --until-caught-up") }
})

const makeClosedSite = (flow: Plain, options: SecuredOptions = {}) =>
  Effect.tap(makeSite(flow, options), ({ east, west }) =>
    Effect.sync(() => {
      east.isOpenByDefault = west.isOpenByDefault = false
      east.add(...allowAll("mirror"))
    }))

describe("a write block", () => {
  itVirtual("stops an application with every permission, if the mirror is a super user", () =>
    Effect.gen(function*() {
      const superUser = { decide: (login: string) => ["mirror", "ANONYMOUS"].includes(login) || undefined }
      const { east, mirror, run, west } = yield* makeClosedSite(MOVE, { east: superUser, west: superUser })
      east.remove(...allowAll("mirror"))
      for (const acls of [east, west]) acls.add(...allowAll("connect"))
      const mayWrite = () => [east, west].map((acls) => acls.allows("connect WRITE topic orders"))
      yield* mirror
      assert.deepStrictEqual(mayWrite(), [true, false])
      yield* run("promote")
      assert.deepStrictEqual(mayWrite(), [false, true])
    }))

  itVirtual.each([["an API key", loginAs("KEY")], ["a token", TOKEN]] as const)(
    "tells a mirror with %s from an application with the same ACLs, there and back",
    ([, login]) =>
      Effect.gen(function*() {
        const names = { principals: { KEY: "mirror", IAM: "mirror" } }
        const site = yield* makeClosedSite(MOVE, { logins: { east: login, west: login }, east: names, west: names })
        const { east, mirror, run, west } = site
        for (const acls of [east, west]) acls.add(...allowAll("connect"), ...allowAll("mirror"))
        const listWriters = () =>
          [east, west].map((acls) => ["connect", "mirror"].filter((user) => acls.allows(`${user} WRITE topic orders`)))
        yield* mirror
        assert.deepStrictEqual(listWriters(), [["connect", "mirror"], ["mirror"]])
        for (const line of ["promote", "reverse"]) yield* run(line)
        site.clusters.west.append("orders", 0, [{ value: "back" }])
        yield* mirror
        assert.deepStrictEqual(listWriters(), [["mirror"], ["connect", "mirror"]])
      })
  )

  itVirtual(
    "spares only a principal that may write onceover's topics by name, and check lists it",
    () =>
      Effect.gen(function*() {
        const { east, listAllowed, mirror, run, west } = yield* makeClosedSite(MOVE)
        west.add(
          ...allowAll("mirror"),
          "ALLOW audit READ topic __onceover_*",
          "ALLOW marketing WRITE topic __onceover_*"
        )
        for (const acls of [east, west]) acls.add("ALLOW audit WRITE topic *", "ALLOW marketing WRITE topic *")
        assert.match(yield* run("check"), /User:marketing would get no write block/)
        yield* mirror
        assert.strictEqual(listAllowed("WRITE", "orders"), "marketing,mirror")
      })
  )

  itVirtual("waits, with the ALLOW that it limits, while the probe fails", () =>
    Effect.gen(function*() {
      const { clusters, east, listAllowed, west } = yield* makeClosedSite(MOVE)
      west.add(...allowAll("mirror"), `DENY mirror DESCRIBE topic ${PROBE_PREFIX}*`)
      east.add("ALLOW billing WRITE topic orders", "ALLOW audit READ topic orders")
      yield* clusters.run
      yield* clusters.until("the warning", () => clusters.lines.some((line) => /no DENY is created.*probe/.test(line)))
      assert.deepStrictEqual(
        [listAllowed("READ", "orders"), west.has("ALLOW billing WRITE topic orders")],
        ["audit,mirror", false]
      )
      west.remove(`DENY mirror DESCRIBE topic ${PROBE_PREFIX}*`)
      yield* clusters.until("the ALLOW", () => west.has("ALLOW billing WRITE topic orders"))
      assert.strictEqual(listAllowed("WRITE", "orders"), "mirror")
    }))
})

describe("on a target that lists principals under other names", () => {
  const SHOP = ["ALLOW shop WRITE topic orders", "ALLOW shop READ topic orders"] as const
  const makeHostedSite = Effect.gen(function*() {
    const site = yield* makeClosedSite(
      { ...MOVE, "acls.principal.mapping": { "User:shop": "User:sa-shop" } },
      { logins: { west: loginAs("KEY") }, west: { principals: { KEY: "sa-mirror" } } }
    )
    site.west.listedNames.set("User:sa-shop", "User:1001").set("User:sa-mirror", "User:1002")
    // It takes only the names of its own accounts.
    site.west.reject = ({ principal }) => /^User:(sa-.*|\*)$/.test(principal) ? 0 : INVALID_REQUEST
    site.west.add(...allowAll("sa-mirror"))
    site.east.add(...SHOP)
    const listAccess = () =>
      ["READ", "WRITE"].filter((operation) => site.west.allows(`sa-shop ${operation} topic orders`)).join()
    return { ...site, listAccess }
  })

  itVirtual(
    "a producer's grant that the operator has made by hand counts for a failover",
    () =>
      Effect.gen(function*() {
        const site = yield* makeClosedSite({ "acls.principal.mapping": { "User:shop": "User:sa-shop" } })
        site.west.listedNames.set("User:sa-shop", "User:1001")
        site.west.add(...allowAll("mirror"))
        site.east.add(SHOP[0])
        yield* site.mirror
        assert.include(yield* site.run("promote --dry-run", 1), "access-lost")
        site.west.add("ALLOW sa-shop WRITE topic orders")
        assert.notInclude(yield* site.run("promote --dry-run"), "access-lost")
      })
  )

  itVirtual("a copy is created once, and deleted when the source revokes it", () =>
    Effect.gen(function*() {
      const { east, listAccess, mirror, west } = yield* makeHostedSite
      yield* mirror
      assert.strictEqual(listAccess(), "READ")
      const { reject } = west
      west.reject = (acl) => assert.fail(`changed ${aclKey(acl)}`)
      yield* mirror
      west.reject = reject
      east.remove(SHOP[1])
      yield* mirror
      assert.strictEqual(listAccess(), "")
    }))

  itVirtual("an ACL that the operator had created is not taken for a copy", () =>
    Effect.gen(function*() {
      const { east, listAccess, mirror, west } = yield* makeHostedSite
      west.add("ALLOW sa-shop READ topic orders")
      yield* mirror
      east.remove(SHOP[1])
      yield* mirror
      assert.strictEqual(listAccess(), "READ")
    }))

  itVirtual(
    "the application moves there and back, and its ACLs follow it under its own names",
    () =>
      Effect.gen(function*() {
        const { east, listAccess, mirror, run, west } = yield* makeHostedSite
        yield* mirror
        yield* run("promote")
        assert.deepStrictEqual([listAccess(), east.allows("shop WRITE topic orders")], ["READ,WRITE", false])
        yield* run("reverse")
        west.add("ALLOW sa-shop DELETE topic orders")
        yield* mirror
        assert.isTrue(east.allows("shop DELETE topic orders"))
        assert.isEmpty(east.list().filter(({ principal }) => /\d|sa-/.test(principal)))
        for (const line of ["promote --to east", "reverse"]) yield* run(line)
        yield* mirror
        assert.deepStrictEqual([listAccess(), east.allows("shop WRITE topic orders")], ["READ", true])
      })
  )

  itVirtual("the ACLs that 0.13.0 recorded under both names stay the flow's own", () =>
    Effect.gen(function*() {
      const { clusters, east, listAccess, mirror, run, west } = yield* makeHostedSite
      const copies = SHOP.map((acl) => acl.replace("shop", "sa-shop"))
      west.add(...copies, "DENY sa-shop WRITE topic orders")
      const log = yield* makeControlLog({ target: yield* clusters.west.cluster("old"), flow: "flow", log: () => {} })
      yield* log.write([
        ...copies.map((acl) => planAclCopy(aclKey(parseAcl(acl)), "created")),
        ...["sa-shop", "1001"].map((user) => recordBlock("target", parseAcl(`DENY ${user} WRITE topic orders`)))
      ])
      east.remove(SHOP[1])
      yield* mirror
      assert.strictEqual(listAccess(), "")
      yield* run("promote")
      assert.strictEqual(listAccess(), "WRITE")
    }))
})

itVirtual(
  "the mapping finds the principals that the source lists under other names, even two with equal ACLs",
  () =>
    Effect.gen(function*() {
      const mapping = { "User:sa-1": "User:audit", "User:sa-2": "User:billing" }
      const { east, mirror, readers, west } = yield* makeClosedSite({ "acls.principal.mapping": mapping })
      west.add(...allowAll("mirror"))
      east.listedNames.set("User:sa-1", "User:1001").set("User:sa-2", "User:1002")
      east.add("ALLOW sa-2 READ topic orders", "ALLOW sa-1 READ topic orders")
      yield* mirror
      assert.strictEqual(readers(), "audit,billing,mirror")
      east.remove("ALLOW sa-1 READ topic orders")
      yield* mirror
      assert.strictEqual(readers(), "billing,mirror")
    })
)

itVirtual(
  "an account that the source lists under a number is advised to be mapped, which ends its finding",
  () =>
    Effect.gen(function*() {
      const assess = Effect.fnUntraced(function*(settings, exitCode: number) {
        const { east, mirror, run, west } = yield* makeClosedSite(settings)
        west.add(...allowAll("mirror"), "ALLOW shop WRITE topic orders")
        east.listedNames.set("User:shop", "User:1001")
        east.add("ALLOW shop WRITE topic orders")
        yield* mirror
        return (yield* run("promote --dry-run", exitCode)).replaceAll(/\s+/g, " ")
      })
      assert.match(yield* assess({}, 1), /User:1001 would lose access.*add the account to acls.principal.mapping/)
      assert.notInclude(yield* assess({ "acls.principal.mapping": { "User:shop": "User:shop" } }, 0), "access-lost")
    })
)

describe("after the login has changed", () => {
  const KEYS = { logins: { west: loginAs("KEY") }, west: { principals: { KEY: "mirror", NEXT: "mirror" } } }

  itVirtual.each([["a copy", {}], ["a copy without failovers", { "failover.enabled": false }]] as const)(
    "%s on an open target still follows the source's readers",
    ([, flow]) =>
      Effect.gen(function*() {
        const { east, listAcls, logInToWest, mirror, readers } = yield* makeSite(flow, KEYS)
        east.add("ALLOW mirror ALL topic orders", "ALLOW billing READ topic ord*", "ALLOW audit READ topic ord*")
        yield* mirror
        logInToWest(loginAs("NEXT"))
        east.remove("ALLOW billing READ topic ord*")
        east.add("ALLOW marketing READ topic ord*")
        yield* mirror
        assert.strictEqual(readers(), "audit,marketing,mirror")
        assert.isEmpty(listAcls().filter((acl) => /KEY|NEXT|probe/.test(acl)))
      })
  )

  itVirtual(
    "another principal that may use the internal topics gets the copies that the flow has closed",
    () =>
      Effect.gen(function*() {
        const { clusters, east, logInToWest, mirror, readers, west } = yield* makeSite({ "failover.enabled": false })
        east.add("ALLOW mirror ALL topic orders", "ALLOW billing READ topic orders")
        yield* mirror
        logInToWest(loginAs("outsider"))
        west.add("ALLOW outsider ALL topic __onceover_*")
        east.remove("ALLOW billing READ topic orders")
        east.add("ALLOW audit READ topic orders")
        clusters.append("orders", 0, "later")
        yield* mirror
        assert.deepStrictEqual([readers(), clusters.values("orders").length], ["audit,mirror,outsider", 2])
      })
  )

  itVirtual(
    "the block of the new principal is deleted, and the old one is an application",
    () =>
      Effect.gen(function*() {
        const site = yield* makeClosedSite(MOVE, { west: { principals: { KEY: "audit" } } })
        const { clusters, listAllowed, logInToWest, mirror, west } = site
        west.add(...allowAll("mirror"), ...allowAll("audit"))
        yield* mirror
        assert.strictEqual(listAllowed("WRITE", "orders"), "mirror")
        logInToWest(loginAs("KEY"))
        clusters.append("orders", 0, "later")
        yield* mirror
        assert.deepStrictEqual([listAllowed("WRITE", "orders"), clusters.values("orders").length], ["audit", 2])
      })
  )
})

describe("acls.principal", () => {
  itVirtual("lets a mirror with a token close its topics, unless the probe refutes it", () =>
    Effect.gen(function*() {
      const site = yield* makeSite({}, { logins: { west: TOKEN }, west: { principals: { IAM: "audit" } } })
      const { clusters, east, listAcls, logInToWest, mirror, readers, run } = site
      east.add("ALLOW mirror ALL topic orders", "ALLOW billing READ topic orders")
      const remedy = /Set acls\.principal of the cluster "west"/
      assert.match(yield* run("check"), remedy)
      logInToWest({ ...TOKEN, "acls.principal": "User:outsider" })
      yield* run("run --until-caught-up", 1)
      assert.match(yield* run("check"), remedy)
      assert.deepStrictEqual([listAcls(), clusters.values("orders")], [[], []])
      logInToWest({ ...TOKEN, "acls.principal": "User:audit" })
      assert.notMatch(yield* run("check"), remedy)
      yield* mirror
      assert.deepStrictEqual([readers(), clusters.values("orders")], ["audit,billing,mirror", ["orders"]])
      assert.notInclude(yield* run("check --print-acls"), "User:PRINCIPAL")
    }))

  itVirtual.each(["mirror", "User:*", "Group:mirrors"])("rejects %s", (value) =>
    Effect.gen(function*() {
      const address = { "bootstrap.servers": "kafka.invalid:9092" }
      const { lines } = yield* load({
        clusters: { east: address, west: { ...address, "acls.principal": value } },
        flows: [{ source: "east", target: "west" }]
      })
      assert.match(lines.join(), /clusters\.west\.acls\.principal .*such as User:mirror/)
    }))
})
