/** Draws a history of the theme `injured`: some healthy days, one harm, and an inspection. */
import { Dice } from "../../simulation/dice.ts"
import { SIDES } from "../clusters.ts"
import { drawDays, type Drawing, drawScene } from "../healthy/draws.ts"
import {
  DAY_MS,
  type HealthyScene,
  HOUR_MS,
  isReversible,
  keepsOrder,
  MINUTE_MS,
  plansFailover
} from "../healthy/steps.ts"
import { drawSite } from "../site/draw.ts"
import { insertSiteSteps, ORDINARY_CHANGES } from "../site/steps.ts"
import type { SiteValues } from "../site/table.ts"
import { INJURED, listNeeds, PLAIN_ACCESS } from "../themes.ts"
import { replaceLastInspection } from "./groupMove.ts"
import type { InjuredHistory } from "./run.ts"
import { type Harm, type InjuredStep, isHarm } from "./steps.ts"

type Steps = ReadonlyArray<InjuredStep>
type DrawHarm = (drawing: Drawing, topic: string) => Steps

const NIGHT: Steps = [{ do: "night" }]
const PINNED = { "topic.settings.pinned": { ".*": ["retention\\.ms"] } }

/** Some outlast a config sync. */
const drawHoldMs = (dice: Dice): number => dice.pick([2000, 12_000, 65_000])

/** What a team does every day, and what may arm an excuse for the harm that follows it. */
const drawAct: DrawHarm = ({ dice }, topic) => [
  ...dice.chance(0.6) ? NIGHT : [],
  ...dice.pick<Steps>([
    [{ do: "purgeByRetention", topic, holdMs: drawHoldMs(dice), staysEmpty: dice.chance(0.7) }],
    [{ do: "purgeByRetention", topic, holdMs: 65_000, staysEmpty: true }],
    [{ do: "deleteRecords", topic }],
    [
      { do: "retune", topic, retentionMs: dice.pick([MINUTE_MS, HOUR_MS]) },
      { do: "wait", ms: 65_000 },
      { do: "expire", on: dice.pick(["primary", "standby", "standby"] as const) },
      { do: "retune", topic, retentionMs: dice.pick([7 * DAY_MS, -1]) }
    ]
  ]),
  ...dice.chance(0.3) ? [{ do: "wait", ms: drawHoldMs(dice) } as const, { do: "traffic" } as const] : []
]

/** The copy is either far below its limit, or has reached it with other segments than the source's. */
const limitSize: DrawHarm = ({ dice }, topic) => {
  const roles = dice.pick([["standby"], ["primary", "standby"]] as const)
  return [
    { do: "limitSize", topic, bytes: dice.pick([500, 500, 1_000_000]) },
    ...Array.from({ length: 5 }, () => ({ do: "traffic" } as const)),
    ...dice.chance(0.4) ? [{ do: "abandonGroup", topic } as const] : [],
    { do: "converge" },
    ...roles.map((on) => ({ do: "reachLimit", topic, on, batchesPerSegment: dice.pick([1, 2, 3, 4, 8]) } as const))
  ]
}

const emptyBoth: DrawHarm = (_, topic) => [{ do: "converge" }, { do: "emptyBoth", topic }]

/** A group that has missed nothing on the primary, although its offset is below the log start offset. */
const pauseReader: DrawHarm = (_, topic) => [{ do: "converge" }, { do: "readAndPurge", topic }]

const loadMixed: DrawHarm = (drawing, topic) => [...emptyBoth(drawing, topic), { do: "loadMixed", topic }]

const purgeCompacted: DrawHarm = ({ dice }) => {
  const topic = "settings"
  const retention = dice.chance(0.3) && { retentionMs: 7 * DAY_MS }
  return [
    { do: "createTopic", shape: { name: topic, partitions: dice.int(1, 2), isCompacted: true, ...retention } },
    { do: "traffic" },
    { do: "converge" },
    ...dice.chance(0.5) ? [...NIGHT, { do: "traffic" } as const] : [],
    retention && dice.chance(0.5)
      ? { do: "deleteRecords", topic }
      : { do: "emptyCompacted", topic, holdMs: drawHoldMs(dice) }
  ]
}

const deleteCopies: DrawHarm = ({ dice }, topic) => [{ do: "deleteCopies", topic, share: dice.pick([0.1, 0.5, 1]) }]
const stray: DrawHarm = (_, topic) => [{ do: "stray", topic }]

const HARMS: ReadonlyArray<DrawHarm> = [
  deleteCopies,
  deleteCopies,
  ({ dice }, topic) => [{ do: "shortenCopy", topic, holdMs: drawHoldMs(dice) }],
  ({ dice }, topic) => [{ do: "compactCopy", topic, holdMs: drawHoldMs(dice) }],
  ({ dice }, topic) => [{ do: "loadOld", topic, ageMs: dice.pick([30 * MINUTE_MS, 2 * DAY_MS]) }],
  ({ dice }, topic) => [{ do: "loadOld", topic, ageMs: dice.pick([30 * MINUTE_MS, 2 * DAY_MS]) }],
  stray,
  (_, topic) => [{ do: "readHistory", topic }],
  ({ dice }, topic) => [{ do: "resetOnStandby", topic, to: dice.pick(["earliest", "latest"] as const) }]
]

