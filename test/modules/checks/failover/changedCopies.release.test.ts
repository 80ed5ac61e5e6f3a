/** Something other than the mirror changes a copy. No command and no verdict may call that copy complete until it is. */
import { inVirtualTime } from "../../../kit/virtualTime.ts"
import { assert, describe, it } from "@effect/vitest"
import { Clock, Effect } from "effect"
import type { Finding } from "../../../../src/flow/findings/finding.ts"
import { listAlternatives } from "../../../../src/flow/findings/remedy.ts"
import { decodeRecords } from "../../../../src/kafka/wire/batch/records.ts"
import { incrementalAlterConfigs } from "../../../../src/kafka/wire/messages/incrementalAlterConfigs.ts"
import { TOPIC_AUTHORIZATION_FAILED } from "../../../../src/kafka/wire/protocol/errorCodes.ts"
import { intercept } from "../../../kit/embedded/intercept.ts"
import { listCodes, makeRecoveryWorld, watchVerdict, type World } from "../../commands/recoveryWorld.ts"

const PREFIXED = { "replication.policy": "default", "failover.strict": false }

/** The steps that repair a copy in place. They follow the remedy that replaces it. */
const listInPlace = ({ remedies }: Pick<Finding, "remedies">) => listAlternatives(remedies).slice(1).flat()

/** "prices" has four values of one key. They are mirrored, and were found equal. */
const makeWorld = Effect.fnUntraced(function*(settings = {}) {
  const world = yield* makeRecoveryWorld([], { "sync.topic.configs.interval.seconds": 2, ...settings })
  const { catchUp, east, run, west } = world
  const copy = "replication.policy" in settings ? "east.prices" : "prices"
  east.createTopic("prices")
  const timestampMs = (yield* Clock.currentTimeMillis) - 3_600_000
  for (const values of ["abc", "d"]) {
    for (const value of values) east.append("prices", 0, [{ key: "k", value, timestampMs }])
    yield* catchUp
  }
  yield* run("verify --incremental")
  const configOf = (name: string) => west.state.settings.get(`topic:${copy}`)?.get(name)
  return {
    ...world,
    copy,
    configOf,
    /** Removes all but the last value from the copy, as the log cleaner does. */
    clean: () => west.punchHole(copy, 0, 0, west.offsetOf(copy, "c"))
  }
})

