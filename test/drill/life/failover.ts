/** Moves all clients to the other cluster and restores protection, as the recovery guide says, and judges the result. */
import { Effect } from "effect"
import type { FindingCode } from "../../../src/catalog/catalog.ts"
import { endTransactions, stopConsumers } from "../applications.ts"
import { GROUP_RESOURCE } from "../client.ts"
import type { Invocation } from "../invocation.ts"
import { runCommand } from "../operator.ts"
import { QUOTE } from "../oracle/claims.ts"
import { stopFaults, stopService } from "../recovery.ts"
import type { StepOf } from "../steps.ts"
import { toValues } from "../view.ts"
import type { World } from "../world.ts"
import { listDifferences, listUnmirroredCodes } from "./comparison.ts"
import type { LiveTopic } from "./life.ts"
import { followWithKafkaTools, insist } from "./remedies.ts"
import { listEntries, readImage, toGroup } from "./topicImage.ts"
import { GROUP_CONFIG, GROUP_VALUES, noticeEmptyCopy, writeRecord } from "./users.ts"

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

/** A group that would behave differently on the new primary has a warning, whose command ends the difference. */
const judgeWarning = Effect.fnUntraced(
  function*(world: World, command: Invocation, group: string, code: FindingCode, differs: Effect.Effect<boolean>) {
    if (!command.isPlannedPromotion || !(yield* differs)) return
    const finding = command.findings().find((one) => one.code === code && one.subject.name === group)
    if (finding === undefined || finding.severity === "note") {
      return world.fail({ invariant: 7, rule: `promote did not warn of ${code}`, detail: group })
    }
    yield* followWithKafkaTools(world, finding)
    if (yield* differs) {
      world.fail({ invariant: 6, rule: `the remedy of ${code} does not work`, detail: finding.message })
    }
  }
)

const judgeGroupConfig = Effect.fnUntraced(function*(world: World, command: Invocation) {
  const { hasConfiguredGroup, primary, standby } = world.life
  const name = world.groups.find(({ kind }) => kind === "share")?.name
  if (name === undefined) return
  const moves = world.oracles.some(({ route, sources }) =>
    command.lists(route) && sources.some(({ committed }) => committed.has(name))
  )
  const read = (side: typeof primary) =>
    Effect.map(world.clients[side].describeConfigs(name, GROUP_RESOURCE), (configs) => configs.get(GROUP_CONFIG))
  const differs = Effect.zipWith(
    read(primary),
    read(standby),
    (old, now) => GROUP_VALUES.includes(old ?? "") && old !== now
  )
  const warning = command.findings().find(({ code, message }) =>
    code === "group-config-differs" && !message.startsWith(QUOTE)
  )
  if (command.isPlannedPromotion && warning !== undefined && (yield* read(primary)) === (yield* read(standby))) {
    world.fail({ invariant: 5, rule: "promote reported group-config-differs without cause", detail: warning.message })
  }
  if (moves && hasConfiguredGroup) yield* judgeWarning(world, command, name, "group-config-differs", differs)
})

/** The topic's group was deleted, or records were purged before it read them. */
const judgeReader = Effect.fnUntraced(
  function*(world: World, command: Invocation, { hazards, name, values }: LiveTopic) {
    const { primary, standby } = world.life
    if (hazards.has("deleted") || hazards.has("stranded") || hazards.has("stray-write")) return
    const [old] = (yield* readImage(world.clients[primary], name))?.partitions ?? []
    if (old === undefined) return
    const read = Effect.map(readImage(world.clients[standby], name), (image) => image?.partitions[0])
    const group = toGroup(name).name
    if (old.committed === undefined) {
      const hasOffset = Effect.map(read, (now) => hazards.has("deleted-group") && now?.committed !== undefined)
      return yield* judgeWarning(world, command, group, "group-only-on-target", hasOffset)
    }
    const logStart = yield* world.clients[primary].logStart({ topic: name, partition: 0 })
    const purged = values.difference(toValues(old.entries))
    const readsPurged = Effect.map(
      read,
      (now) => now?.entries.some(({ offset, value }) => offset >= (now.committed ?? 0) && purged.has(value)) === true
    )
    if (old.committed < logStart) yield* judgeWarning(world, command, group, "group-reads-deleted", readsPurged)
  }
)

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
  yield* judgeGroupConfig(world, command)
  for (const topic of life.topics) yield* judgeReader(world, command, topic)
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

/** Whether retention has deleted a record of the topic before the standby had it. */
const hasSourceGap = Effect.fnUntraced(function*(world: World, { hazards, name, values }: LiveTopic) {
  const { primary, standby } = world.life
  const images = yield* Effect.forEach([primary, standby], (side) => readImage(world.clients[side], name))
  return hazards.has("expired") && !values.isSubsetOf(toValues(images.flatMap(listEntries)))
})

/** Starts the flow once with `on.source.gap: continue`, as the finding `source-gap` advises. */
const acceptSourceGap = Effect.fnUntraced(function*(world: World) {
  const { settings } = world
  for (const host of world.services.keys()) yield* stopService(world, host)
  world.note("start once with on.source.gap: continue")
  world.configure({ ...settings, "on.source.gap": "continue" })
  yield* world.startService("p1")
  yield* Effect.sleep(5 * POLL_MS)
  yield* stopService(world, "p1")
  world.configure(settings)
  yield* world.startService("p1")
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
      const namesGap = report?.command.names(world.oracles[0]!.route, topic.name, "source-gap") === true
      if (namesGap && (yield* hasSourceGap(world, topic))) yield* acceptSourceGap(world)
    }
  }
  for (const [{ name }, value] of probes) {
    world.fail({ invariant: 9, rule: "a topic is not protected", detail: `${name} on ${standby} lacks ${value}` })
  }
})
