/**
 * Invariant 15 for what is done to a flow's copies: a client changes one, or a pilot has left dead-letter records. The drill compares
 * the two logs itself, and then follows the advice that /status gives.
 */
import { Clock, Deferred, Effect } from "effect"
import type { ReplayReport } from "../../../src/commands/operate/replay.ts"
import { listAlternatives } from "../../../src/flow/findings/remedy.ts"
import { NO_VALUE } from "../client.ts"
import { LIVE_TOPICS, type LiveTopic } from "../life/life.ts"
import { listEntries, readImage } from "../life/topicImage.ts"
import { changeTopic } from "../life/users.ts"
import { PILOT_LOOKUP } from "../lookup.ts"
import { runCommand } from "../operator.ts"
import { Process } from "../process.ts"
import { stopFaults, stopService } from "../recovery.ts"
import { EDITS, FILE, renderFile } from "../setup.ts"
import type { StepOf } from "../steps.ts"
import type { World } from "../world.ts"
import { describeVerdict, readStatements, saysReady, type Statement } from "./status.ts"

/** The config sync, the failover check, and the time until every process shows its result. */
const NOTICE_MS = 120_000
const POLL_MS = 4000
const PILOT_FILE = "/etc/onceover/pilot.conf"

/**
 * Runs the flow with a transform that dead-letters some records, retires it, and deletes its copies. The oracles do not see this, so
 * they hold the real flow to mirroring every record once.
 */
export const runPilot = Effect.fnUntraced(function*(world: World) {
  const { clients, clusters, oracles, setup } = world
  world.configure(EDITS.deadLetters(world.settings))
  // `retire` would leave the write blocks for the operator to remove.
  const noStandby = { "sync.group.offsets.enabled": false, "failover.strict": false, "standby.read.only": false }
  const settings = { ...world.settings, ...PILOT_LOOKUP, ...noStandby }
  world.files.set(PILOT_FILE, renderFile(setup, settings, clusters, world.site))
  for (const args of [["run", PILOT_FILE, "--until-caught-up"], ["retire", PILOT_FILE, "--yes"]]) {
    const process = new Process(world, "pilot", args)
    world.note(`pilot: onceover ${args.join(" ")}`)
    yield* process.start
    // `run` exits with 1 if the source has only one of the two topics.
    const hasFailed = (yield* Deferred.await(process.exited)) !== 0 && args[0] === "retire"
    if (hasFailed) return yield* Effect.die(new Error(process.lines.join("\n")))
  }
  for (const { route } of oracles) {
    const [copy] = yield* clients[route.target].describeTopics([route.targetTopic])
    if (copy !== undefined) yield* clients[route.target].deleteTopic(route.targetTopic, copy.topicId)
  }
  world.note("delete the pilot's copies")
})

interface Subject {
  readonly world: World
  readonly topic: LiveTopic
  /** The topic's name on west. */
  readonly copy: string
}

/** What a consumer of the copy would miss or get wrong: records or, in a compacted topic, the last values of keys. */
const listDifferences = Effect.fnUntraced(function*({ copy, topic, world }: Subject) {
  const originals = listEntries(yield* readImage(world.clients.east, topic.name))
  const copies = listEntries(yield* readImage(world.clients.west, copy))
  const [onSource, onTarget] = [originals, copies].map((entries) => {
    const kept = topic.isCompacted ? [...new Map(entries.map((entry) => [entry.key, entry])).values()] : entries
    return new Set(kept.filter(({ value }) => value !== NO_VALUE).map(({ key, value }) => `${key}=${value}`))
  })
  return [...topic.isCompacted ? onSource!.symmetricDifference(onTarget!) : onSource!.difference(onTarget!)]
})

/** Returns false if the condition does not hold in time. */
const awaitCondition = Effect.fnUntraced(function*(world: World, condition: Effect.Effect<boolean>) {
  const deadlineMs = (yield* Clock.currentTimeMillis) + NOTICE_MS
  while (true) {
    yield* world.observe
    if (yield* condition) return true
    if ((yield* Clock.currentTimeMillis) >= deadlineMs) return false
    yield* Effect.sleep(POLL_MS)
  }
})

const awaitEqual = (subject: Subject) =>
  awaitCondition(subject.world, Effect.map(listDifferences(subject), ({ length }) => length === 0))

const findFinding = ({ topic }: Subject, { flow }: Statement, code: string) =>
  flow.failover?.findings.find((finding) => finding.code === code && finding.subject.name === topic.name)

const awaitVerdicts = ({ world }: Subject, isMet: (statement: Statement) => boolean) =>
  awaitCondition(world, Effect.map(readStatements(world), (all) => all.length > 0 && all.every(isMet)))

