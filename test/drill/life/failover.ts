/** Moves all clients to the other cluster and restores protection, as the recovery guide says, and judges the result. */
import { Effect } from "effect"
import { endTransactions, stopConsumers } from "../applications.ts"
import type { Invocation } from "../invocation.ts"
import { runCommand } from "../operator.ts"
import { stopFaults } from "../recovery.ts"
import type { StepOf } from "../steps.ts"
import { toValues } from "../view.ts"
import type { World } from "../world.ts"
import { listDifferences, listUnmirroredCodes } from "./comparison.ts"
import type { LiveTopic } from "./life.ts"
import { insist } from "./remedies.ts"
import { listEntries, readImage } from "./topicImage.ts"
import { noticeEmptyCopy, writeRecord } from "./users.ts"

const POLL_MS = 2000
/** They outlast the session and the record locks of a killed process. */
const MAX_POLLS = 45

/** onceover never changes the primary: it neither undoes a config nor brings back a deleted topic. */
const judgePrimary = Effect.fnUntraced(function*(world: World) {
  for (const topic of world.life.topics) {
    yield* noticeEmptyCopy(world, topic)
    const { configs, name } = topic
    const image = yield* readImage(world.clients[world.life.primary], name)
    if ((image === null) !== (configs === null)) {
      world.fail({ invariant: 8, rule: "created or deleted a topic on the primary", detail: name })
    }
    const [changed] = configs?.entries().find(([key, value]) => image !== null && image.configs.get(key) !== value) ??
      []
    if (changed !== undefined) {
      world.fail({ invariant: 8, rule: "changed a config on the primary", detail: `${changed} of ${name}` })
    }
  }
})

const judgeHandOver = Effect.fnUntraced(function*(world: World, command: Invocation, topic: LiveTopic) {
  const { failovers, primary, standby } = world.life
  const { route } = world.oracles[0]!
  const old = yield* readImage(world.clients[primary], topic.name)
  const now = yield* readImage(world.clients[standby], topic.name)
  for (const { codes, isLeftover, items, subject, what } of old === null ? [] : listDifferences(topic, old, now)) {
    if (isLeftover !== true) topic.hazards.add("stranded")
    if (command.has("--force") || command.names(route, topic.name, ...listUnmirroredCodes(topic))) continue
    if (command.names(route, subject, ...codes)) continue
    const detail = `${subject}: ${items.join(", ")}`
    if (failovers === 0) world.fail({ invariant: 7, rule: `promote left ${what} behind, unnamed`, detail })
    else world.fail({ invariant: 8, rule: `a round trip lost ${what}`, detail })
  }
  // The new primary may have only its predecessor, which looks the same if both are empty.
  if (command.has("--force") && topic.wasRecreated) topic.hazards.add("stranded")
  topic.startOver(now?.configs)
  topic.deletedValues.clear()
  topic.wasOwnTopic = old === null && now !== null && standby === "west"
})

export const failOver = Effect.fnUntraced(function*(world: World, { accepts = false, isForced }: StepOf<"failOver">) {
  const { life } = world
  if (!life.isProtected || !world.oracles[0]!.isStarted) return
  yield* judgePrimary(world)
  yield* stopConsumers(world)
  yield* endTransactions(world, true)
  if (isForced) world.startOutage(life.primary)
  const command = yield* insist(world, ["promote", "--to", life.standby, ...isForced ? ["--force"] : []], accepts)
  if (command === null) return
  for (const topic of life.topics) yield* judgeHandOver(world, command, topic)
  life.failovers++
  life.isProtected = false
})

export const protect = Effect.fnUntraced(function*(world: World, { accepts = false, stranded }: StepOf<"protect">) {
  if (world.life.isProtected) return
  stopFaults(world)
  yield* endTransactions(world, true)
  const command = yield* insist(world, ["reverse", ...stranded === undefined ? [] : ["--stranded", stranded]], accepts)
  world.life.isProtected = command !== null
})

/** A new record of each topic on the primary reaches the standby, unless a finding says, with cause, that it does not. */
export const judgeProtection = Effect.fnUntraced(function*(world: World) {
  const { isProtected, primary, standby, topics } = world.life
  yield* judgePrimary(world)
  if (!isProtected || !world.oracles[0]!.isStarted) return
  yield* world.startService("p1")
  const probes = new Map<LiveTopic, string>()
  for (const topic of topics) if (topic.configs !== null) probes.set(topic, yield* writeRecord(world, topic, "probe"))
  world.note(`produce ${[...probes].map(([{ name }, value]) => `${value} to ${name}`).join(", ")} on ${primary}`)
  for (let poll = 1; poll <= MAX_POLLS && probes.size > 0; poll++) {
    yield* Effect.sleep(POLL_MS)
    const report = poll % 15 === 5 ? yield* runCommand(world, ["promote", "--to", standby, "--dry-run"]) : null
    for (const [topic, value] of probes) {
      const hasCause = (["deleted", "stranded", "stray-write"] as const).some((hazard) => topic.hazards.has(hazard))
      const isNamed = hasCause &&
        report?.command.names(world.oracles[0]!.route, topic.name, ...listUnmirroredCodes(topic))
      const copies = toValues(listEntries(yield* readImage(world.clients[standby], topic.name)))
      if (copies.has(value)) topic.wasOwnTopic = false
      if (isNamed || copies.has(value)) probes.delete(topic)
    }
  }
  for (const [{ name }, value] of probes) {
    world.fail({ invariant: 9, rule: "a topic is not protected", detail: `${name} on ${standby} lacks ${value}` })
  }
})