const ACCESS_HARMS: ReadonlyArray<DrawHarm> = [
  ({ dice }, topic) => [{ do: "denyMirror", topic, isNew: dice.chance(0.5) }],
  ({ dice }, topic) => [{ do: "omitGrant", topic, isOpen: dice.chance(0.4) }]
]

/** An act, and the harm that is most likely to hide behind it. */
const PAIRS = [
  [limitSize, deleteCopies],
  [limitSize, deleteCopies],
  [emptyBoth, stray],
  [pauseReader, limitSize],
  [loadMixed, deleteCopies]
] as const

/** One cluster keeps an hour, and the other a month. A night later, the first has deleted its old records. */
const pinRetentions: DrawHarm = ({ dice }, topic) => {
  const shorter = dice.pick(SIDES)
  return [
    ...SIDES.map((on): InjuredStep => ({
      do: "pinRetention",
      topic,
      on,
      retentionMs: on === shorter ? HOUR_MS : 30 * DAY_MS
    })),
    ...NIGHT,
    { do: "traffic" },
    { do: "expire", on: "primary" },
    { do: "expire", on: "standby" }
  ]
}

const drawInspection = (dice: Dice, goesOn: boolean): InjuredStep => ({
  do: "inspect",
  waits: dice.chance(0.4),
  goesOn
})

/** The manual admits that `promote --wait` misses a compaction which is switched on and off while it waits. So this one stays on. */
const moveIntoWait = (harm: Harm): InjuredStep => ({
  do: "inspect",
  waits: true,
  meanwhile: harm.do === "compactCopy" ? { do: "leaveCompacted", topic: harm.topic } : harm
})

const drawSteps = (drawing: Drawing, harms: ReadonlyArray<DrawHarm>): Steps => {
  const { dice, scene } = drawing
  const mayReverse = isReversible(scene)
  const before = [...drawDays(drawing, dice.int(0, 3)), { do: "traffic" } as const]
  const { isCompacted, name: topic } = dice.pick(drawing.topics)
  if ("topic.settings.pinned" in scene.settings) {
    const move = mayReverse && dice.chance(0.7) ? [drawInspection(dice, true)] : []
    const reader = dice.chance(0.8) ? [{ do: "readHistory", topic } as const] : []
    return [...before, ...pinRetentions(drawing, topic), ...move, ...reader, drawInspection(dice, false)]
  }
  const mayCompact = keepsOrder(scene) && scene.settings["offsets"] !== "equal"
  const [pairedAct, pairedHarm] = !isCompacted && dice.chance(0.5) ? dice.pick(PAIRS) : []
  const act = pairedAct?.(drawing, topic) ?? (dice.chance(0.65) ? drawAct(drawing, topic) : [])
  const anyHarm = mayCompact && dice.chance(0.15) ? purgeCompacted : dice.pick(harms)
  const harm = (pairedHarm !== undefined && dice.chance(0.7) ? pairedHarm : anyHarm)(drawing, topic)
  // A move may come between the act and the harm.
  const move = mayReverse && dice.chance(0.3) ? [drawInspection(dice, true), { do: "traffic" } as const] : []
  const comesBack = mayReverse && move.length === 0 && dice.chance(0.25)
  const prelude = [...before, ...dice.chance(0.5) ? [...move, ...act] : [...act, ...move]]
  const last = harm.at(-1)!
  if (isHarm(last) && dice.chance(0.3)) return [...prelude, ...harm.slice(0, -1), moveIntoWait(last)]
  return [
    ...prelude,
    ...harm,
    ...drawDays(drawing, dice.int(0, 1)),
    drawInspection(dice, comesBack),
    ...comesBack ? [{ do: "traffic" } as const, drawInspection(dice, false)] : []
  ]
}

/** A flow without the offset map moves no group, so the theme `healthy` does not promote it either. */
const drawPromotableScene = (dice: Dice, seed: number, site: SiteValues): HealthyScene => {
  const scene = drawScene(dice, seed, site)
  return plansFailover(scene) ? scene : drawPromotableScene(dice, seed, site)
}

export const drawInjured = (seed: number): InjuredHistory => {
  const dice = new Dice(seed, "injured")
  const isAboutAccess = dice.chance(0.15)
  const site = drawSite(seed, [...listNeeds(INJURED), isAboutAccess ? PLAIN_ACCESS : {}])
  const healthy = drawPromotableScene(dice, seed, site)
  const settings = { ...healthy.settings, ...dice.chance(0.15) && PINNED }
  const scene: HealthyScene = { ...healthy, layout: "injured", settings }
  const steps = drawSteps({ dice, scene, topics: [...scene.topics] }, isAboutAccess ? ACCESS_HARMS : HARMS)
  const changed = insertSiteSteps(seed, site, ORDINARY_CHANGES, replaceLastInspection(dice, steps))
  return { about: INJURED, seed, setup: scene, steps: changed }
}
