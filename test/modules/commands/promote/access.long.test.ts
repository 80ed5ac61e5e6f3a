/** Who may read and write on each cluster while a flow with `sync.acls: all` and a read-only standby fails over. */
import { assert, describe } from "@effect/vitest"
import { Deferred, Effect, Fiber, Logger } from "effect"
import type { OnProgress } from "../../../../src/commands/progress.ts"
import { aclKey } from "../../../../src/sync/acls/acl.ts"
import { setPaused } from "../../../../src/commands/operate/pause.ts"
import { listAlternatives } from "../../../../src/flow/findings/remedy.ts"
import { createTopics } from "../../../../src/kafka/wire/messages/createTopics.ts"
import { describeCluster } from "../../../../src/kafka/wire/messages/describeCluster.ts"
import { editResponses } from "../../../kit/embedded/intercept.ts"
import { parseAcl } from "../../../kit/embedded/acls.ts"
import { makeAccessWorld, runAclCommand } from "../../sync/acls/accessWorld.ts"
import { assertStoppedBy, runRemedy } from "../commandLine.ts"
import { itVirtual } from "../../../kit/virtualTime.ts"
import { promoteService, reverseService } from "../../../kit/reports.ts"

const POLICY_VIOLATION = 44
const READS = "ALLOW billing READ topic orders"
/** The last one looks like a write block. */
const ACLS = [
  "ALLOW shop ALL topic ord*",
  "ALLOW shop READ group shop",
  READS,
  "ALLOW old WRITE topic orders",
  "DENY old WRITE topic orders"
]
const FLOW = {
  "sync.acls": "all",
  "standby.read.only": true,
  "failover.strict": true,
  "group.protocol": "consumer",
  "sync.topic.acls.interval.seconds": 1
}

const assertOk = (report: { readonly ok: boolean }) => assert.isTrue(report.ok, JSON.stringify(report))
const quietly = Effect.provide(Logger.layer([]))

const makeWorld = Effect.gen(function*() {
  const world = yield* makeAccessWorld(FLOW, ...ACLS)
  const { clusters, east, west } = world
  clusters.append("orders", 0, "a")
  yield* clusters.runAs({}, { untilCaughtUp: true })
  yield* world.sync()
  const config = yield* clusters.config({})
  const all = { flow: null, topics: null }
  return {
    ...world,
    promote: (request = {}, onProgress = (_: string) => {}) =>
      quietly(promoteService(config, { ...all, force: false, dryRun: false, ...request }, onProgress)),
    reverse: quietly(reverseService(config, { ...all, stranded: null, dryRun: false })),
    resume: (request = {}) => setPaused(config, "resume", { ...all, ...request }),
    follow: (finding) => runRemedy({ loaded: config }, finding),
    /** The clusters on which the application may write. */
    writable: (topic = "orders") =>
      Object.entries({ east, west }).flatMap(([name, acls]) => acls.allows(`shop WRITE topic ${topic}`) ? [name] : [])
        .join(),
    assertOwnAclsKept: () => {
      assert.includeMembers([...east.stored.keys()], ACLS.map(parseAcl).map(aclKey))
      assert.isFalse(west.allows("old WRITE topic orders"))
    }
  }
})

