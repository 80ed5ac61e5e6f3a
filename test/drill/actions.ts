/** Carries out the steps of a history. */
import { Effect } from "effect"
import * as apps from "./applications.ts"
import { deleteInstances, forceOverInstances, rewindInstances, runOnPrimary, runOnStandby } from "./bothSites.ts"
import { translateCheckpoint } from "./checkpoints.ts"
import type { Group } from "./client.ts"
import { listBrokers } from "./clusters.ts"
import { acceptPoison } from "./deadLetters.ts"
import { followForcedReport } from "./forcedRemedies.ts"
import { failOver, judgeProtection, protect } from "./life/failover.ts"
import { changeTopic } from "./life/users.ts"
import type { Stall } from "./network.ts"
import { type Interruption, runCommand } from "./operator.ts"
import type { Oracle } from "./oracle/oracle.ts"
import { KILLED } from "./process.ts"
import { finishReversal, heal, stopFaults, stopService } from "./recovery.ts"
import { rehearse } from "./rehearsals.ts"
import { retire } from "./retirement.ts"
import { roundTrip } from "./roundTrip.ts"
import { EDITS } from "./setup.ts"
import { isOrdinary } from "./standby/account.ts"
import { judgeDelays } from "./standby/delays.ts"
import { emptyEpoch, restoreSource } from "./standby/disks.ts"
import { judgeDuties } from "./standby/duties.ts"
import { changeCopy, runPilot } from "./standby/copies.ts"
import { addLocalUser, changeConfig, replaceGrant } from "./standby/users.ts"
import type { CommandStep, GroupChoice, StallChoice, Step, StepOf, TopicChoice } from "./steps.ts"
import type { Log } from "./view.ts"
import type { World } from "./world.ts"

const START_TIMEOUT_MS = 90_000
const WATCH_INTERVAL_MS = 4000

/** A step on a topic that neither cluster has goes to the first one. */
const findTopic = ({ oracles }: World, { topic = 0 }: TopicChoice): Oracle =>
  oracles[oracles[topic]!.sources.length + oracles[topic]!.targets.length > 0 ? topic : 0]!

const nameHost = (world: World, host = 0): string => `p${host % world.setup.processes + 1}`

const onLog = (
  world: World,
  choice: GroupChoice,
  run: (oracle: Oracle, log: Log, group: Group) => Effect.Effect<unknown>
): Effect.Effect<unknown> => {
  const { end, group = 0, partition = 0 } = choice
  const oracle = findTopic(world, choice)
  const logs = end === undefined ? [] : apps.logsOn(oracle, oracle.route[end])
  const log = end === undefined ? apps.findLog(world, oracle, partition) : logs[partition % logs.length]
  return log === undefined ? Effect.void : run(oracle, log, world.groups[group]!)
}

/** A group that `promote --group` has moved reads on the target, while the producers stay. */
const onGroupLog: typeof onLog = (world, choice, run) => {
  const { hasMoved } = findTopic(world, choice).readers.get(world.groups[choice.group ?? 0]!.name)!
  return onLog(world, hasMoved ? { ...choice, end: "target" } : choice, run)
}

/** Creates a topic with records and committed offsets. */
const fill = Effect.fnUntraced(function*(world: World, { count, reads, topic = 0 }: StepOf<"fill">) {
  const oracle = world.oracles[topic]!
  yield* apps.createTopic(world, oracle)
  for (const log of oracle.sources) yield* apps.produce(world, oracle, log, { count })
  yield* world.observe
  for (const [index, read] of reads.entries()) {
    if (read === 0) continue
    yield* apps.consume(world, oracle, oracle.sources[0]!, world.groups[index]!, read === "all" ? Infinity : read)
  }
})

const create = Effect.fnUntraced(function*(world: World, step: StepOf<"create">) {
  const oracle = [findTopic(world, step), ...world.oracles].find(({ sources }) => sources.length === 0)
  if (oracle === undefined) return
  yield* apps.createTopic(world, oracle)
  yield* apps.produce(world, oracle, oracle.sources[0]!, step)
})

const flood = Effect.fnUntraced(function*(world: World, batch: apps.Batch) {
  for (const oracle of world.oracles) {
    const log = apps.findLog(world, oracle, 0)
    if (log !== undefined) yield* apps.produce(world, oracle, log, batch)
  }
})

const launch = Effect.fnUntraced(function*(world: World, { awaitsStart = false }: StepOf<"launch">) {
  if (world.setup.hasPilot === true && world.services.size === 0) yield* runPilot(world)
  for (let host = 0; host < world.setup.processes; host++) yield* world.startService(nameHost(world, host))
  for (const oracle of world.oracles.filter(({ sources }) => awaitsStart && sources.length > 0)) {
    // A flow that starts at the latest offset shows that it has started only by mirroring a later record.
    for (let ms = 0; ms < START_TIMEOUT_MS && !(yield* world.until(() => oracle.isStarted, 3000, 500)); ms += 3000) {
      yield* apps.produce(world, oracle, oracle.sources[0]!, { count: 1 })
    }
  }
})

