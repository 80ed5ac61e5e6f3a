/** What an operator is told while a standby decays, and that it heals. Two processes run the file that `init` writes. */
import { inVirtualTime } from "../../../../kit/virtualTime.ts"
import { assert, describe, it } from "@effect/vitest"
import { Clock, Effect, Exit, Metric, Schema, Scope } from "effect"
import { renderPromote } from "../../../../../src/cli/promoteCommand.ts"
import { renderStatus } from "../../../../../src/cli/statusCommand.ts"
import { StatusDocument } from "../../../../../src/metrics/status.ts"
import { prometheusText } from "../../../../../src/metrics/text.ts"
import { controlTopicName } from "../../../../../src/flow/control/controlLog.ts"
import { decodeRecords } from "../../../../../src/kafka/wire/batch/records.ts"
import { createTopics } from "../../../../../src/kafka/wire/messages/createTopics.ts"
import { joinGroup } from "../../../../../src/kafka/wire/messages/joinGroup.ts"
import { denyCommits } from "../../../service/worldGroups.ts"
import * as codes from "../../../../../src/kafka/wire/protocol/errorCodes.ts"
import { installAcls } from "../../../../kit/embedded/acls.ts"
import { editResponses } from "../../../../kit/embedded/intercept.ts"
import { rejectWrites } from "../../../../kit/embedded/rejectWrites.ts"
import { listCodes, makeRecoveryWorld } from "../../../commands/recoveryWorld.ts"
import { SourceEndRecord } from "../../../../../src/flow/state/knownEnds.ts"

const HOUR_MS = 3_600_000

const shiftClock = (clock: Clock.Clock, byMs: number): Clock.Clock =>
  Object.assign(Object.create(clock), {
    currentTimeMillisUnsafe: () => clock.currentTimeMillisUnsafe() + byMs,
    currentTimeMillis: Effect.map(clock.currentTimeMillis, (ms) => ms + byMs)
  })

const startProcess = Effect.fnUntraced(function*(world, skewMs = 0) {
  const scope = yield* Scope.fork(yield* Effect.scope)
  const clock = shiftClock(yield* Clock.Clock, skewMs)
  const registry = new Map()
  const inProcess = (effect) =>
    effect.pipe(Effect.provideService(Metric.MetricRegistry, registry), Effect.provideService(Clock.Clock, clock))
  const service = yield* inProcess(Scope.provide(world.start, scope))
  const status = () => Effect.runSync(inProcess(service.status))
  const flow = () => status().flows[0]
  return {
    flow,
    isReady: () => flow().failover?.ready === true,
    leads: () => flow().groups.length > 0,
    find: (wanted: string) => flow().failover?.findings.find(({ code }) => code === wanted),
    text: () => renderStatus(Schema.decodeUnknownSync(StatusDocument)(status()), "brief"),
    metrics: inProcess(prometheusText),
    stop: inProcess(Scope.close(scope, Exit.void))
  }
})

/** The second process's clock is two hours behind. */
const startStandby = Effect.fnUntraced(function*(world) {
  const leader = yield* startProcess(world)
  yield* world.until(leader.leads)
  const other = yield* startProcess(world, -2 * HOUR_MS)
  const untilBoth = (test) => world.until(() => test(leader) && test(other))
  const untilReady = untilBoth(({ isReady }) => isReady())
  yield* untilReady
  const untilNamed = (code: string) => untilBoth(({ find, isReady }) => find(code) !== undefined && !isReady())
  return { leader, other, untilBoth, untilReady, untilNamed }
})

const test = (name: string, body) => it(name, () => inVirtualTime(Effect.gen(body)))

