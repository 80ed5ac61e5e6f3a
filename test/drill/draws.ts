/** Draws random steps. A theme (themes.ts) names the entries that its histories use. */
import type { Dice } from "../simulation/dice.ts"
import type { Batch } from "./applications.ts"
import { INSTANCE_KINDS } from "./bothSites.ts"
import type { Side } from "./clusters.ts"
import { drawLate, drawLateAdmin, drawWholeDelay } from "./lateRequests.ts"
import { LIVE_TOPICS } from "./life/life.ts"
import { CHANGE_NAMES } from "./life/users.ts"
import { EDIT_NAMES } from "./setup.ts"
import {
  drawCutOff,
  drawDisaster,
  drawDrop,
  drawLastingCutOff,
  drawOverlap,
  drawStall,
  drawWholeFreeze,
  drawWholeStall
} from "./standby/draws.ts"
import { type CommandStep, type End, type GroupChoice, type LogChoice, simplifyStep, type Step } from "./steps.ts"

type Draw = (dice: Dice) => Step | ReadonlyArray<Step>
type CommandLine = Pick<CommandStep, "line" | "namesFlow" | "namesTopic">

export const drawSteps = (dice: Dice, kind: string): ReadonlyArray<Step> => [ALL_DRAWS[kind]!(dice)].flat()

/** Most steps concern the first topic, so that they meet. */
const drawTopic = (dice: Dice): number => dice.chance(0.75) ? 0 : 1

const drawGroup = (dice: Dice): Required<Omit<GroupChoice, "end">> => ({
  partition: dice.pick([0, 0, 1, 2]),
  group: dice.pick([0, 0, 1, 2]),
  topic: drawTopic(dice)
})

const drawLog = (dice: Dice): LogChoice => {
  const { partition, topic } = drawGroup(dice)
  return { partition, topic }
}

const drawDisk = (dice: Dice) => ({ ...drawLog(dice), services: dice.pick([undefined, "stopped", "killed"] as const) })

const drawBatch = (dice: Dice): Batch => ({
  count: dice.int(1, 12),
  transaction: dice.chance(0.7) ? undefined : dice.pick(["commit", "commit", "commit", "abort", "open"] as const),
  copiesHeaders: dice.chance(0.3)
})

const drawScope = (dice: Dice, topicChance: number) => ({
  namesFlow: dice.chance(0.2),
  namesTopic: dice.chance(topicChance)
})

const STATE_COMMANDS = ["promote", "force", "pause", "resume"]
const MEANWHILE = ["produce", "consume", "kill", "freeze", "wake", "down", "stall", "retention", "grow", "reload"]

/** A command that may be repeated, killed halfway, or overlap with another step. If `races`, it always meets a rival. */
const command =
  (draw: (dice: Dice) => CommandLine, rivals: ReadonlyArray<string> = [], races = false) =>
  (
    dice: Dice
  ): CommandStep => {
    const plain: CommandStep = { do: "onceover", ...draw(dice), topic: drawTopic(dice) }
    const countsWrites = dice.chance(0.7)
    const point = { countsWrites, at: countsWrites ? dice.pick([1, 1, 1, 2, 2, 3, 4, 6, 9]) : dice.int(1, 120) }
    const roll = races ? 1 : dice.next()
    if (roll < 0.62) return plain
    if (roll < 0.72) return { ...plain, repeats: true }
    if (roll < 0.82) return { ...plain, killed: point, repeats: dice.chance(0.7) }
    const steps = drawSteps(dice, dice.pick((races || dice.chance(0.6)) && rivals.length > 0 ? rivals : MEANWHILE))
    return { ...plain, meanwhile: { ...point, holds: dice.chance(0.6), steps: steps.map(simplifyStep) } }
  }

const scoped = (name: string, ...flags: ReadonlyArray<readonly [chance: number, flag: string]>) =>
  command((dice) => {
    const scope = drawScope(dice, 0.35)
    return { line: [name, ...flags.flatMap(([chance, flag]) => dice.chance(chance) ? [flag] : [])].join(" "), ...scope }
  }, STATE_COMMANDS)

const drawReplay = (dice: Dice): CommandLine => {
  const scope = drawScope(dice, 1)
  return { line: `replay --from ${dice.pick(["earliest", "earliest", `${dice.int(1, 9)}`])} --yes`, ...scope }
}

const drawReverse = (dice: Dice): CommandLine => {
  const scope = drawScope(dice, 0.3)
  const flag = dice.pick(["", "", "--dry-run", "--stranded mirror", "--stranded mirror", "--stranded leave"])
  return { line: `reverse ${flag}`.trim(), ...scope }
}

/** An operator usually stops the clients before a command that moves them, and always before one that moves them back. */
const afterStoppingClients = (draw: (dice: Dice) => CommandStep, chance: number): Draw => (dice) => ({
  ...draw(dice),
  stopsClients: dice.chance(chance)
})

