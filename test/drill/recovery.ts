/** The end of every history: the faults stop, and the operator follows the printed advice until every topic has caught up. */
import { Deferred, Effect } from "effect"
import { describeFinding, isBareStep, type Remedy } from "../../src/flow/findings/finding.ts"
import { deleteTopic, endTransactions, followReports, produce, stopConsumers } from "./applications.ts"
import { runCommand } from "./operator.ts"
import { judgeUnreportedLosses } from "./oracle/losses.ts"
import type { Oracle } from "./oracle/oracle.ts"
import { closeReversal } from "./oracle/reversal.ts"
import { isReportedOnStandby } from "./oracle/standbyTopics.ts"
import { FILE } from "./setup.ts"
import { judgeHealing } from "./standby/healing.ts"
import type { World } from "./world.ts"

/** Longer than the interval of group sync. */
const QUIET_MS = 6000
const ROUND_MS = 10_000
/** Rounds without advice or progress. They outlast a transaction's timeout and a flow's longest backoff. */
const IDLE_ROUNDS = 10
const MAX_ROUNDS = 60
const STOP_TIMEOUT_MS = 60_000

export const stopFaults = (world: World): void => {
  world.endOutages()
  for (const process of world.liveServices) {
    process.beforeRequest = () => Effect.void
    world.thaw(process)
  }
}

/** Ends the faults in the middle of a history, and waits for the standby and its verdict. */
export const heal = Effect.fnUntraced(function*(world: World) {
  world.note("-- the faults stop, and the standby must converge")
  stopFaults(world)
  yield* world.lateRequests.awaitArrivals
  yield* endTransactions(world, true)
  yield* judgeHealing(world, true)
})

export const stopService = Effect.fnUntraced(function*(world: World, host: string) {
  const process = world.services.get(host)
  if (process?.code !== null || process.isFrozen) return
  world.note(`kill -TERM ${host}`)
  process.signal("SIGTERM")
  yield* Effect.timeoutOption(Deferred.await(process.exited), STOP_TIMEOUT_MS)
  process.signal("SIGKILL")
})

/** Repeats a `reverse` that was interrupted or refused, once nothing is in its way. */
export const finishReversal = Effect.fnUntraced(function*(world: World, stranded: string) {
  for (const oracle of world.oracles) {
    if (!oracle.isReversing) continue
    stopFaults(world)
    yield* endTransactions(world, true)
    const { flow, topic } = oracle.route
    const isPromoted = oracle.is("promoted")
    const args = ["reverse", "--flow", flow, "--topic", topic, "--stranded", stranded]
    // Kafka cannot remove partitions, so the operator accepts the difference, as `reverse` advises.
    if (oracle.sources.length !== oracle.targets.length) args.push("--allow", "partitions-differ")
    let { command: first } = yield* runCommand(world, args)
    if (first.findings().some(({ code }) => code === "clients-not-moved")) {
      yield* stopConsumers(world)
      first = (yield* runCommand(world, args)).command
    }
    // The operator knows that the clients have not moved back, so the new records are a straggler's.
    const hasStraggler = first.findings().some(({ code }) => code === "written-since-reversal")
    const command = hasStraggler
      ? (yield* runCommand(world, [...args, "--allow", "written-since-reversal"])).command
      : first
    if (!oracle.isReversing) continue
    closeReversal(oracle)
    // `reverse` refuses a topic whose two logs do not continue each other.
    const hasCause = oracle.hasTrouble || oracle.had("both-sides-written", "target-expired")
    if (isPromoted && oracle.isStarted && !hasCause) {
      world.fail({ invariant: 5, rule: "reverse failed although nothing was wrong", detail: `${command}` })
    }
  }
  yield* followReports(world)
})

/** The arguments of the command at the end of a message, without the file. */
const parseCommand = (message: string): ReadonlyArray<string> | null => {
  const [, name, options = ""] =
    new RegExp(`onceover (\\w+) ${FILE}((?: --[\\w-]+(?: (?!--)[\\w.-]*\\w)?)*)`).exec(message) ?? []
  return name === undefined ? null : [name, ...options.split(" ").slice(1)]
}

const followCommand = Effect.fnUntraced(function*(world: World, message: string, args: ReadonlyArray<string>) {
  const valueOf = (flag: string) => args[args.indexOf(flag) + 1] ?? ""
  // The log still has the lines of a reverse flow that has since given the topic back.
  const isOutdated = world.oracles.some(({ route }) =>
    `${route.flow}.reverse` === valueOf("--flow") && route.topic === valueOf("--topic") && route.turns % 2 === 0
  )
  if (isOutdated) return false
  const oracle = world.oracles.find(({ route }) =>
    route.flow === valueOf("--flow") && route.topic === valueOf("--topic")
  )
  if (oracle !== undefined && (!oracle.is("mirroring") || oracle.missing.length === 0)) return false
  world.note(`advice: ${message}`)
  const scope = ["--flow", valueOf("--flow"), "--topic", valueOf("--topic")]
  const deletes = oracle !== undefined && /pause \S+, delete \S+/.test(message)
  if (deletes) {
    yield* runCommand(world, ["pause", ...scope])
    const [own] = oracle.targetOnly
    if (own !== undefined) world.fail({ invariant: 6, rule: "advice deletes the only copy", detail: own.value })
    yield* deleteTopic(world, oracle, oracle.route.target)
  }
  yield* runCommand(world, args)
  if (deletes) yield* runCommand(world, ["resume", ...scope])
  return true
})