describe("a config that lets the broker delete copies", () => {
  it.each([{}, PREFIXED])(
    "is a finding until the lost records are mirrored again and compared (%j)",
    (settings) =>
      inVirtualTime(Effect.gen(function*() {
        const world = yield* makeWorld(settings)
        const { clean, configOf, copy, follow, run, until, west } = world
        yield* Effect.scoped(Effect.gen(function*() {
          const awaitVerdict = yield* watchVerdict(world)
          yield* awaitVerdict(true)
          west.configure("topic", copy, { "cleanup.policy": "compact" })
          clean()
          yield* until(() => configOf("cleanup.policy") !== "compact")
          assert.include((yield* awaitVerdict(false)).findings[0]!.message, "cleanup.policy=compact")
        }))
        assert.strictEqual((yield* run("promote", 1)).find("differences", "prices").records, 3)
        const forced = yield* run("promote --force --dry-run")
        assert.lengthOf(listCodes(forced).filter((code) => code === "copy-changed"), 1)

        const awaitVerdict = yield* watchVerdict(world)
        const [compare, replay, compareAgain] = listInPlace((yield* awaitVerdict(false)).findings[0]!)
        assert.strictEqual((yield* follow({ remedies: [compare!] }, 1)).flows[0].partitions[0].lost, 3)
        yield* follow({ remedies: [replay!] })
        yield* until(() => west.read(copy) === "dabcd")
        assert.include(listCodes(yield* run("check")), "copy-changed")
        yield* follow({ remedies: [compareAgain!] })
        yield* awaitVerdict(true)
        yield* run("verify --incremental")
        const { flows } = yield* run("verify --incremental --topics prices")
        assert.strictEqual(flows[0].partitions[0].earlier.records, 4)
        yield* run("promote")
      }))
  )

  it.each([["retention.ms", "1000"], ["retention.bytes", "1"], ["cleanup.policy", "compact,delete"]])(
    "needs only a whole comparison if it has deleted nothing (%s=%s), each time it is set",
    (name, value) =>
      inVirtualTime(Effect.gen(function*() {
        const { catchUp, configOf, run, west } = yield* makeWorld()
        for (let round = 0; round < 2; round++) {
          west.configure("topic", "prices", { [name]: value })
          ;(yield* run("check")).find("copy-changed", "prices")
          yield* catchUp
          assert.notStrictEqual(configOf(name), value)
          for (const line of ["verify --from 2", "verify --topics orders", "promote --dry-run"]) yield* run(line)
          ;(yield* run("check")).find("copy-changed", "prices")
          const { flows } = yield* run("verify --incremental --topics prices")
          assert.strictEqual(flows[0].partitions[0].source.records, 4)
          assert.notInclude(listCodes(yield* run("check")), "copy-changed")
        }
      }))
  )

  it.each(["cleanup.policy", "retention.ms"])(
    "explains no missing record, while it is set or after it was reverted by hand (%s)",
    (name) =>
      inVirtualTime(Effect.gen(function*() {
        const { clean, run, west } = yield* makeWorld()
        const [harmful, usual] = name === "cleanup.policy" ? ["compact", "delete"] : ["1000", "604800000"]
        west.configure("topic", "prices", { [name]: harmful })
        if (name === "cleanup.policy") clean()
        else west.expireBefore("prices", "d")
        for (const value of [harmful, usual]) {
          west.configure("topic", "prices", { [name]: value })
          const { flows } = yield* run("promote --dry-run --topic prices", 1)
          assert.strictEqual(flows[0].findingDetails[0].records, 3)
        }
        assert.strictEqual((yield* run("verify --incremental --topics prices", 1)).flows[0].partitions[0].lost, 3)
      }))
  )

  it.each(["before", "after"])(
    "is not hidden by a replay of the last records %s the damage",
    (when) =>
      inVirtualTime(Effect.gen(function*() {
        const { catchUp, clean, follow, run, west } = yield* makeWorld()
        const replayLast = Effect.andThen(run("replay --topic prices --from 3 --yes"), catchUp)
        if (when === "before") yield* replayLast
        west.configure("topic", "prices", { "cleanup.policy": "compact" })
        clean()
        yield* catchUp
        if (when === "after") yield* replayLast
        assert.strictEqual(west.read("prices"), "dd")
        yield* run("verify --incremental --topics prices", 1)
        ;(yield* run("promote", 1)).find("not-compared", "prices")
        const [, replay, compare] = listInPlace((yield* run("check")).find("copy-changed", "prices"))
        yield* follow({ remedies: [replay!] })
        yield* catchUp
        yield* follow({ remedies: [compare!] })
        assert.notInclude(listCodes(yield* run("check")), "copy-changed")
        yield* run("promote")
        assert.strictEqual(west.read("prices"), "ddabcd")
      }))
  )

  it("no longer explains a deletion once the operator has stopped pinning it", () =>
    inVirtualTime(Effect.gen(function*() {
      const { configure, run, west } = yield* makeWorld({ "topic.settings.pinned": { prices: ["retention.ms"] } })
      west.configure("topic", "prices", { "retention.ms": "1000" })
      west.expireBefore("prices", "b")
      yield* run("verify --incremental")
      assert.notInclude(listCodes(yield* run("check")), "copy-changed")
      yield* configure({ "topic.settings.pinned": {} })
      west.configure("topic", "prices", { "retention.ms": "604800000" })
      assert.strictEqual((yield* run("promote", 1)).find("copies-deleted", "prices").records, 1)
    })))

  it("is not hidden by an earlier compaction of the source", () =>
    inVirtualTime(Effect.gen(function*() {
      const { catchUp, clean, east, run, west } = yield* makeWorld()
      east.punchHole("prices", 0, 0, 0)
      west.configure("topic", "prices", { "cleanup.policy": "compact" })
      clean()
      yield* run("verify", 1)
      yield* catchUp
      assert.strictEqual((yield* run("promote", 1)).find("differences", "prices").records, 2)
    })))

  it.each([{}, PREFIXED])(
    "is no finding if the target only has yet to follow the source (%j)",
    (settings) =>
      inVirtualTime(Effect.gen(function*() {
        const { catchUp, configOf, east, run } = yield* makeWorld(settings)
        for (const [policy, ms] of [["compact", "1000"], ["delete", "900000000"]] as const) {
          east.configure("topic", "prices", { "cleanup.policy": policy, "retention.ms": ms })
          assert.notInclude(listCodes(yield* run("check")), "copy-changed")
          yield* catchUp
          assert.strictEqual(configOf("retention.ms"), ms === "1000" ? "600000" : ms)
          assert.notInclude(listCodes(yield* run("check")), "copy-changed")
        }
      }))
  )

  it.each([
    ["delete", "compact", false],
    ["compact", "delete", true]
  ])(
    "is reported for a copy that the operator has created with %s instead of %s: %s",
    (onTarget, onSource, isReported) =>
      inVirtualTime(Effect.gen(function*() {
        const { catchUp, east, run, west } = yield* makeRecoveryWorld()
        east.createTopic("users", { settings: { "cleanup.policy": onSource } })
        west.createTopic("users", { settings: { "cleanup.policy": onTarget } })
        east.write("users", "abc")
        yield* catchUp
        assert.strictEqual(listCodes(yield* run("check")).includes("copy-changed"), isReported)
      }))
  )

  it("is reported if it has deleted a copy before the first sync", () =>
    inVirtualTime(Effect.gen(function*() {
      const { catchUp, configure, east, run, west } = yield* makeRecoveryWorld([], {
        "sync.topic.configs.enabled": false
      })
      east.createTopic("users", { settings: { "cleanup.policy": "compact" } })
      west.createTopic("users")
      east.write("users", "abc")
      yield* catchUp
      west.expireBefore("users", "b")
      yield* configure({ "sync.topic.configs.enabled": true })
      yield* catchUp
      assert.include(listCodes(yield* run("check")), "copy-changed")
    })))

  it("is a default that was lowered on the target, and not one that was raised on the source", () =>
    inVirtualTime(Effect.gen(function*() {
      const { catchUp, configOf, east, run, west } = yield* makeWorld()
      east.configure("broker", "", { "retention.ms": "900000000" })
      assert.notInclude(listCodes(yield* run("check")), "copy-changed")
      yield* catchUp
      assert.strictEqual(configOf("retention.ms"), "900000000")
      assert.notInclude(listCodes(yield* run("check")), "copy-changed")
      west.configure("broker", "", { "retention.bytes": "1" })
      yield* catchUp
      assert.include((yield* run("check")).find("copy-changed", "prices").message, "retention.bytes=1")
    })))

  it.each(["lacks ALTER_CONFIGS", "was reversed"])(
    "outlasts a comparison if the flow %s, and ends once the operator has reverted it as advised",
    (why) =>
      inVirtualTime(Effect.gen(function*() {
        const { catchUp, east, follow, run, west } = yield* makeWorld({ "failover.strict": false })
        const standby = why === "was reversed" ? east : west
        if (standby === east) {
          for (const line of ["promote", "reverse"]) yield* run(line)
          yield* catchUp
        } else {
          intercept(west, incrementalAlterConfigs, ({ request: { resources } }) => ({
            responses: resources.map((one) => ({ ...one, errorCode: TOPIC_AUTHORIZATION_FAILED, errorMessage: null }))
          }))
        }
        standby.configure("topic", "prices", { "retention.ms": "86400000" })
        for (let round = 0; round < 2; round++) {
          yield* catchUp
          yield* run("verify --topics prices")
        }
        const [revert, compare] = listInPlace((yield* run("check")).find("copy-changed", "prices"))
        const words = revert!.command!.join(" ")
        assert.include(words, `kafka-configs.sh --bootstrap-server ${standby.bootstrap}`)
        assert.include(words, "--entity-name prices --delete-config retention.ms")
        yield* catchUp
        standby.state.settings.get("topic:prices")!.delete("retention.ms")
        assert.include(listCodes(yield* run("check")), "copy-changed")
        yield* follow({ remedies: [compare!] })
        yield* catchUp
        assert.notInclude(listCodes(yield* run("check")), "copy-changed")
      }))
  )
})

