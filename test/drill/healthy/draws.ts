/** Draws a history of the theme `healthy`. */
import { Dice } from "../../simulation/dice.ts"
import { drawBudgets } from "../budgets.ts"
import { type Settings, without } from "../setup.ts"
import { drawSite, simplifySite } from "../site/draw.ts"
import { insertSiteSteps, ORDINARY_CHANGES } from "../site/steps.ts"
import { isMasked, readSite, type SiteValues, storeSite, toFlowSettings } from "../site/table.ts"
import { HEALTHY, listNeeds } from "../themes.ts"
import type { HealthyHistory } from "./run.ts"
import {
  type Change,
  DAY_MS,
  type FlowScene,
  type HealthyScene,
  type HealthyStep,
  HOUR_MS,
  isExactlyOnce,
  isReversible,
  keepsOrder,
  LOG_CHANGES,
  MINUTE_MS,
  MODULE_CHANGES,
  plansFailover,
  type Race,
  type Role,
  type Storage,
  TIMESTAMP_STYLES,
  type TopicShape
} from "./steps.ts"

/** With prefixed names, such a flow plans no failover. */
const NO_MAP = { "offset.map.enabled": false, "sync.group.offsets.enabled": false, "sync.topic.acls.enabled": false }

const VARIATIONS: ReadonlyArray<readonly [chance: number, Settings]> = [
  // A history then needs less time.
  [0.65, { "sync.topic.configs.interval.seconds": 10 }],
  [0.1, { "tasks.max": 2 }],
  [0.2, { "sync.topic.deletes": true }]
]

const LONG_RETENTIONS_MS = [DAY_MS, 30 * DAY_MS, -1]
const RETENTIONS_MS = [MINUTE_MS, HOUR_MS, HOUR_MS, ...LONG_RETENTIONS_MS]

const hasEqualOffsets = (settings: Settings): boolean => settings["offsets"] === "equal"

/** Otherwise onceover cannot determine whether a record or a tombstone has expired, and reports that. */
const showsAge = ({ timestamps }: TopicShape): boolean => timestamps !== "absent"

const drawCleanup = (dice: Dice, flow: FlowScene): Pick<TopicShape, "isCompacted" | "retentionMs"> => {
  const retention = dice.chance(0.55) ? { retentionMs: dice.pick([MINUTE_MS, HOUR_MS]) } : {}
  if (!dice.chance(0.25) || hasEqualOffsets(flow.settings) || !keepsOrder(flow)) return retention
  // `reverse` refuses if the standby still has keys that the primary has expired.
  return { isCompacted: true, ...!isReversible(flow) && retention }
}

const drawAppendTime = (dice: Dice, { naming }: FlowScene) => {
  const where = dice.pick(["primary", "primary", "standby", "both"] as const)
  // The flow syncs the configs of a routed topic only if it has created that topic.
  return naming === "router" ? "primary" : where
}

export const drawShape = (dice: Dice, name: string, flow: FlowScene): TopicShape => {
  const partitions = dice.pick([1, 1, 2, 3])
  const cleanup = drawCleanup(dice, flow)
  const shape: TopicShape = {
    name,
    partitions,
    ...dice.chance(0.3) && !hasEqualOffsets(flow.settings) && { isTransactional: true },
    ...dice.chance(0.25) && { isIdle: true },
    ...dice.chance(0.1) && { hasLargeBatches: true },
    ...dice.chance(0.2) && { appendTime: drawAppendTime(dice, flow) },
    ...dice.chance(0.45) && { timestamps: dice.pick(TIMESTAMP_STYLES) }
  }
  return showsAge(shape) ? { ...shape, ...cleanup } : shape
}

const drawChanges = (dice: Dice): ReadonlyArray<Change> => [
  ...(["mask", "filter"] as const).filter(() => dice.chance(0.35)),
  ...dice.chance(0.75) ? MODULE_CHANGES.filter(() => dice.chance(0.55)) : []
]

const drawStorage = (dice: Dice): Storage => ({
  checkIntervalMs: dice.pick([5000, 30_000, 300_000]) + dice.int(0, 999),
  offsetsPerSegment: dice.pick([1, 4, 10, 1000])
})

const drawSettings = (dice: Dice, { file, mode, names, transform }: SiteValues): Settings => {
  const mayChangeRecords = mode !== "equal"
  const varied = VARIATIONS.filter(([chance]) => dice.chance(chance)).map(([, one]) => one)
  return Object.assign(
    {},
    ...varied,
    mode === "at-least-once" && dice.chance(0.4) && { "group.protocol": "consumer" },
    mode === "share" && dice.chance(0.08) && { ordering: "none", "group.protocol": "share" },
    mayChangeRecords && file === "written" && names === "prefixed" && dice.chance(0.5) && NO_MAP,
    dice.chance(transform === "none" ? 0.15 : 0.25) &&
      { "schemas.mode": mayChangeRecords && dice.chance(0.7) ? "translate-ids" : "preserve-ids" }
  ) as Settings
}