const DAMAGES = {
  /** With `isUnwatched`, the config is reverted by hand, and all of it happens while the flow is down. */
  compact: Effect.fnUntraced(function*({ copy, world }: Subject, isUnwatched: boolean) {
    const hosts = isUnwatched ? world.liveServices.map(({ name }) => name) : []
    for (const host of hosts) yield* stopService(world, host)
    world.note(`set cleanup.policy of ${copy} on west to compact, and the log cleaner runs`)
    yield* world.clients.west.setConfig(copy, "cleanup.policy", "compact")
    world.clusters.compact?.("west", copy)
    if (isUnwatched) yield* world.clients.west.setConfig(copy, "cleanup.policy", "delete")
    for (const host of hosts) yield* world.startService(host)
    // Only a finding that outlasts the config counts.
    const isReverted = (configs: ReadonlyMap<string, string | null>) => configs.get("cleanup.policy") === "delete"
    yield* awaitCondition(world, Effect.map(world.clients.west.describeConfigs(copy), isReverted))
    yield* Effect.sleep(isUnwatched ? 0 : 40_000)
  }),
  overwrite: Effect.fnUntraced(function*({ copy, topic, world }: Subject) {
    const value = `stray${world.next()}`
    const strays = [{ key: "a", value }, { key: "b", value: NO_VALUE }, { key: value, value }]
    world.note(`a test overwrites key a, deletes key b and adds key ${value} in ${copy} on west`)
    yield* world.clients.west.produce(
      { topic: copy, partition: 0 },
      strays.map((one) => ({ ...one, headers: [] })),
      null
    )
    yield* runCommand(world, ["resume", "--topic", topic.name, "--pass-over"])
  })
}

/** What `promote` advises. If the topic was replayed before, the command names the generation to pass. */
const replayOnceMore = Effect.fnUntraced(function*({ topic, world }: Subject) {
  const args = ["replay", "--topic", topic.name, "--from", "earliest", "--yes"]
  const { process } = yield* runCommand(world, args)
  const [result] = (JSON.parse(process.out || "{}") as Partial<ReplayReport>).flows ?? []
  if (result?.partitions[0]?.repeated) yield* runCommand(world, [...args, "--generation", `${result.nextGeneration}`])
})

/** Takes the steps of the first alternative that repairs the copy. Its last step compares, and needs the flow to have caught up. */
const followAdvice = Effect.fnUntraced(function*(subject: Subject) {
  const { world } = subject
  const [statement] = yield* readStatements(world)
  const remedies = (statement && findFinding(subject, statement, "copy-changed")?.remedies) ?? []
  const steps = listAlternatives(remedies).find((one) => one[0]?.command?.[1] === "replay")
  if (steps === undefined) return yield* replayOnceMore(subject)
  for (const { command } of steps) {
    const args = command!.slice(1).filter((word) => word !== FILE)
    if (args[0] === "verify") yield* awaitEqual(subject)
    const { command: run } = yield* runCommand(world, args)
    // `keys` has listed the client's keys, and the operator does not need them.
    if (args[0] === "keys" && run.code === 1) yield* runCommand(world, [...args, "--delete"])
  }
})

/** A client damages a copy that a stored comparison covers. */
export const changeCopy = Effect.fnUntraced(function*(world: World, { isUnwatched = false, what }: StepOf<"tamper">) {
  const { life, oracles: [oracle], setup } = world
  if (setup.layout !== "one-flow" || !oracle!.is("mirroring") || !oracle!.isStarted || oracle!.route.turns > 0) return
  stopFaults(world)
  yield* world.startService("p1")
  const name = what === "compact" ? "events" : "profiles"
  const topic = life.topics[LIVE_TOPICS.indexOf(name)]!
  const subject = { world, topic, copy: oracle!.route.targetTopic.replace(oracle!.route.topic, topic.name) }
  for (let round = 0; round < 2; round++) {
    yield* changeTopic(world, { do: "change", name, what: "write" })
    if (!(yield* awaitEqual(subject))) return
  }
  yield* runCommand(world, ["verify", "--incremental"])
  topic.hazards.add(what === "compact" ? "config" : "stray-write")
  yield* DAMAGES[what](subject, isUnwatched)

  const differences = (yield* listDifferences(subject)).join(", ")
  const isReported = (statement: Statement) =>
    !saysReady(statement) && findFinding(subject, statement, "copy-changed") !== undefined
  // The manual leaves a config that no process has seen to `promote`.
  if (!(isUnwatched && what === "compact") && !(yield* awaitVerdicts(subject, isReported)) && differences !== "") {
    const detail = `${(yield* readStatements(world)).map(describeVerdict).join("; ")}: ${differences}`
    world.fail({ invariant: 15, rule: "no finding stays although a client has changed a copy", detail })
  }
  const { command } = yield* runCommand(world, ["promote", "--dry-run", "--topic", topic.name])
  if (differences !== "" && !command.findings().some(({ code }) => code === "differences")) {
    world.fail({ invariant: 15, rule: "promote overlooks that a client has changed a copy", detail: differences })
  }

  yield* followAdvice(subject)
  const isCleared = (statement: Statement) => Boolean(statement.flow.failover) && !isReported(statement)
  if (!(yield* awaitEqual(subject)) || !(yield* awaitVerdicts(subject, isCleared))) {
    const detail = [topic.name, ...yield* listDifferences(subject)].join(", ")
    world.fail({ invariant: 6, rule: "the advice does not repair a changed copy", detail })
  }
})
