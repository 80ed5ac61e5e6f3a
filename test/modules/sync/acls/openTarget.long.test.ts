/** Both clusters have allow.everyone.if.no.acl.found=true. The mirror is User:ANONYMOUS. */
import { assert, describe } from "@effect/vitest"
import { Effect } from "effect"
import { CLUSTER_AUTHORIZATION_FAILED, REQUEST_TIMED_OUT } from "../../../../src/kafka/wire/protocol/errorCodes.ts"
import { makeControlLog } from "../../../../src/flow/control/controlLog.ts"
import { OWNED, planClaim } from "../../../../src/flow/state/ownership.ts"
import type { Embedded } from "../../../kit/embedded/embedded.ts"
import type { Plain } from "../../../kit/configFile.ts"
import { denyTopics } from "../../../kit/embedded/denyTopics.ts"
import { makeAccessWorld, runAclCommand } from "./accessWorld.ts"
import { itVirtual } from "../../../kit/virtualTime.ts"

const ALL = { "sync.acls": "all" }
const READS = "ALLOW billing READ topic orders"

/** Releases up to 0.12.0 did not store that a topic was unused. */
const claimAsEarlierRelease = Effect.fnUntraced(function*(west: Embedded, name: string) {
  const controlLog = yield* makeControlLog({ target: yield* west.cluster("test"), flow: "flow", log: () => {} })
  yield* controlLog.write([planClaim({ name, id: west.state.topics.get(name)!.id }, OWNED)])
}, Effect.scoped)

const makeWorld = Effect.fnUntraced(function*(flow: Plain, ...acls: ReadonlyArray<string>) {
  const world = yield* makeAccessWorld(flow, ...acls)
  const { assess, clusters, east, west } = world
  east.isOpenByDefault = west.isOpenByDefault = true
  clusters.append("orders", 0, "secret")
  return {
    ...world,
    mirror: clusters.runAs({}, { untilCaughtUp: true }),
    codes: Effect.map(assess(), (findings) => findings.map(({ code }) => code).toSorted()),
    readers: (topic = "orders") =>
      ["ANONYMOUS", "billing", "outsider"].filter((user) => west.allows(`${user} READ topic ${topic}`)).join()
  }
})