const signal = (name: "kill" | "freeze"): Draw => (dice) => ({
  do: name,
  host: dice.int(0, 1),
  before: dice.pick([undefined, undefined, undefined, "Produce", "EndTxn", "OffsetCommit"])
})

export const DRAWS: Readonly<Record<string, Draw>> = {
  // Applications
  wait: (dice) => ({ do: "wait", ms: dice.pick([100, 1000, 3000, 6000, 6000]) }),
  produce: (dice) => ({ do: "produce", ...drawBatch(dice), ...drawLog(dice) }),
  consume: (dice) => ({ do: "consume", count: [1, 3, 8][dice.int(0, 5)], ...drawGroup(dice) }),
  straggle: (dice) => ({ do: "produce", end: "source", ...drawBatch(dice), ...drawLog(dice) }),
  flood: (dice) => ({ do: "flood", ...drawBatch(dice) }),
  poison: (dice) => ({ do: "produce", count: 1, isPoison: true, ...drawLog(dice) }),
  endTransactions: (dice) => ({ do: "endTransactions", commits: dice.chance(0.6) }),
  join: (dice) => ({ do: "join", ...drawGroup(dice) }),

  // onceover's commands
  promote: afterStoppingClients(
    scoped(
      "promote",
      [0.08, "--dry-run"],
      [0.1, "--allow unread-records --allow unread-before-start"],
      [0.05, "--allow differences --allow copies-deleted"]
    ),
    0.75
  ),
  force: afterStoppingClients(scoped("promote", [1, "--force"], [0.05, "--dry-run"]), 0.3),
  pause: scoped("pause"),
  resume: afterStoppingClients(scoped("resume", [0.15, "--pass-over"]), 1),
  toggle: (dice) => ({ do: "toggle", times: dice.int(2, 12), topic: drawTopic(dice) }),
  translate: command(() => ({ line: "offsets translate --all-groups --commit", namesFlow: true })),
  catchUp: command(() => ({ line: "run --until-caught-up" })),
  skip: command((dice) => ({ line: "skip", namesFlow: dice.chance(0.5), namesTopic: true })),
  replay: command(drawReplay, ["replay", "replay", "retention", "promote"]),
  deadLetters: () => ({ do: "reload", edits: ["deadLetters"], host: "all" }),
  replayDeadLetters: command(
    (dice) => ({ line: "replay --dead-letters --yes", ...drawScope(dice, 1) }),
    ["replayDeadLetters", "replayDeadLetters", "replay", "promote", "force"]
  ),
  fixAndReplay: (dice) => [
    ...["deadLetters", "poison", "produce", "poison"].flatMap((kind) => drawSteps(dice, kind)),
    { do: "wait", ms: 20_000 },
    { do: "acceptPoison" },
    ...drawSteps(dice, "replayDeadLetters")
  ],
  reload: (dice) => {
    const [edits, host] = [[dice.pick(EDIT_NAMES), dice.pick(EDIT_NAMES)], dice.int(0, 1)]
    return { do: "reload", edits, host: dice.chance(0.6) ? "all" : host }
  },

  // Kafka's own tools
  reset: (dice) => ({ do: "reset", fraction: dice.pick([0, 0.4, 0.8, 1]), ...drawGroup(dice) }),
  create: (dice) => ({ do: "create", ...drawBatch(dice), topic: drawTopic(dice) }),
  deleteSource: (dice) => ({ do: "delete", end: "source", topic: drawTopic(dice) }),
  deleteTarget: (dice) => ({ do: "delete", end: "target", topic: drawTopic(dice) }),
  grow: (dice) => ({ do: "grow", end: dice.pick<End>(["source", "source", "target"]), topic: drawTopic(dice) }),
  retention: (dice) => ({
    do: "retention",
    end: dice.pick<End>(["source", "target"]),
    fraction: dice.pick([0.3, 0.7, 1]),
    ...drawLog(dice)
  }),

  // Faults
  kill: signal("kill"),
  freeze: signal("freeze"),
  stop: (dice) => ({ do: "stop", host: dice.int(0, 1) }),
  start: (dice) => ({ do: "start", host: dice.int(0, 1) }),
  down: (dice) => ({ do: "down", side: dice.pick<Side>(["east", "east", "east", "west"]) }),
  stall: drawStall,
  cutOff: drawCutOff,
  heal: () => ({ do: "heal" }),
  wake: () => ({ do: "wake" })
}