/** With equal offsets, a blocked topic starts over. The operator has saved the records that only the target has. */
const startOver = Effect.fnUntraced(function*(world: World, message: string, topic: string) {
  const oracle = world.oracles.find(({ route }) => route.topic === topic)
  if (oracle === undefined || !oracle.is("mirroring") || oracle.missing.length === 0) return false
  world.note(`advice: ${message}`)
  yield* deleteTopic(world, oracle, oracle.route.target)
  return true
})

/** Returns false if the message has no advice that applies. */
const follow = Effect.fnUntraced(function*(world: World, message: string) {
  const [, blocked] = /To start over with what (\S+) has on the source/.exec(message) ?? []
  if (blocked !== undefined) return yield* startOver(world, message, blocked)
  const args = parseCommand(message)
  if (args !== null) return yield* followCommand(world, message, args)
  if (!message.includes("on.source.gap") || world.settings["on.source.gap"] === "continue") return false
  world.note(`advice: ${message}`)
  world.configure({ ...world.settings, "on.source.gap": "continue" })
  for (const host of world.services.keys()) yield* stopService(world, host)
  return true
})

/**
 * The services' log, latest first. Where a line leaves its remedies to `check`, it gets those of that finding which stand alone:
 * a replay, or a text without a command.
 */
const readAdvice = Effect.fnUntraced(function*(world: World) {
  const lines = [...world.services.values()].flatMap((service) => service.lines).reverse()
  const refersToCheck = (line: string): boolean => line.includes("onceover check prints the remedies")
  if (!lines.some(refersToCheck)) return lines
  const { flows } = (yield* runCommand(world, ["check"])).command
  const findings = flows.flatMap(({ findingDetails = [], runFindings = [] }) => [...runFindings, ...findingDetails])
  const standsAlone = (step: Remedy): boolean =>
    !isBareStep(step) && (step.command === undefined || step.command[1] === "replay")
  const expand = (line: string): ReadonlyArray<string> =>
    findings.filter(({ message }) => line.includes(message))
      .map(({ message, remedies }) => describeFinding({ message, remedies: remedies.filter(standsAlone) }))
  return lines.flatMap((line) => refersToCheck(line) ? expand(line) : [line])
})

/** The topics that must catch up. */
const listMirrored = (world: World): ReadonlyArray<Oracle> =>
  world.oracles.filter((oracle) => oracle.is("mirroring") && !isReportedOnStandby(world, oracle))

/** Topics that lack records, although nothing is wrong with them. */
const listSoundLaggards = (world: World): ReadonlyArray<Oracle> =>
  listMirrored(world).filter((oracle) => !oracle.hasTrouble && oracle.missing.length > 0)

export const recover = Effect.fnUntraced(function*(world: World) {
  world.note("-- the faults stop")
  stopFaults(world)
  yield* world.lateRequests.awaitArrivals
  yield* endTransactions(world, true)
  const hosts = Array.from({ length: world.setup.processes }, (_, n) => `p${n + 1}`)
  const startServices = Effect.forEach(hosts, (host) => world.startService(host))
  yield* startServices
  yield* Effect.sleep(QUIET_MS)
  yield* judgeHealing(world, false)
  if (world.oracles.some(({ states }) => states.length > 1 && states.includes("mirroring"))) {
    yield* runCommand(world, ["resume"])
  }
  // One more record shows whether each topic is mirrored, and that a stopped one is not.
  for (const oracle of world.oracles) {
    for (const log of oracle.sources.slice(0, 1)) yield* produce(world, oracle, log, { count: 1 })
  }
  const countMissing = () => listMirrored(world).reduce((sum, oracle) => sum + oracle.missing.length, 0)
  const followed = new Set<string>()
  for (let round = 0, idle = 0; round < MAX_ROUNDS && idle < IDLE_ROUNDS; round++) {
    const before = countMissing()
    if (yield* world.until(() => countMissing() === 0, ROUND_MS)) break
    idle = countMissing() < before ? 0 : idle + 1
    // Sound topics get their time before any advice is followed.
    const laggards = listSoundLaggards(world)
    if (laggards.length > 0 && idle < IDLE_ROUNDS - 1) {
      yield* startServices
      continue
    }
    for (const oracle of laggards) oracle.fail(6, "a sound topic waits for the operator", oracle.describeMissing())
    for (const message of yield* readAdvice(world)) {
      const key = `${parseCommand(message) ?? message}`
      if (followed.has(key) || !(yield* follow(world, message))) continue
      followed.add(key)
      idle = 0
    }
    yield* startServices
  }
  yield* Effect.sleep(QUIET_MS)
  yield* world.observe
  for (const oracle of listMirrored(world)) {
    if (oracle.missing.length > 0) {
      const rule = oracle.missing.some(({ copies }) => copies === 0)
        ? "records never arrive"
        : "records are not restored"
      world.fail({ invariant: 6, rule, detail: oracle.describeMissing() })
    } else judgeUnreportedLosses(oracle)
  }
})
