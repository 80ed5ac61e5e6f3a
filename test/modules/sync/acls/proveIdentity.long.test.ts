/** The mirror never locks itself out, whatever its login is called. The brokers know the login KEY as User:mirror. */
import { assert, describe } from "@effect/vitest"
import { Effect } from "effect"
import { readFileSync, rmSync, writeFileSync } from "node:fs"
import { join } from "node:path"
import { CLUSTER_RESOURCE } from "../../../../src/sync/acls/acl.ts"
import { PROBE_PREFIX } from "../../../../src/sync/acls/principalProbe.ts"
import { loginAs } from "../../../kit/embedded/enforceAcls.ts"
import { itVirtual } from "../../../kit/virtualTime.ts"
import { makeWorkFolder } from "../../../kit/paths.ts"
import { initFile } from "../../cli/initFile.ts"
import { runCommand } from "../../cli/runCommand.ts"
import { makeSecuredWorld, type SecuredOptions } from "./securedWorld.ts"

const MIGRATION = { "sync.acls": "all", "standby.read.only": true }
const API_KEY = { logins: { west: loginAs("KEY") }, west: { principals: { KEY: "mirror" } } }
const PROTECTED = ["ALLOW mirror ALL topic orders", "ALLOW billing ALL topic orders"]
const ON_CLIENTS = ["ALLOW mirror ALL group *", "ALLOW mirror ALL transactional-id *"]
const ON_CLUSTER = "ALLOW mirror ALL cluster kafka-cluster"

const makeWorld = Effect.fnUntraced(function*(flow: object, options: SecuredOptions = API_KEY) {
  const world = yield* makeSecuredWorld({ ...flow }, options)
  const { clusters, listAllowed } = world
  /** Records arrive before and after the ACL sync has given the application its access. */
  const assertMirrors = Effect.gen(function*() {
    yield* clusters.run
    yield* clusters.until("the ACLs", () => listAllowed("READ", "orders") === "billing,mirror")
    yield* Effect.sleep("15 seconds")
    clusters.append("orders", 0, "later")
    yield* clusters.until("both records", () => clusters.values("orders").length === 2)
    assert.strictEqual(listAllowed("WRITE", "orders"), "mirror")
    assert.isEmpty(world.listAcls().filter((acl) => /User:KEY|probe/.test(acl)))
  })
  return { ...world, assertMirrors }
})

describe("on a closed target", () => {
  itVirtual.each(
    [
      ["its own names", ["ALLOW mirror ALL topic __onceover_*", "ALLOW mirror ALL topic ord*"]],
      ["every topic", ["ALLOW mirror ALL topic *"]]
    ] as const
  )("no DENY is created for a principal that has a mirror's grants on %s", ([, grants]) =>
    Effect.gen(function*() {
      const { assertMirrors, check, east, west } = yield* makeWorld(MIGRATION)
      west.isOpenByDefault = false
      west.add(ON_CLUSTER, ...ON_CLIENTS, ...grants)
      east.add(...PROTECTED)
      const { changes, findings } = yield* check
      assert.match(changes, /write block: DENY User:billing/, JSON.stringify(findings))
      // Only the probe tells a mirror with ACLs on * from an application.
      assert.strictEqual(changes.includes("DENY User:mirror"), grants.length === 1)
      assert.include(changes, "would first probe its principal")
      west.reject = ({ permissionType, principal, resourceName }) => {
        assert.notStrictEqual(`${permissionType} ${principal} ${resourceName}`, "2 User:mirror orders")
        return 0
      }
      yield* assertMirrors
    }))

  itVirtual.each(
    [
      ["a write block", MIGRATION, PROTECTED, "mirror"],
      ["the copy of a DENY", {}, [...PROTECTED, "DENY sa WRITE topic orders"], "sa"]
    ] as const
  )(
    "%s that would hit a mirror with a role is never created",
    ([, flow, acls, principal]) =>
      Effect.gen(function*() {
        const decide: NonNullable<SecuredOptions["west"]>["decide"] = (_, { resourceName }) =>
          resourceName === "orders" || resourceName.startsWith(PROBE_PREFIX) ? undefined : true
        const { clusters, east, west } = yield* makeWorld(flow, {
          ...API_KEY,
          west: { principals: { KEY: principal }, decide }
        })
        west.isOpenByDefault = false
        west.add(`ALLOW ${principal} ALL topic ord*`)
        east.add(...acls)
        const deny = `DENY ${principal} WRITE topic orders`
        yield* Effect.scoped(Effect.gen(function*() {
          yield* clusters.run
          yield* clusters.until("the first record", () => clusters.values("orders").length === 1)
        }))
        clusters.append("orders", 0, "later")
        yield* Effect.andThen(clusters.run, Effect.sleep("30 seconds"))
        assert.deepStrictEqual([clusters.values("orders").length, west.has(deny)], [2, false])
        assert.isEmpty(
          clusters.lines.filter((line) =>
            /^Info (copied|write block added)/.test(line) && line.includes(`DENY User:${principal} from * to WRITE`)
          )
        )
      })
  )

  itVirtual("an application with WRITE on every topic is still blocked", () =>
    Effect.gen(function*() {
      const { assertMirrors, east, west } = yield* makeWorld(MIGRATION)
      west.isOpenByDefault = false
      west.add(ON_CLUSTER, ...ON_CLIENTS, "ALLOW mirror ALL topic *", "ALLOW audit WRITE topic *")
      east.add(...PROTECTED)
      yield* assertMirrors
    }))
})