describe("on a target that is open by default", () => {
  itVirtual(
    "a protected topic's copy has an ACL before it exists, and an open topic's copy stays open",
    () =>
      Effect.gen(function*() {
        const { clusters, codes, mirror, readers, sync, west } = yield* makeWorld(ALL, READS)
        clusters.east.createTopic("news")
        assert.deepStrictEqual(yield* codes, [])
        let first: ReadonlyArray<unknown> | undefined
        west.reject = ({ principal, resourceName }) => {
          if (resourceName === "orders") first ??= [principal, clusters.west.state.topics.has("orders")]
          return 0
        }
        yield* mirror
        yield* sync()
        assert.deepStrictEqual(first, ["User:ANONYMOUS", false])
        assert.deepStrictEqual([readers(), readers("news")], ["ANONYMOUS,billing", "ANONYMOUS,billing,outsider"])
        assert.deepStrictEqual([clusters.values("orders"), yield* codes], [["secret"], []])
      })
  )

  itVirtual("a source that is closed by default protects a topic without ACLs", () =>
    Effect.gen(function*() {
      const { east, mirror, readers } = yield* makeWorld(ALL)
      east.isOpenByDefault = false
      yield* mirror
      assert.strictEqual(readers(), "ANONYMOUS")
    }))

  itVirtual(
    "a topic whose copy cannot be protected waits for the operator, and the others go on",
    () =>
      Effect.gen(function*() {
        const { clusters, west } = yield* makeWorld(ALL, READS)
        west.reject = () => CLUSTER_AUTHORIZATION_FAILED
        clusters.east.createTopic("news")
        clusters.append("news", 0, "public")
        yield* clusters.run
        yield* clusters.until("the open topic", () => clusters.values("news").length > 0)
        assert.isFalse(clusters.west.state.topics.has("orders"))
        assert.match(clusters.lines.join("\n"), /Warn topic orders is not mirrored: its copy may be open.*lacks ALTER/)
        west.add("ALLOW ANONYMOUS ALL topic orders")
        yield* clusters.until("the protected topic", () => clusters.values("orders").length > 0)
      })
  )

  itVirtual.each(["all", "topics"])(
    "an existing copy is reported, and no printed command locks the mirror out (%s)",
    (mode) =>
      Effect.gen(function*() {
        const acls = ["ALLOW billing READ topic ord*", "ALLOW billing READ group billing"]
        const { assess, clusters, codes, readers, sync, west } = yield* makeWorld({ "sync.acls": mode }, ...acls)
        clusters.west.createTopic("orders")
        yield* clusters.runAs({ "sync.acls": "topics", "sync.topic.acls.enabled": false }, { untilCaughtUp: true })
        yield* claimAsEarlierRelease(clusters.west, "orders")
        assert.include((yield* sync()).notes.map(({ message }) => message).join(), "no ACL protects")
        assert.include(yield* codes, "copy-unprotected")
        for (const { remedies } of yield* assess()) {
          west.stored.clear()
          for (const { command } of remedies) {
            runAclCommand({ west }, command!)
            assert.isTrue(west.allows("ANONYMOUS WRITE topic orders") && west.allows("ANONYMOUS READ group billing"))
          }
          assert.notInclude(readers(), "outsider")
        }
      })
  )

  itVirtual("the default mode copies an ACL only after the mirror has its own", () =>
    Effect.gen(function*() {
      const { readers, sync, west } = yield* makeWorld({}, READS)
      west.reject = ({ principal }) => principal === "User:ANONYMOUS" ? CLUSTER_AUTHORIZATION_FAILED : 0
      assert.lengthOf((yield* sync()).problems, 1)
      assert.isEmpty(west.list())
      west.reject = () => 0
      yield* sync()
      assert.strictEqual(readers(), "ANONYMOUS,billing")
    }))

  itVirtual(
    "a copy that has lost its ACLs is protected again, and one whose original was opened is reported",
    () =>
      Effect.gen(function*() {
        const { codes, east, mirror, readers, sync, west } = yield* makeWorld(ALL, READS)
        yield* mirror
        yield* sync()
        west.stored.clear()
        assert.include(yield* codes, "copy-unprotected")
        yield* sync()
        assert.strictEqual(readers(), "ANONYMOUS,billing")
        east.stored.clear()
        yield* sync()
        assert.deepStrictEqual([readers(), yield* codes], ["ANONYMOUS", ["not-checked"]])
      })
  )
})