export const drawScene = (dice: Dice, seed: number, site: SiteValues): HealthyScene => {
  const settings = { ...site.file !== "minimal" && drawSettings(dice, site), ...toFlowSettings(site) }
  const hasModule = site.transform === "module"
  // A file from `init` is for a failover, which needs the topics' names.
  const isRouted = hasModule && site.names === "identical" && site.file === "written" && dice.chance(0.4)
  const naming = isRouted ? "router" : site.names === "prefixed" ? "prefix" : undefined
  const flow: FlowScene = {
    layout: "healthy",
    site: storeSite(site),
    settings,
    ...naming && { naming },
    transforms: site.transform === "none" ? [] : ["site", ...hasModule ? drawChanges(dice) : []],
    processes: dice.pick([1, 1, 1, 1, 1, 1, 1, 2, 2, 3]),
    brokers: dice.pick([1, 1, 3]),
    hasDefaultTimeouts: true,
    ...dice.chance(0.2) && { budgets: drawBudgets(new Dice(seed, "budgets")) }
  }
  return {
    ...flow,
    topics: ["orders", "payments", "clicks"].slice(0, dice.int(2, 3)).map((name) => drawShape(dice, name, flow)),
    storage: { east: drawStorage(dice), west: drawStorage(dice) }
  }
}

export interface Drawing {
  readonly dice: Dice
  readonly scene: HealthyScene
  /** Grows with each new topic. */
  readonly topics: Array<TopicShape>
}

type Draw = (drawing: Drawing) => ReadonlyArray<HealthyStep>

const drawRole = (dice: Dice): Role => dice.chance(0.65) ? "primary" : "standby"

const drawRace = (dice: Dice, maxSkips: number): Race => {
  const change = dice.pick(["purge", ...LOG_CHANGES] as const)
  const on = change === "purge" || change === "write" ? "primary" : drawRole(dice)
  return { on, change, skips: dice.int(0, maxSkips) }
}

const drawUpgrade = (dice: Dice): HealthyStep => ({ do: "upgrade", from: dice.pick(["0.7.0", "0.8.0"] as const) })

const drawInfrastructure: Draw = ({ dice, scene }) => [
  ...dice.chance(0.6) ? [{ do: "race", ...drawRace(dice, 8) } as const] : [],
  dice.pick<HealthyStep>([
    { do: "restart", isKilled: isExactlyOnce(scene) && dice.chance(0.4) },
    drawUpgrade(dice),
    { do: "rollBrokers", on: drawRole(dice), downMs: dice.pick([0, 3000]) },
    { do: scene.brokers === 1 || dice.chance(0.4) ? "reassign" : "elect", on: drawRole(dice) },
    { do: "resetConnections", on: drawRole(dice) }
  ])
]

const drawTeamWork: Draw = ({ dice, scene, topics }) => {
  const shape = dice.pick(topics)
  const topic = shape.name
  // The copy of a compacted topic would keep the purged keys, which is a harm of the theme `injured`.
  const purges: ReadonlyArray<HealthyStep> = [
    { do: "deleteRecords", topic },
    { do: "purgeByRetention", topic, holdMs: dice.pick([3000, 12_000, 35_000]) }
  ]
  const step = dice.pick<HealthyStep>([
    { do: "createTopic", shape: drawShape(dice, `topic${topics.length + 1}`, scene) },
    { do: "addPartition", topic },
    { do: "retune", topic, retentionMs: dice.pick(showsAge(shape) ? RETENTIONS_MS : LONG_RETENTIONS_MS) },
    ...shape.isCompacted === true ? [] : purges,
    { do: "abandonGroup", topic },
    ..."schemas.mode" in scene.settings ? [{ do: "evolveSchema", topic } as const] : []
  ])
  if (step.do === "createTopic") topics.push(step.shape)
  return [step]
}

const drawTime: Draw = ({ dice }) => [
  ...dice.chance(0.25) ? [{ do: "night" } as const] : [],
  { do: "expire", on: dice.pick(["primary", "standby"] as const) },
  { do: "compact", on: drawRole(dice) }
]