describe("on an open target", () => {
  itVirtual.each(
    [
      ["init's file", MIGRATION],
      ["a minimal file", {}],
      ["a flow without failovers", { "failover.enabled": false }]
    ] as const
  )(
    "%s closes the copy for the principal that the source's ACLs name",
    ([, flow]) =>
      Effect.gen(function*() {
        const { assertMirrors, east } = yield* makeWorld(flow)
        east.add(...PROTECTED)
        yield* assertMirrors
      })
  )

  itVirtual("a copy that is in use is closed for that principal too", () =>
    Effect.gen(function*() {
      const { assertMirrors, east, mirror } = yield* makeWorld({})
      yield* mirror
      east.add(...PROTECTED)
      yield* assertMirrors
    }))

  itVirtual(
    "nothing is closed or exposed while no ACL has the principal, and the remedy ends that",
    () =>
      Effect.gen(function*() {
        const { clusters, east, listAcls, readers, west } = yield* makeWorld(
          {},
          { ...API_KEY, west: { principals: { KEY: "audit" } } }
        )
        east.add(...PROTECTED)
        yield* clusters.run
        const isWarning = (line: string) =>
          /Set acls\.principal.*Or allow the mirror's principal ALL on orders/.test(line)
        yield* clusters.until("the warning", () => clusters.lines.some(isWarning))
        yield* Effect.sleep("30 seconds")
        assert.deepStrictEqual([listAcls(), clusters.values("orders")], [[], []])
        west.add("ALLOW audit ALL topic orders")
        yield* clusters.until("the copy", () => clusters.values("orders").length > 0)
        yield* clusters.until("the internal topics", () => readers("__onceover_ledger_flow") === "audit")
      })
  )

  itVirtual("a mirror with a token gives no copy an ACL that would lock it out", () =>
    Effect.gen(function*() {
      const token = {
        "security.protocol": "SASL_PLAINTEXT",
        "sasl.mechanism": "OAUTHBEARER",
        "sasl.jaas.config":
          `org.apache.kafka.common.security.oauthbearer.OAuthBearerLoginModule required unsecuredLoginStringClaim_sub="mirror";`
      }
      const { clusters, east, listAcls, mirror } = yield* makeWorld({}, { logins: { west: token } })
      yield* mirror
      east.add(...PROTECTED)
      yield* mirror
      clusters.append("orders", 0, "later")
      yield* mirror
      assert.deepStrictEqual([listAcls(), clusters.values("orders").length], [[], 2])
      assert.match(clusters.lines.join("\n"), /no ACL protects orders/)
    }))
})

describe("with MSK's IAM", () => {
  const IAM = {
    "security.protocol": "SASL_PLAINTEXT",
    "sasl.mechanism": "AWS_MSK_IAM",
    "sasl.jaas.config": `software.amazon.msk.auth.iam.IAMLoginModule required awsRegion="eu-west-1";`
  }

  itVirtual.each([true, false])(
    "a protected topic is mirrored, if the policy covers the cluster or not (%s)",
    (coversCluster) =>
      Effect.gen(function*() {
        const { check, clusters, east, mirror } = yield* makeWorld(
          {},
          {
            logins: { west: IAM },
            west: { decide: (_, { resourceType }) => coversCluster || resourceType !== CLUSTER_RESOURCE }
          }
        )
        east.add(...PROTECTED)
        assert.isEmpty((yield* check).findings.filter(({ code }) => code === "topic-unavailable"))
        yield* mirror
        assert.deepStrictEqual(clusters.values("orders"), ["orders"])
      })
  )

  itVirtual("init says that IAM decides, and writes a file that can be promoted", () =>
    Effect.gen(function*() {
      const { clusters, east } = yield* makeWorld({}, { logins: { west: IAM }, west: { decide: () => true } })
      east.add(...PROTECTED)
      const folder = makeWorkFolder("iam")
      yield* Effect.addFinalizer(() => Effect.sync(() => rmSync(folder, { recursive: true })))
      const properties = join(folder, "iam.properties")
      writeFileSync(properties, Object.entries(IAM).map((setting) => `${setting.join("=")}\n`).join(""))
      const file = yield* initFile(clusters, `--target-config=${properties}`)
      assert.match(readFileSync(file, "utf8"), /ACLs do not apply to IAM logins[^]*sync\.topic\.acls\.enabled: false/)
      for (const args of [["run", file, "--until-caught-up"], ["promote", file]]) {
        const { code, printed } = yield* runCommand(...args)
        assert.strictEqual(code, 0, printed)
      }
      assert.deepStrictEqual(clusters.values("orders"), ["orders"])
    }))

  itVirtual("the topics of a source count as protected, although they have no ACLs", () =>
    Effect.gen(function*() {
      const { mirror, readers } = yield* makeWorld({}, { logins: { east: IAM }, east: { decide: () => true } })
      yield* mirror
      assert.strictEqual(readers(), "mirror")
    }))
})