describe("keys that a test has changed in a compacted copy", () => {
  /** The last value of each key. */
  const readKeys = ({ log }: World["east"]) => {
    const records = log("users", 0).batches.flatMap(({ view }) => view.isControl ? [] : decodeRecords(view))
    const last = new Map(records.map(({ key, value }) => [String(key), value]))
    return [...last].flatMap(([key, value]) => value === null ? [] : [`${key}=${value}`]).sort()
  }

  it.each([
    ["overwritten, deleted and added", false, [{ key: "a", value: "test" }, { key: "b", value: null }, { key: "z" }]],
    ["deleted", false, [{ key: "b", value: null }]],
    ["added after promote --force", true, [{ key: "z" }]]
  ])(
    "are a finding until its remedy has repaired them: %s",
    (_, wasPromoted, strays) =>
      inVirtualTime(Effect.gen(function*() {
        const world = yield* makeRecoveryWorld()
        const { catchUp, east, follow, run, west } = world
        for (const topic of ["users", "untouched"]) {
          east.createTopic(topic, { settings: { "cleanup.policy": "compact" } })
          east.write(topic, "abc")
        }
        yield* catchUp
        yield* run("verify --incremental")
        if (wasPromoted) yield* run("promote --force")
        west.append("users", 0, strays.map((stray) => ({ value: "added", ...stray })))
        west.write("orders", "x")
        yield* run("resume --pass-over")
        assert.strictEqual((yield* run("promote", 1)).find("differences", "users").records, strays.length)

        const awaitVerdict = yield* watchVerdict(world)
        const problems = (yield* awaitVerdict(false)).findings.filter(({ outcome }) => outcome === "stops")
        assert.deepStrictEqual(problems.map(({ code, subject }) => `${code} ${subject.name}`), ["copy-changed users"])
        const [replay, listKeys, compare] = listInPlace(problems[0]!).map((remedy) => ({ remedies: [remedy] }))
        yield* follow(replay!)
        yield* world.until(() => west.read("users").endsWith("abc"))
        const hasAddedKey = strays.some(({ key }) => key === "z")
        yield* follow(listKeys!, hasAddedKey ? 1 : 0)
        if (hasAddedKey) {
          yield* follow(compare!, 1)
          yield* run("keys --topic users --delete")
        }
        yield* world.until(() => String(readKeys(west)) === "a=a,b=b,c=c")
        yield* follow(compare!)
        yield* awaitVerdict(true)
        yield* run("promote")
      }))
  )
})