describe("with default settings, on a target that is open by default", () => {
  const PREFIX = "ALLOW billing READ topic ord*"
  const DEAD_LETTERS = { "on.record.refused": "deadletter", "errors.deadletterqueue.topic.name": "dead" }
  const OWN = ["dead", ...["control", "ledger", "offsets", "history"].map((kind) => `__onceover_${kind}_flow`)]

  itVirtual(
    "a prefix protects the copy, the dead letters and the internal topics, and keeps its readers",
    () =>
      Effect.gen(function*() {
        const { clusters, mirror, readers, sync, west } = yield* makeWorld(DEAD_LETTERS, PREFIX)
        const existing: Array<string> = []
        west.reject = ({ principal, resourceName }) => {
          if (principal === "User:ANONYMOUS" && clusters.values(resourceName).length > 0) existing.push(resourceName)
          return 0
        }
        yield* mirror
        yield* sync()
        assert.deepStrictEqual([readers(), existing], ["ANONYMOUS,billing", []])
        for (const topic of OWN) assert.strictEqual(readers(topic), "ANONYMOUS", topic)
        assert.isTrue(west.allows("outsider DESCRIBE topic __onceover_control_flow"))
      })
  )

  itVirtual.each(
    [
      ["a copy", {}, "orders"],
      ["the copy of a flow without failovers", { "failover.enabled": false }, "orders"],
      ["a routed topic", {
        transforms: "route",
        "transforms.route.type": "RegexRouter",
        "transforms.route.regex": ".*",
        "transforms.route.replacement": "all"
      }, "all"]
    ] as const
  )("%s is closed once the source protects its topic", ([, flow, copy]) =>
    Effect.gen(function*() {
      const { clusters, east, readers, west } = yield* makeWorld({
        ...flow,
        ...DEAD_LETTERS,
        "sync.topic.acls.interval.seconds": 1
      })
      yield* clusters.run
      yield* clusters.until("the copy", () => clusters.values(copy).length > 0)
      assert.isEmpty(west.list())
      east.add(PREFIX)
      yield* clusters.until("the ACLs", () => [copy, ...OWN].every((topic) => !readers(topic).includes("outsider")))
    }))

  itVirtual("a dead-letter topic that cannot be protected is not created", () =>
    Effect.gen(function*() {
      const { clusters, mirror, west } = yield* makeWorld(DEAD_LETTERS, PREFIX)
      west.reject = () => CLUSTER_AUTHORIZATION_FAILED
      yield* mirror
      assert.isFalse(clusters.west.state.topics.has("dead"))
      assert.match(clusters.lines.join("\n"), /dead-letter topic dead may be open.*Allow the mirror's principal ALL on/)
    }))

  itVirtual(
    "check names the topics that the flow would not create, until they have an ACL",
    () =>
      Effect.gen(function*() {
        const { clusters, west } = yield* makeWorld(DEAD_LETTERS, PREFIX)
        const listRefused = (settings: Plain) =>
          Effect.map(clusters.check(settings), ({ flows }) =>
            flows.flatMap(({ runFindings }) => runFindings)
              .flatMap(({ code, message }) => {
                const topic = /^topic (\S+) would not be created: it may be open/.exec(message)?.[1]
                return topic === undefined ? [] : [`${code} ${topic}`]
              }).toSorted())
        const dryRun = { "sync.topic.acls.dry.run": true }
        assert.isEmpty(yield* listRefused({}))
        assert.deepStrictEqual(yield* listRefused(dryRun), ["topic-not-creatable dead", "topic-unavailable orders"])
        west.add("ALLOW ANONYMOUS ALL topic orders", "ALLOW ANONYMOUS ALL topic dead")
        assert.isEmpty(yield* listRefused(dryRun))
      })
  )

  itVirtual("a dead-letter topic that existed keeps its readers, and is reported", () =>
    Effect.gen(function*() {
      const { clusters, readers } = yield* makeWorld(DEAD_LETTERS, PREFIX)
      clusters.west.createTopic("dead")
      yield* clusters.run
      yield* clusters.until("the report", () => clusters.lines.some((line) => line.includes("topic dead may be open")))
      assert.include(readers("dead"), "outsider")
    }))

  itVirtual.each([true, false])(
    "a mirror that may not list the ACLs creates a copy only if topics are closed to it (%s)",
    (isClosed) =>
      Effect.gen(function*() {
        const { clusters, west } = yield* makeWorld({}, PREFIX)
        west.listingError = CLUSTER_AUTHORIZATION_FAILED
        west.reject = () => CLUSTER_AUTHORIZATION_FAILED
        if (isClosed) denyTopics(clusters.west).add("-onceover-has-no-acl")
        yield* clusters.run
        const isWaiting = () => clusters.lines.some((line) => line.includes("DESCRIBE on the cluster is enough"))
        yield* clusters.until("the decision", () => isWaiting() || clusters.values("orders").length > 0)
        assert.deepStrictEqual([clusters.west.state.topics.has("orders"), isWaiting()], [isClosed, !isClosed])
      })
  )

  itVirtual("a check of the protection that keeps failing is reported", () =>
    Effect.gen(function*() {
      const { clusters, west } = yield* makeWorld(
        { "failover.enabled": false, "sync.topic.acls.interval.seconds": 1 },
        PREFIX
      )
      yield* clusters.run
      yield* clusters.until("the copy", () => clusters.values("orders").length > 0)
      west.listingError = REQUEST_TIMED_OUT
      yield* Effect.sleep("5 minutes")
      assert.match(clusters.lines.join("\n"), /Warn.*DescribeAcls/)
    }))

  itVirtual("a flow whose ACL sync is turned off creates no ACL", () =>
    Effect.gen(function*() {
      const { clusters, mirror, west } = yield* makeWorld({ "sync.topic.acls.enabled": false }, PREFIX)
      yield* mirror
      assert.deepStrictEqual([west.list(), clusters.values("orders")], [[], ["secret"]])
    }))
})