/** In a two-way file, these commands always get `--flow`. */
const DIRECTED = new Set(["promote", "pause", "resume", "replay", "reverse"])

/** Null if the command makes no sense now. */
const listArguments = (world: World, step: CommandStep): ReadonlyArray<string> | null => {
  const { missing: [record], route } = findTopic(world, step)
  const args = step.line.split(" ")
  const name = args[0]!
  if (step.namesFlow || (world.setup.layout === "two-way" && DIRECTED.has(name))) args.push("--flow", route.flow)
  if (step.namesTopic) args.push("--topic", route.topic)
  if (step.group !== undefined) args.push("--group", step.group)
  if (name === "promote" && world.oracles.some((one) => one.route.turns > 0)) args.push("--to", route.target)
  if (name !== "skip") return args
  return record === undefined
    ? null
    : [...args, "--partition", `${record.log.partition}`, "--offset", `${record.offset}`]
}

const toInterruption = (world: World, { killed, meanwhile }: CommandStep): Interruption | undefined => {
  if (killed) return { ...killed, holds: true, run: (process) => Effect.sync(() => process.signal("SIGKILL")) }
  return meanwhile && { ...meanwhile, run: () => runSteps(world, meanwhile.steps) }
}

const runCommandStep = Effect.fnUntraced(function*(world: World, step: CommandStep) {
  const run = (interruption?: Interruption) => {
    const args = listArguments(world, step)
    const only = args?.[0] === "skip" ? findTopic(world, step) : undefined
    return args === null ? Effect.succeed(null) : runCommand(world, args, { interruption, only })
  }
  if (step.stopsClients) yield* runSteps(world, [{ do: "stopClients" }])
  const first = yield* run(toInterruption(world, step))
  if (step.repeats && (step.killed === undefined || first?.command.code === KILLED)) yield* run()
  if (first?.command.has("--force") === true) yield* followForcedReport(world, first.command)
})

const toggle = Effect.fnUntraced(function*(world: World, step: StepOf<"toggle">) {
  const { flow, topic } = findTopic(world, step).route
  for (let n = 0; n < step.times; n++) {
    for (const name of ["pause", "resume"]) yield* runCommand(world, [name, "--flow", flow, "--topic", topic])
  }
})

/** What an incremental comparison finds equal, a complete one must find equal too. */
const verify = Effect.fnUntraced(function*(world: World) {
  const { command: incremental } = yield* runCommand(world, ["verify", "--incremental"])
  if (incremental.code !== 0) return
  const { command: complete, process } = yield* runCommand(world, ["verify"])
  const differs = /"(lost|doubled|altered|foreign)": ?[1-9]/.test(process.out)
  if (incremental.isUndisturbed && complete.isUndisturbed && differs) {
    world.fail({ invariant: 5, rule: "verify --incremental missed a difference", detail: process.out })
  }
})

const reload = (world: World, { edits, host }: StepOf<"reload">): void => {
  world.configure(edits.reduce((settings, name) => EDITS[name](settings), world.settings))
  const reloaded = world.liveServices.filter(({ name }) => host === "all" || name === nameHost(world, host))
  world.note(`edit ${edits.join(", ")} in the file; kill -HUP ${reloaded.map(({ name }) => name).join(" ")}`)
  world.standby.hasMixedFiles ||= reloaded.length < world.liveServices.length
  for (const process of reloaded) process.signal("SIGHUP")
}

const signal = (world: World, { before, do: kind, host, passes = 0 }: StepOf<"kill" | "freeze">): void => {
  const name = kind === "kill" ? "SIGKILL" : "SIGSTOP"
  const process = world.services.get(nameHost(world, host))
  if (process?.code !== null) return
  const send = () => {
    world.note(`kill -${name.slice(3)} ${process.name}${before === undefined ? "" : `, before it sends ${before}`}`)
    process.beforeRequest = () => Effect.void
    process.signal(name)
    if (name === "SIGSTOP" && before === "OffsetCommit") {
      for (const oracle of world.oracles) oracle.movedSinceFreeze = new Set()
    }
    for (const running of world.running) running.isUndisturbed = false
    world.noteFaults()
  }
  let seen = 0
  if (before === undefined) send()
  else process.beforeRequest = (api) => api === before && ++seen > passes ? Effect.sync(send) : Effect.void
}

const freeze = (world: World, step: StepOf<"freeze">) => {
  signal(world, step)
  const process = world.services.get(nameHost(world, step.host))
  if (step.ms === undefined || process === undefined) return
  return Effect.forkDetach(Effect.delay(Effect.sync(() => world.thaw(process)), step.ms))
}

const toStall = (world: World, { broker, kind, side }: StallChoice): Stall => {
  const all = listBrokers(world.clusters, side)
  return { kind, side, addresses: broker === undefined ? all : [all[(broker - 1) % all.length]!] }
}