export const drawDays = (drawing: Drawing, count: number): ReadonlyArray<HealthyStep> => {
  const { dice } = drawing
  return Array.from({ length: count }, (): ReadonlyArray<HealthyStep> => [
    ...dice.chance(0.6) ? [{ do: "traffic" } as const] : [],
    ...dice.pick([drawInfrastructure, drawInfrastructure, drawTeamWork, drawTeamWork, drawTeamWork, drawTime])(drawing),
    { do: "wait", ms: dice.pick([100, 2000, 6000, 12_000]) }
  ]).flat()
}

const drawEdit: Draw = ({ dice, scene }) => {
  const to = [...scene.transforms.filter((change) => change === "site"), ...dice.chance(0.4) ? [] : drawChanges(dice)]
  return [
    { do: "transform", to, by: dice.pick(["restart", "reload"] as const) },
    ...dice.chance(0.5) ? [drawUpgrade(dice)] : []
  ]
}

const drawMove: Draw = ({ dice }) => [{ do: "move", ...dice.chance(0.5) && { race: drawRace(dice, 120) } }]

const drawSteps: Draw = (drawing) => {
  const { dice, scene } = drawing
  const days = (min: number, max: number) => drawDays(drawing, dice.int(min, max))
  // `promote` compares the copies with what the present transforms would write, so no move follows an edit.
  const mayEdit = !hasEqualOffsets(scene.settings) && !isMasked(readSite(scene))
  if (mayEdit && dice.chance(scene.transforms.length > 0 ? 0.55 : 0.08)) {
    return [...days(2, 4), ...drawEdit(drawing), ...days(3, 5)]
  }
  if (isReversible(scene) && dice.chance(0.65)) {
    return [...days(1, 4), ...drawMove(drawing), ...days(0, 3), ...drawMove(drawing), ...days(3, 5)]
  }
  return [...days(6, 10), ...plansFailover(scene) ? drawMove(drawing) : []]
}

const SIZE_LIMIT_BYTES = 1500

/** Adds the topics in which most companies have a lasting difference between the clusters. */
const addCompanyTopics = (dice: Dice, scene: HealthyScene): HealthyScene => {
  const shapes: ReadonlyArray<TopicShape> = [
    { name: "traces", partitions: 1, retentionBytes: SIZE_LIMIT_BYTES, hasAbandonedGroup: dice.chance(0.7) },
    { name: "events", partitions: 1, retentionMs: HOUR_MS, hasOldBacklog: true, hasAbandonedGroup: dice.chance(0.7) },
    { name: "counts-repartition", partitions: 1, retentionMs: -1, isRepartition: true }
  ]
  // With equal offsets, the copy of a log that has deleted records begins with padding, which does need attention.
  const added = shapes.filter(({ retentionBytes }) =>
    dice.chance(0.3) && (retentionBytes === undefined || !hasEqualOffsets(scene.settings))
  )
  const hasSizeLimit = added.some(({ retentionBytes }) => retentionBytes !== undefined)
  // With the real floor, the copy would never reach its limit.
  const floor = hasSizeLimit && dice.chance(0.8) && { budgets: { ...scene.budgets, retentionFloorBytes: 1000 } }
  return { ...scene, ...floor, topics: [...scene.topics, ...added] }
}

export const drawHealthy = (seed: number): HealthyHistory => {
  const dice = new Dice(seed, "healthy")
  const site = drawSite(seed, listNeeds(HEALTHY))
  const scene = addCompanyTopics(new Dice(seed, "company"), drawScene(dice, seed, site))
  const steps = drawSteps({ dice, scene, topics: [...scene.topics] })
  return { about: HEALTHY, seed, setup: scene, steps: insertSiteSteps(seed, site, ORDINARY_CHANGES, steps) }
}

/** Scenes that are one step closer to the defaults. */
export const simplifyHealthyScene = (scene: HealthyScene): ReadonlyArray<HealthyScene> => [
  ...simplifySite(scene),
  ...scene.processes > 1 ? [{ ...scene, processes: 1 }] : [],
  ...(scene.brokers ?? 1) > 1 ? [{ ...scene, brokers: 1 }] : [],
  ...Object.keys(scene.budgets ?? {}).length > 0 ? [{ ...scene, budgets: {} }] : [],
  ...scene.topics.length > 1
    ? scene.topics.map((_, index) => ({ ...scene, topics: scene.topics.toSpliced(index, 1) }))
    : [],
  ...scene.transforms.filter((change) => change !== "site" || readSite(scene).transform === "none")
    .map((change) => ({ ...scene, transforms: scene.transforms.filter((other) => other !== change) })),
  ...Object.keys(scene.settings).map((key) => ({ ...scene, settings: without(scene.settings, key) }))
]