/** The entries that only a theme names. The theme `anything` leaves them out. */
const THEMED_DRAWS: Readonly<Record<string, Draw>> = {
  change: (dice) => {
    const what = dice.pick([...CHANGE_NAMES, "write", "write", "write", "commit", "commit", "configure"] as const)
    const name = what === "deleteKey" || what === "compact"
      ? "profiles"
      : dice.pick(["events", ...LIVE_TOPICS] as const)
    return { do: "change", name, what, choice: dice.int(0, 3) }
  },
  /** What happens between two commands. */
  days: (dice) =>
    Array.from({ length: dice.int(2, 8) }).flatMap(() =>
      drawSteps(
        dice,
        dice.chance(0.65) ? "change" : dice.pick(["wait", "wait", "produce", "consume", "reset", "stop", "start"])
      )
    ),
  failOver: (dice) => ({ do: "failOver", isForced: dice.chance(0.35), accepts: dice.chance(0.3) }),
  protect: (dice) => ({
    do: "protect",
    stranded: dice.pick([undefined, "mirror", "mirror", "leave"]),
    accepts: dice.chance(0.3)
  }),
  lastingCutOff: (dice) =>
    drawLastingCutOff(dice, ["flood", "produce", "consume"].flatMap((kind) => drawSteps(dice, kind))),
  wholeStall: (dice) => drawWholeStall(dice, ["flood", "produce", "consume"].flatMap((kind) => drawSteps(dice, kind))),
  late: drawLate,
  lateAdmin: drawLateAdmin,
  wholeDelay: (dice) => [...drawWholeDelay(dice), ...drawSteps(dice, "trickle")],
  wholeFreeze: drawWholeFreeze,
  drop: drawDrop,
  overlap: drawOverlap,
  disaster: drawDisaster,
  administer: (dice) => [{ do: "configure", topic: drawTopic(dice) }, { do: "grant", topic: drawTopic(dice) }],
  /** The cause of a finding that no task can remove, and the time to find it. */
  flaw: (dice) => [dice.pick<Step>([{ do: "addUser" }, { do: "grow", end: "target" }]), { do: "watch", ms: 36_000 }],
  /** Retention overtakes a flow that cannot read the source. */
  loss: (dice) => [
    { do: "down", side: "east" },
    { do: "produce", end: "source", count: dice.int(4, 12) },
    { do: "retention", end: "source", fraction: dice.pick([0.9, 1]) },
    { do: "wake" },
    { do: "watch", ms: dice.pick([1000, 8000, 40_000]) }
  ],
  restore: (dice) => [
    {
      do: "restore",
      ...drawDisk(dice),
      lost: dice.int(1, 8),
      count: dice.int(0, 12),
      elections: dice.pick([0, 0, 2]),
      isRead: dice.chance(0.5)
    },
    { do: "watch", ms: 30_000 }
  ],
  emptyEpoch: (dice) => [{ do: "emptyEpoch", ...drawDisk(dice), count: dice.int(1, 5) }, { do: "watch", ms: 10_000 }],
  restart: (dice) => {
    const host = dice.int(0, 1)
    return [{ do: dice.pick(["kill", "stop"] as const), host }, { do: "start", host }, { do: "watch", ms: 20_000 }]
  },
  /** Many small transactions, each of which adds a run to the offset map and an entry to the ledger. */
  trickle: (dice) =>
    Array.from({ length: dice.int(4, 10) }).flatMap((): ReadonlyArray<Step> => [
      { do: "flood", count: dice.int(1, 3) },
      { do: "wait", ms: 400 }
    ]),
  /** What other teams do to the clusters, each for long enough that the service must notice it. */
  neglect: (dice) => [
    ...dice.pick<() => ReadonlyArray<Step>>([
      () => [{ do: "revoke", topic: drawTopic(dice) }, { do: "flood", count: 3 }],
      () => [{ do: "flood", count: 1, transaction: "open" }, { do: "flood", count: 3 }],
      () => [{ do: "retention", end: "target", fraction: dice.pick([0.3, 1]), ...drawLog(dice) }],
      () => [{ do: "consume" }, { do: "wait", ms: 8000 }, { do: "reset", fraction: dice.pick([0, 0.4]) }],
      () => ["deadLetters", "poison", "flood"].flatMap((kind) => drawSteps(dice, kind)),
      () => ["poison", "flood", "wait", "skip"].flatMap((kind) => drawSteps(dice, kind)),
      () => ["pause", "flood"].flatMap((kind) => drawSteps(dice, kind)),
      () => drawSteps(dice, "loss")
    ])(),
    { do: "watch", ms: dice.pick([1000, 40_000, 130_000, 130_000]) }
  ],
  revokeInternal: (dice) => ({
    do: "revokeInternal",
    kind: dice.pick(["control", "control", "control", "ledger", "offsets", "history"] as const),
    topic: drawTopic(dice)
  }),
  tamper: (dice) => ({
    do: "tamper",
    what: dice.pick(["compact", "overwrite"] as const),
    isUnwatched: dice.chance(0.3)
  }),
  /** Records arrive while a quota of the source empties the responses that hold them. */
  quota: (dice) => [
    {
      do: "quota",
      side: "east",
      quota: dice.chance(0.6)
        ? { request_percentage: dice.pick([0.01, 0.05]) }
        : { consumer_byte_rate: dice.pick([20, 100]) }
    },
    ...drawSteps(dice, "trickle"),
    { do: "watch", ms: dice.pick([5000, 40_000]) }
  ],
  expire: (dice) => ({ do: "expire", ...drawLog(dice) }),
  replaceBroker: (dice) => ({ do: "replaceBroker", side: dice.pick<Side>(["east", "west"]), broker: dice.int(1, 3) }),
  /** Longer than a healthy flow may be "not ready". */
  linger: () => ({ do: "watch", ms: 100_000 }),
  probe: () => ({ do: "probe" }),
  /** The operator does not interrupt this command, because the group's consumers must know where to start. */
  moveGroup: (dice) => ({
    do: "onceover",
    line: "promote",
    group: dice.pick(["billing", "billing", "shipping", "workers"]),
    stopsClients: dice.chance(0.7),
    repeats: dice.chance(0.15)
  }),
  rehearse: (dice) => ({ do: "rehearse", ...drawGroup(dice) }),
  /** The standby's instance of an application stops for a deployment. `primaryReads` lets the other instances go on. */
  deploy: (dice) => ({
    do: "runOnStandby",
    kind: dice.pick(INSTANCE_KINDS),
    isFirst: dice.chance(0.5),
    precedesPrimary: dice.chance(0.4)
  }),
  primaryReads: () => [
    ...INSTANCE_KINDS.map((kind): Step => ({ do: "runOnPrimary", kind })),
    { do: "watch", ms: 12_000 }
  ],
  deleteInstances: () => ({ do: "deleteInstances" }),
  rewindInstances: () => ({ do: "rewindInstances" }),
  forceOverInstances: () => ({ do: "forceOverInstances" }),
  /** A failover that the operator calls off before any client has moved. */
  falseAlarm: () => ["promote --force", "resume"].map((line): Step => ({ do: "onceover", line })),
  roundTrip: (dice) => ({ do: "roundTrip", isForced: dice.chance(0.5), translatesBack: dice.chance(0.5) }),
  plan: () => ({ do: "onceover", line: "plan" }),
  emptyTarget: (dice) => ({ do: "retention", end: "target", fraction: 1, ...drawLog(dice) }),
  /** The operator is done with the flow, often while the faults of a failover last. */
  retire: () => ({ do: "retire" }),
  revoke: (dice) => ({ do: "revoke", topic: drawTopic(dice) }),
  verify: () => ({ do: "verify" }),
  verifyOnce: command((dice) => ({ line: "verify --incremental", ...drawScope(dice, 0.35) }), [
    "verifyOnce",
    "replay",
    "retention",
    ...STATE_COMMANDS
  ]),
  promoteWait: afterStoppingClients(scoped("promote --wait 90s", [0.08, "--dry-run"]), 0.5),
  /** The clients go on for a while, and then stop. */
  promoteLive: (dice) => {
    const clients = ["produce", "wait", "consume", "produce"].flatMap((kind) => drawSteps(dice, kind))
    return {
      do: "onceover",
      line: "promote --wait 90s",
      ...drawScope(dice, 0.35),
      topic: drawTopic(dice),
      meanwhile: { at: dice.int(20, 200), steps: [...clients, { do: "stopClients" }] }
    }
  },
  checkpoint: (dice) => ({ do: "checkpoint", fraction: dice.pick([0, 0.3, 0.6, 0.9, 1]), topic: drawTopic(dice) }),
  twoReplays: command(drawReplay, ["replay"], true),
  reverseOnce: command(drawReverse, ["reverseOnce", ...STATE_COMMANDS]),
  reverseRace: command(drawReverse, ["reverseOnce", "reverseOnce", "reverseOnce", "kill", ...STATE_COMMANDS], true),
  /** Usually after a promotion and some work on the target. */
  reverse: (dice) => {
    const draw = (...kinds: ReadonlyArray<string>) => drawSteps(dice, dice.pick(kinds))
    const before = dice.chance(0.8)
      ? [draw("promote", "promote", "force"), draw("produce"), draw("consume", "consume", "straggle"), draw("consume")]
      : []
    const steps = [
      ...draw("reverseOnce", "reverseOnce", "reverseRace"),
      ...draw("wait", "produce", "consume", "kill", "start")
    ]
    return [...before.flat(), { do: "reverse", steps, stranded: dice.pick(["mirror", "leave"]) }]
  }
}

const ALL_DRAWS: Readonly<Record<string, Draw>> = { ...DRAWS, ...THEMED_DRAWS }