const cutOff = (world: World, step: StepOf<"cutOff">) => {
  const stall = { ...toStall(world, step), host: nameHost(world, step.host) }
  return step.flaps ? world.startFlapping(stall, step.ms) : world.startStall(stall, step.ms)
}

const replaceBroker = (world: World, { broker, side }: StepOf<"replaceBroker">): void => {
  const id = (broker - 1) % listBrokers(world.clusters, side).length + 1
  world.note(`replace broker ${id} of ${side}`)
  world.clusters.replaceBroker?.(side, id)
}

type Action<Kind extends Step["do"]> = (world: World, step: StepOf<Kind>) => Effect.Effect<unknown> | void

const ACTIONS: { readonly [Kind in Step["do"]]: Action<Kind> } = {
  changeSite: (world, step) => world.site.change(step),

  wait: (_, { ms }) => Effect.sleep(ms),
  fill,
  produce: (world, step) => onLog(world, step, (oracle, log) => apps.produce(world, oracle, log, step)),
  flood,
  consume: (world, step) =>
    onGroupLog(world, step, (oracle, log, group) => apps.consume(world, oracle, log, group, step.count ?? Infinity)),
  join: (world, step) => onGroupLog(world, step, (_, log, group) => apps.startConsumer(world, log, group)),
  endTransactions: (world, { commits = false }) => apps.endTransactions(world, commits),
  stopClients: (world) => Effect.andThen(apps.stopConsumers(world), apps.endTransactions(world, true)),
  checkpoint: (world, step) => translateCheckpoint(world, findTopic(world, step), step.fraction ?? 0),
  runOnStandby,
  runOnPrimary,
  deleteInstances,
  rewindInstances,
  forceOverInstances,
  roundTrip,

  launch,
  onceover: runCommandStep,
  toggle,
  rehearse: (world, step) => onLog(world, step, (oracle, _, group) => rehearse(world, oracle, group)),
  verify,
  retire,
  // The operator repeats the command until its outcome is known.
  reverse: (world, { steps, stranded }) => Effect.andThen(runSteps(world, steps), finishReversal(world, stranded)),
  reload,

  reset: (world, step) =>
    onGroupLog(world, step, (oracle, log, group) => apps.resetOffset(world, oracle, log, group, step.fraction ?? 0)),
  create,
  delete: (world, step) => apps.deleteTopic(world, findTopic(world, step), findTopic(world, step).route[step.end]),
  grow: (world, step) => apps.growTopic(world, findTopic(world, step), findTopic(world, step).route[step.end]),
  acceptPoison: (world, step) => acceptPoison(world, findTopic(world, step)),
  retention: (world, step) =>
    onLog(world, step, (oracle, log) => apps.deleteRecords(world, oracle, log, step.fraction)),
  expire: (world, step) =>
    onLog(world, { ...step, end: "source" }, (oracle, log) => apps.expireCopies(world, oracle, log)),

  change: changeTopic,
  failOver,
  protect,
  probe: judgeProtection,

  configure: (world, step) => changeConfig(world, findTopic(world, step)),
  grant: (world, step) => replaceGrant(world, findTopic(world, step)),
  addUser: addLocalUser,
  tamper: changeCopy,
  watch: (world, { ms }) => world.until(() => false, ms, Math.min(ms, WATCH_INTERVAL_MS)),
  heal,
  carryOn: judgeDuties,
  keepUp: (world, { ms }) => judgeDelays(world, ms),

  kill: signal,
  freeze,
  stop: (world, { host }) => stopService(world, nameHost(world, host)),
  start: (world, { host }) => world.startService(nameHost(world, host)),
  down: (world, { side }) => world.startOutage(side),
  revoke: (world, step) => world.revokeGrants(findTopic(world, step).route),
  revokeInternal: (world, step) => world.revokeInternalGrants(findTopic(world, step).route, step.kind),
  quota: (world, { quota, side }) => world.setQuota(side, quota),
  replaceBroker,
  restore: (world, step) => restoreSource(world, findTopic(world, step), step),
  emptyEpoch: (world, step) => emptyEpoch(world, findTopic(world, step), step),
  stall: (world, step) => world.startStall(toStall(world, step), step.ms),
  cutOff,
  drop: (world, { host, side }) => world.dropConnections(side, host === "all" ? undefined : nameHost(world, host)),
  late: (world, step) => world.lateRequests.expect(step),
  wake: stopFaults
}

/** Judges the clusters after each step. */
export const runSteps = (world: World, steps: ReadonlyArray<Step>): Effect.Effect<void> =>
  Effect.forEach(steps, (step) => {
    world.standby.isOrdinary &&= isOrdinary(step)
    const action = ACTIONS[step.do] as Action<Step["do"]>
    return Effect.andThen(action(world, step) ?? Effect.void, world.observe)
  }, { discard: true })