describe("access during a failover", () => {
  itVirtual("follows the direction, and a round trip undoes no grant and no revocation", () =>
    Effect.gen(function*() {
      const { assess, clusters, east, promote, reverse, sync, west, writable } = yield* makeWorld
      yield* clusters.run
      assert.strictEqual(writable(), "east")
      assertOk(yield* promote())
      assert.strictEqual(writable(), "west")
      west.remove(READS)
      west.add("ALLOW late WRITE topic orders")
      assertOk(yield* reverse)
      yield* clusters.until("the new grant", () => east.has("ALLOW late WRITE topic orders"))
      assert.deepStrictEqual([writable(), east.allows("late WRITE topic orders")], ["west", false])
      const { flows: [refused] } = yield* promote({ to: "east" })
      assert.deepStrictEqual(
        refused!.findingDetails.flatMap(({ code, outcome }) => outcome === "stops" ? [code] : []),
        ["acl-revoked"]
      )
      assertOk(yield* promote({ to: "east", force: true }))
      assert.strictEqual(writable(), "east,west")
      assertOk(yield* reverse)
      yield* sync()
      assert.deepStrictEqual(
        [writable(), east.allows("late WRITE topic orders"), west.has(READS)],
        ["east", true, false]
      )
      const [revoked, ...others] = yield* assess()
      assert.deepStrictEqual([revoked?.code, others], ["acl-revoked", []])
      runAclCommand({ east, west }, revoked!.remedies[0]!.command!)
      assert.deepStrictEqual([yield* assess(), east.has(READS)], [[], false])
    }))

  itVirtual(
    "stays with the standby's own applications when the primary has lost its copies",
    () =>
      Effect.gen(function*() {
        const { assess, clusters, east, promote, reverse, west } = yield* makeWorld
        const own = ["ALLOW clerk READ topic invoices", "ALLOW clerk READ group clerk"]
        yield* clusters.run
        assertOk(yield* promote())
        west.add(...own)
        assertOk(yield* reverse)
        yield* clusters.until("the copies", () => own.every((acl) => east.has(acl)))
        assertOk(yield* promote({ to: "east" }))
        assertOk(yield* reverse)
        for (const acl of own) east.remove(acl)

        const listRevoked = Effect.map(assess(), (findings) => findings.filter(({ code }) => code === "acl-revoked"))
        const [revoked] = yield* listRevoked
        for (const { command } of listAlternatives(revoked!.remedies)[0]!) runAclCommand({ east, west }, command!)
        assert.deepStrictEqual([yield* listRevoked, own.filter((acl) => west.has(acl))], [[], own])
      })
  )

  itVirtual("is kept on both clusters if the operator restores a deleted copy", () =>
    Effect.gen(function*() {
      const { assertOwnAclsKept, assess, east, promote, reverse, sync, west } = yield* makeWorld
      assertOk(yield* promote())
      west.remove(READS)
      assertOk(yield* reverse)
      const [{ remedies }] = assertStoppedBy(yield* promote({ to: "east" }), "acl-revoked User:billing")
      runAclCommand({ east, west }, remedies.find(({ text }) => text === "To restore it instead").command)
      assertOk(yield* promote({ to: "east" }))
      assertOk(yield* reverse)
      yield* sync()
      assert.deepStrictEqual([yield* assess(), west.has(READS)], [[], true])
      assertOwnAclsKept()
    }))

  itVirtual(
    "stops promote while the target rejects an ACL, and is complete once it accepts it",
    () =>
      Effect.gen(function*() {
        const { east, promote, west, writable } = yield* makeWorld
        east.add("ALLOW late READ topic orders")
        west.reject = () => POLICY_VIOLATION
        const refused = yield* promote()
        const [{ message }] = assertStoppedBy(refused, "acl-sync-failed flow")
        assert.match(message, /"west" are not up to date: .*POLICY_VIOLATION/)
        assert.include(refused.flows[0]!.problems.join(), "--allow acl-sync-failed")
        assert.strictEqual(writable(), "east")
        west.reject = () => 0
        assertOk(yield* promote())
        assert.deepStrictEqual([writable(), west.allows("late READ topic orders")], ["west", true])
      })
  )

  itVirtual(
    "does not take an ACL for deleted if its sync was stopped while the target rejected it",
    () =>
      Effect.gen(function*() {
        const { assess, east, sync, west } = yield* makeWorld
        east.add("ALLOW late READ topic orders")
        const syncing = yield* Effect.forkChild(sync())
        west.reject = () => {
          syncing.interruptUnsafe()
          return POLICY_VIOLATION
        }
        yield* Fiber.await(syncing)
        assert.notInclude((yield* assess()).map(({ code }) => code), "acl-copy-deleted")
      })
  )

  itVirtual("promotes topics that were all empty when a job mirrored them", () =>
    Effect.gen(function*() {
      const { clusters } = yield* makeAccessWorld(FLOW, ...ACLS)
      yield* clusters.runAs({}, { untilCaughtUp: true })
      const request = { flow: null, topics: null, force: false, dryRun: false }
      assertOk(yield* quietly(promoteService(yield* clusters.config({}), request)))
    }))

  itVirtual(
    "blocks a new topic before it exists, and keeps a moved application's ACLs when the source drops them",
    () =>
      Effect.gen(function*() {
        const { clusters, east, promote, sync, west, writable } = yield* makeWorld
        const atCreation = new Set<string>()
        clusters.west.faults(({ apiKey, request }) => {
          const text = apiKey === createTopics.key ? JSON.stringify(request) : ""
          if (text.includes("orders-new") && text.includes(`"validateOnly":false`)) {
            atCreation.add(writable("orders-new"))
          }
          return null
        })
        clusters.east.createTopic("orders-new")
        yield* clusters.runAs({}, { untilCaughtUp: true })
        assert.deepStrictEqual([...atCreation], ["east"])
        assertOk(yield* promote({ topics: ["orders"] }))
        yield* sync()
        assert.deepStrictEqual([writable(), writable("orders-new")], ["west", "east"])
        east.remove(...ACLS)
        yield* sync()
        // The prefix also covers a topic of the standby, so it continues by name on the promoted topic.
        assert.deepStrictEqual(ACLS.filter((acl) => !west.has(acl)), ["ALLOW shop ALL topic ord*"])
        assert.deepStrictEqual([writable(), west.allows("shop READ topic orders")], ["west", true])
        assert.isFalse(west.allows("shop READ topic orders-new"))
      })
  )

  itVirtual("is unchanged by a promote that refuses after it has blocked the source", () =>
    Effect.gen(function*() {
      const { clusters, east, promote, writable } = yield* makeWorld
      const { ok } = yield* promote(
        {},
        (line) => line.includes("blocking writes") && clusters.append("orders", 0, "late")
      )
      assert.deepStrictEqual([ok, writable(), east.list().length], [false, "east", ACLS.length])
      assertOk(yield* promote())
    }))

  itVirtual("is taken back by resume, except from an application that still writes", () =>
    Effect.gen(function*() {
      const { assess, clusters, follow, promote, resume, sync, writable } = yield* makeWorld
      assertOk(yield* promote())
      const write = Effect.sync(() => clusters.west.append("orders", 0, [{ value: "test" }]))
      const writer = yield* Effect.forkChild(Effect.forever(Effect.delay(write, 200)))
      assert.match(
        (yield* resume({ passOver: true })).flows[0]!.notes.join(),
        /writes to orders are not blocked on "west"/
      )
      yield* Fiber.interrupt(writer)
      yield* sync()
      assert.deepStrictEqual(
        [writable(), (yield* assess()).map(({ code }) => code)],
        ["east,west", [
          "standby-written"
        ]]
      )
      yield* follow((yield* assess())[0])
      assert.deepStrictEqual([writable(), yield* assess()], ["east", []])
    }))

  itVirtual(
    "is handed over by a promote that is killed at any of its steps and run again",
    () =>
      Effect.gen(function*() {
        const steps = new Set<string>()
        assertOk(yield* (yield* makeWorld).promote({}, (line) => line.includes(": still ") || steps.add(line)))
        assert.includeMembers(
          [...steps],
          [`flow flow: blocking writes on "east"`, `flow flow: allowing writes on "west"`]
        )
        yield* Effect.forEach(
          steps,
          Effect.fnUntraced(function*(step) {
            const { assertOwnAclsKept, assess, east, follow, promote, sync, writable } = yield* makeWorld
            const reached = yield* Deferred.make<void>()
            const advised: Array<string | undefined> = []
            const onProgress: OnProgress = (line, remedies = []) => {
              advised.push(...remedies.map(({ command }) => command?.[1]))
              if (line !== step) return
              // A killed process cannot clean up.
              east.reject = () => POLICY_VIOLATION
              Deferred.doneUnsafe(reached, Effect.void)
            }
            yield* Effect.raceFirst(Deferred.await(reached), promote({}, onProgress))
            east.reject = () => 0
            yield* sync()
            assert.notStrictEqual(writable(), "east,west", step)
            if (step.endsWith("storing the state")) {
              assert.deepStrictEqual(advised, ["resume"])
              assert.deepStrictEqual((yield* assess()).map(({ code }) => code), ["primary-blocked"])
              yield* follow((yield* assess())[0])
              assert.deepStrictEqual([writable(), yield* assess()], ["east", []])
            }
            assertOk(yield* promote())
            assert.strictEqual(writable(), "west", step)
            assertOwnAclsKept()
          }),
          { concurrency: 5 }
        )
      })
  )
})

describe("a dry run", () => {
  itVirtual("finds the write blocks that the mirror may no longer remove", () =>
    Effect.gen(function*() {
      const { clusters, promote } = yield* makeWorld
      const request = { dryRun: true, force: true }
      assertOk(yield* promote(request))
      editResponses(clusters.west, describeCluster, (response) => ({ ...response, clusterAuthorizedOperations: 0 }))
      const [finding] = assertStoppedBy(yield* promote(request), "step-failed flow")
      assert.include(finding.message, "may not ALTER the cluster")
    }))
})