describe("a standby", () => {
  test("stays ready in every process while all is well, and writes only heartbeats", function*() {
    const world = yield* makeRecoveryWorld()
    const { leader, other } = yield* startStandby(world)
    const { batches } = world.west.log(controlTopicName(leader.flow().name), 0)
    const before = batches.length
    for (let second = 0; second < 200; second++) {
      yield* Effect.sleep("1 second")
      assert.deepStrictEqual([leader.isReady(), other.isReady()], [true, true])
    }
    assert.deepStrictEqual(other.flow().failover.groups, [{ group: "app", moved: false, topics: ["orders"] }])
    assert.approximately(batches.length - before, 10, 1)
  })

  for (const protocol of ["consumer", "share"]) {
    test(`is not ready and reports no lag while one source broker is silent, and heals (${protocol})`, function*() {
      const world = yield* makeRecoveryWorld([], { "group.protocol": protocol }, 2)
      world.east.grow("orders", 2)
      const { leader, other, untilReady } = yield* startStandby(world)
      const broker = world.east.state.topics.get("orders").partitions[0].leader
      world.east.freezeBroker(broker)
      world.east.write("orders", "de")
      yield* Effect.sleep("30 seconds")
      for (const one of [leader, other]) {
        assert.isFalse(one.isReady())
        assert.include(one.find("lag-unknown").message, "orders-0")
        assert.deepInclude(one.flow(), { lagSeconds: null, secondsAtRisk: null })
        assert.notMatch(yield* one.metrics, /^onceover_(lag_seconds|lag_records.*partition="0"|failover_at_risk)/m)
        assert.match(yield* one.metrics, /^onceover_failover_findings\{.*lag-unknown.*\} 1$/m)
      }
      world.east.thawBroker(broker)
      yield* world.east.consumeThrough("app", "orders", "d")
      yield* untilReady
      yield* world.until(() => world.west.unread("app", "orders") === "e")
    })
  }

  const { INVALID_TIMESTAMP, TOPIC_AUTHORIZATION_FAILED } = codes
  for (const [reason, code] of Object.entries({ INVALID_TIMESTAMP, TOPIC_AUTHORIZATION_FAILED })) {
    test(`is not ready while its control topic rejects writes with ${reason}, and heals`, function*() {
      const world = yield* makeRecoveryWorld()
      const { leader, other, untilReady } = yield* startStandby(world)
      const acceptWrites = rejectWrites(world.west, controlTopicName(leader.flow().name), code)
      yield* world.until(() => other.find("leader-missing") !== undefined)
      assert.deepStrictEqual([leader.isReady(), other.isReady()], [false, false])
      assert.include(leader.find("control-topic-unusable").message, reason)
      yield* world.run("promote --force", 1)
      if (reason === "INVALID_TIMESTAMP") {
        // A process that does not lead tests its own writes only this often.
        yield* Effect.sleep("5 minutes")
        assert.include(other.find("control-topic-unusable").message, reason)
      }
      acceptWrites()
      yield* untilReady
      yield* world.run("promote --force")
    })
  }

  test("is not ready while the target is silent, and heals", function*() {
    const world = yield* makeRecoveryWorld()
    const { untilNamed, untilReady } = yield* startStandby(world)
    world.west.freezeBroker(1)
    yield* untilNamed("control-topic-unusable")
    world.west.thawBroker(1)
    yield* untilReady
  })

  test("does not take a stopped leader's verdict for current", function*() {
    const world = yield* makeRecoveryWorld()
    const { leader, other } = yield* startStandby(world)
    editResponses(world.west, joinGroup, (response) => ({ ...response, errorCode: codes.NOT_COORDINATOR }))
    yield* leader.stop
    const late = yield* startProcess(world)
    yield* world.until(() => {
      assert.isFalse(late.isReady())
      return [other, late].every(({ find }) => find("leader-missing") !== undefined)
    })
  })

  test("names a group whose offsets the target rejects, with the time of its last sync", function*() {
    const world = yield* makeRecoveryWorld()
    const { leader, untilNamed, untilReady } = yield* startStandby(world)
    world.west.faults(denyCommits)
    world.east.write("orders", "de")
    yield* world.until(() => world.west.read("orders") === "abcde")
    yield* world.east.consumeThrough("app", "orders", "d")
    const consumedAt = new Date(yield* Clock.currentTimeMillis).toISOString()
    yield* untilNamed("sync-stalled")
    const [{ ready, syncedAt }] = leader.flow().groups
    assert.deepStrictEqual([ready, syncedAt <= consumedAt], [false, true])
    assert.include((yield* world.run("promote --force --dry-run")).find("sync-stalled", "app").message, syncedAt)
    world.west.faults(() => null)
    yield* untilReady
    assert.strictEqual(world.west.unread("app", "orders"), "e")
  })

  test("names a partition that no process advances, but not a paused one without waiting records", function*() {
    const world = yield* makeRecoveryWorld(["audit"])
    const { leader, untilNamed, untilReady } = yield* startStandby(world)
    yield* world.run("pause --topic audit")
    const acceptWrites = rejectWrites(world.west, "orders", codes.TOPIC_AUTHORIZATION_FAILED)
    world.east.write("orders", "d")
    yield* untilNamed("partition-stalled")
    const stalled = leader.flow().failover.findings.filter(({ code }) => code === "partition-stalled")
    assert.deepStrictEqual(stalled.map(({ subject }) => subject.name), ["orders"])
    assert.match(stalled[0].remedies[0].text, /the log of instance \d+ at /)
    acceptWrites()
    yield* untilReady
  })

  test("is not ready while the target refuses to create a new topic, and heals", function*() {
    const world = yield* makeRecoveryWorld()
    const { leader, untilNamed, untilReady } = yield* startStandby(world)
    const topics = [{ name: "audit", errorCode: codes.TOPIC_AUTHORIZATION_FAILED, errorMessage: "denied" }]
    world.west.faults(({ apiKey }) => apiKey === createTopics.key ? { kind: "answer", response: { topics } } : null)
    world.east.write("audit", "a")
    yield* untilNamed("sync-stalled")
    assert.include(leader.find("sync-stalled").message, "audit")
    world.west.faults(() => null)
    yield* untilReady
    yield* world.until(() => world.west.read("audit") === "a")
  })

  test("keeps a finding through the source's death, a command, a new leader and its own end", function*() {
    const world = yield* makeRecoveryWorld([], { "sync.acls": "all" })
    const [east, west] = [installAcls(world.east), installAcls(world.west)]
    east.add("ALLOW fixed READ topic orders", "ALLOW billing READ topic orders")
    const { leader, other, untilNamed, untilReady } = yield* startStandby(world)
    east.users.add("fixed")
    yield* untilNamed("user-missing")
    west.users.add("fixed")
    yield* untilReady
    east.users.add("billing")
    yield* untilNamed("user-missing")

    world.east.stopBroker(1)
    yield* Effect.sleep("2 minutes")
    yield* world.run("pause")
    yield* leader.stop
    yield* Effect.sleep("3 minutes")
    assert.match(other.find("user-missing").message, /^found at \S+Z: user billing cannot log in/)
    yield* other.stop

    const dryRun = yield* world.run("promote --force --dry-run")
    const text = renderPromote({ ok: true, force: true, dryRun: true, flows: dryRun.flows })
    assert.match(text, /found at \S+Z: user billing cannot log in .*\n.*run:\n +kafka-configs\.sh/)
    assert.match(text, /the service last reported at \S+Z \(\d+ s ago\); every group was synced at \S+Z or later/)
    assert.notMatch(text, /No finding|user fixed/)
    for (let attempt = 0; attempt < 2; attempt++) {
      assert.lengthOf(listCodes(yield* world.run("promote --force")).filter((code) => code === "user-missing"), 1)
    }
  })

  for (const protocol of ["consumer", "share"]) {
    test(`has one dated headline per outage in every process, and a command that works (${protocol})`, function*() {
      const world = yield* makeRecoveryWorld(["audit"], { "group.protocol": protocol })
      const { leader, other, untilBoth } = yield* startStandby(world)
      const outages = [
        ["east", "stopBroker", "startBroker", `the source "east" is unreachable`],
        ["west", "freezeBroker", "thawBroker", `the target "west" does not respond`]
      ]
      for (const [cluster, fail, heal, expected] of outages) {
        const failedAtMs = yield* Clock.currentTimeMillis
        world[cluster][fail](1)
        world.east.write("orders", "d")
        yield* Effect.sleep("3 minutes")
        for (const { flow, text } of [leader, other]) {
          assert.deepStrictEqual(flow().summary.causes.map(({ headline }) => headline), [expected], text())
        }
        const { causes: [{ since }], nextSteps } = leader.flow().summary
        assert.approximately(Date.parse(since), failedAtMs, 20_000)
        if (cluster === "east") yield* world.run(nextSteps.at(-1).text.replace(/^onceover (\S+) \S+/, "$1"))
        world[cluster][heal](1)
        yield* untilBoth(({ flow, isReady }) => isReady() && flow().summary.causes.length === 0)
      }
    })
  }

  test("says after a forced promotion which cluster is primary, and how to protect it again", function*() {
    const world = yield* makeRecoveryWorld()
    const { leader, other, untilBoth, untilNamed } = yield* startStandby(world)
    world.east.stopBroker(1)
    yield* Effect.sleep("2 minutes")
    const keys = world.west.log(controlTopicName(leader.flow().name), 0).batches
      .flatMap(({ view }) => decodeRecords(view)).map(({ key }) => String(key))
    assert.lengthOf(keys.filter(SourceEndRecord.isKey), 1, "only the leader stores the last known lag")
    yield* world.run("promote --force")
    yield* untilNamed("primary-unprotected")
    for (const wait of ["0 seconds", "2 minutes"]) {
      yield* Effect.sleep(wait)
      for (const { text } of [leader, other]) {
        assert.match(
          text(),
          /^Flow \S+ has failed over: "west" is the primary, and it is unprotected[^]*\n  next .*run:\n +onceover reverse/
        )
        assert.notMatch(text(), /needs attention|: problem|blocked/, text())
      }
    }
    const advice = leader.find("primary-unprotected")
    world.west.write("orders", "d")
    world.east.startBroker(1)
    yield* world.follow(advice)
    yield* world.until(() => world.east.read("orders") === "abcd")
    yield* untilBoth(({ text }) => text().startsWith("Every flow is running") && text().includes("failover   ready"))

    world.east.stopBroker(1)
    yield* Effect.sleep("1 minute")
    assert.notMatch(leader.text(), /onceover (reverse|promote)/)
  })
})
