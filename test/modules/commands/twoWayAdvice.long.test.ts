/** An operator who follows each finding in a file that mirrors both ways comes to an end, and repeats no step. */
import { assert } from "@effect/vitest"
import { Effect } from "effect"
import { readFileSync, writeFileSync } from "node:fs"
import { parse, stringify } from "yaml"
import { loadConfig } from "../../../src/config/load.ts"
import { startService } from "../../../src/service/service.ts"
import type { Plain } from "../../kit/configFile.ts"
import { itVirtual } from "../../kit/virtualTime.ts"
import { makeRecoveryWorld, type World } from "./recoveryWorld.ts"

const HEADER = "provenance.header.enabled"
const SYNC = "sync.group.offsets.enabled"
const ACTIVE_ACTIVE = { "sync.acls": undefined, "standby.read.only": undefined, [HEADER]: true }

/** They need no change: they are about the applications, a flow that has not run, and the prefixed copies that are not sent back. */
const UNRELATED = new Set(["read-committed-needed", "nothing-to-mirror", "topic-left-out"])

const editFlows = ({ config }: World, edit: (flows: Array<Plain>) => void): void => {
  const file = parse(readFileSync(config().path, "utf8"))
  edit(file.flows)
  writeFileSync(config().path, stringify(file))
}

/** What `check` reports about each flow. */
const listOpen = Effect.fnUntraced(function*({ run }: World, exitCode = 0) {
  const { flows } = yield* run("check", exitCode)
  return flows.flatMap(({ findingDetails = [], runFindings }, index: number) =>
    [...findingDetails, ...runFindings].filter(({ code, severity }) => severity !== "note" && !UNRELATED.has(code))
      .map((finding) => ({ ...finding, index }))
  )
})

/** The first change to the file that the finding advises. */
const toChange = ({ code, message, remedies, subject }): Plain => {
  for (const { text } of remedies) {
    const [, key, value] = /[Ss]et ([\w.]+): (\w+)/.exec(text) ?? []
    if (key !== undefined) return { [key]: parse(value!) }
    if (text.includes("the group to groups.exclude")) return { "groups.exclude": [subject.name] }
  }
  return assert.fail(`${code} advises no change: ${message}`)
}

/** Returns the steps that it took, in both flows. */
const followAdvice = Effect.fnUntraced(function*(world: World) {
  const steps: Array<string> = []
  for (let [finding] = yield* listOpen(world); finding !== undefined; [finding] = yield* listOpen(world)) {
    const change = toChange(finding)
    const step = `flow ${finding.index}: ${Object.keys(change)}`
    assert.notInclude(steps, step, finding.code)
    steps.push(step)
    editFlows(world, (flows) => Object.assign(flows[finding.index]!, change))
  }
  return steps
})

itVirtual.each([
  { [SYNC]: true },
  { [SYNC]: true, "delivery.guarantee": "at-least-once", "group.protocol": "consumer" },
  { [SYNC]: false },
  { [SYNC]: true, "failover.enabled": false },
  { [SYNC]: false, "replication.policy": "default" },
  { [SYNC]: true, "replication.policy": "default", [HEADER]: false }
])("the advice ends with healthy flows, from %j", (settings) =>
  Effect.gen(function*() {
    const world = yield* makeRecoveryWorld([], { ...ACTIVE_ACTIVE, ...settings })
    yield* world.addOppositeFlow
    // The flow from west finds its topic in the second run.
    yield* Effect.andThen(world.catchUp, world.catchUp)
    assert.isAtMost((yield* followAdvice(world)).length, 4)
    const { status } = yield* startService(yield* loadConfig(world.config().path, {}), {})
    const { flows } = yield* Effect.delay(status, "70 seconds")
    assert.deepStrictEqual(flows.flatMap(({ summary }) => summary.causes), [])
    if (!("failover.enabled" in settings)) yield* world.run("promote --to west --dry-run")
  }))

itVirtual("the advice ends a loop before the first run", () =>
  Effect.gen(function*() {
    const world = yield* makeRecoveryWorld([], { ...ACTIVE_ACTIVE, [HEADER]: false, "groups.exclude": ["app"] })
    yield* world.addOppositeFlow
    assert.include(yield* followAdvice(world), `flow 0: ${HEADER}`)
  }))

itVirtual("group sync is not advised against while a one-way topic needs it", () =>
  Effect.gen(function*() {
    const world = yield* makeRecoveryWorld(["stock"], ACTIVE_ACTIVE)
    yield* world.addOppositeFlow
    editFlows(world, (flows) => Object.assign(flows[1]!, { topics: ["orders"], "delivery.guarantee": "at-least-once" }))
    const { remedies } = (yield* listOpen(world)).find(({ code }) => code === "two-way-groups")
    assert.notInclude(JSON.stringify(remedies), SYNC)
  }))

itVirtual(
  "the advice to restore a deleted topic without the header meets no advice to add it",
  () =>
    Effect.gen(function*() {
      const world = yield* makeRecoveryWorld([], { ...ACTIVE_ACTIVE, [SYNC]: false })
      yield* world.catchUp
      world.east.remove("orders")
      yield* world.addOppositeFlow
      const { remedies } = (yield* listOpen(world, 1)).find(({ code }) => code === "origin-deleted")
      assert.include(remedies[0].text, `remove it from this file, and set ${HEADER}: false`)
      editFlows(world, (flows) => flows.splice(0, 2, { ...flows[1], [HEADER]: false }))
      assert.deepStrictEqual(yield* listOpen(world), [])
      yield* (yield* startService(yield* loadConfig(world.config().path, {}), { untilCaughtUp: true })).ended
      assert.strictEqual(world.east.read("orders"), "abc")
    })
)
