/** Draws a history of the theme `neighbors`: some days of a runbook, one or two mishaps, and the days after them. */
import { Dice } from "../../simulation/dice.ts"
import { SIDES } from "../clusters.ts"
import { FULL_ACCESS, type Settings, without } from "../setup.ts"
import { drawSite, simplifySite } from "../site/draw.ts"
import { insertSiteSteps, ORDINARY_CHANGES } from "../site/steps.ts"
import { findPurpose, managesAcls, type SiteValues, storeSite, toFlowSettings } from "../site/table.ts"
import { listNeeds, NEIGHBORS } from "../themes.ts"
import type { NeighborHistory } from "./run.ts"
import {
  type Accident,
  BYSTANDERS,
  FILE_EDITS,
  INTERNAL_TOPICS,
  MIRRORED,
  type MirroredTopic,
  type Mistake,
  type NeighborStep,
  NEW_SHAPES,
  type Scene
} from "./steps.ts"

/** With these, a history needs a fifth of the time. */
const SHORT_INTERVALS = { "sync.topic.configs.interval.seconds": 5, "sync.topic.acls.interval.seconds": 5 }

/** The chance of each in a file from `init`, and in a file that is written by hand. */
const VARIATIONS: ReadonlyArray<readonly [withInit: number, byHand: number, Settings]> = [
  [0.9, 0.9, SHORT_INTERVALS],
  [0.3, 0.3, { "sync.topic.deletes": true }],
  [0, 0.6, FULL_ACCESS],
  [0, 0.5, { "provenance.header.enabled": false }],
  [0, 0.2, { "sync.topic.acls.strict": false }],
  [0, 0.4, { "on.target.in.use": "continue" }],
  [0, 0.4, { "on.target.recreated": "fail" }]
]

const drawScene = (dice: Dice, site: SiteValues): Scene => {
  const varied = VARIATIONS.filter(([withInit, byHand]) => dice.chance(findPurpose(site) ? withInit : byHand))
    .map(([, , one]) => one)
    .filter((one) => site.file === "minimal" ? one === SHORT_INTERVALS : one !== FULL_ACCESS || managesAcls(site))
  const settings: Settings = Object.assign(
    {},
    ...varied,
    site.mode === "at-least-once" && dice.chance(0.4) && { "group.protocol": "consumer" },
    toFlowSettings(site)
  )
  const isUnordered = settings["delivery.guarantee"] === "at-least-once" && settings["group.protocol"] !== "consumer"
  return {
    layout: "neighbors",
    site: storeSite(site),
    settings,
    namesTopics: dice.chance(0.2),
    hasEmptyTargets: dice.chance(0.25),
    startsLate: dice.chance(0.2),
    sharesPrincipal: dice.chance(0.3),
    grantsPrefixes: dice.chance(0.3),
    hasTwoProcesses: dice.chance(0.1),
    // A flow refuses a compacted topic if it has equal offsets, or does not keep partition order.
    compactsOrders: dice.chance(0.3) && site.mode !== "equal" && !isUnordered
  }
}

const drawScope = (dice: Dice) => dice.chance(0.5) ? dice.pick(MIRRORED) : undefined

const drawTraffic = (dice: Dice): NeighborStep => ({
  do: "traffic",
  quiet: dice.chance(0.25) ? dice.pick(MIRRORED) : undefined
})

const drawLines = (dice: Dice, hasReversed: boolean): ReadonlyArray<string> => {
  const topic = dice.pick(MIRRORED)
  const scope = dice.chance(0.4) ? ` --topic ${topic}` : ""
  const to = hasReversed ? ` --to ${dice.pick(SIDES)}` : ""
  return dice.pick([
    [`resume${scope}`],
    [`pause${scope}`, `resume${scope}`],
    ["pause", "resume"],
    [`pause${scope}`],
    ["retire --yes"],
    ["retire --yes --force"],
    [`replay --topic ${topic} --from earliest --yes`],
    [`promote${scope}${to}`],
    [`promote --force${scope}${to}`],
    [`promote --group ${topic}-batch${to}`],
    [`reverse${scope}`],
    [`reverse --stranded leave${scope}`]
  ])
}

const pickWeighted = <A>(dice: Dice, weighted: ReadonlyArray<readonly [weight: number, A]>): A =>
  dice.pick(weighted.flatMap(([weight, one]) => Array<A>(weight).fill(one)))

const drawRollout = (dice: Dice) => dice.pick(["restart", "restart", "reload", "add"] as const)

const drawMistake = (dice: Dice, hasMoved: boolean, hasReversed: boolean): Mistake => {
  const stopsService = dice.chance(0.5)
  const topic = dice.pick(MIRRORED)
  const lines = drawLines(dice, hasReversed)
  const internal = dice.pick([...INTERNAL_TOPICS, "control", "control", undefined, undefined] as const)
  const side = hasReversed ? dice.pick(SIDES) : "west"
  return pickWeighted<Mistake>(dice, [
    [6, { do: "edit", what: dice.pick([...FILE_EDITS, "readNorth"]), by: drawRollout(dice) }],
    [2, { do: "initAgain", from: dice.pick(["west", "west", "east"]), topic: drawScope(dice) }],
    [4, { do: "breakInternal", side, how: dice.pick(["delete", "empty", "create"]), topic: internal, stopsService }],
    [3, { do: "namesake", topic: dice.pick(BYSTANDERS), stopsService }],
    [hasMoved ? 2 : 0, { do: "deleteOld", topic, returns: dice.chance(0.5), stopsService }],
    [1, { do: "takeName", topic, stopsService }],
    [hasMoved ? 8 : 3, { do: "wrongDay", lines, stopsService: stopsService || lines[0]!.startsWith("retire") }]
  ])
}

const drawAccident = (dice: Dice, topic: MirroredTopic): Accident => {
  const stopsService = dice.chance(0.3)
  const staysIdle = dice.chance(0.3)
  return pickWeighted<Accident>(dice, [
    [6, { do: "loseTopic", topic, shape: dice.pick([...NEW_SHAPES, undefined]), stopsService }],
    [3, { do: "loseCluster", how: "restore", staysIdle, stopsService }],
    [3, { do: "loseCluster", how: dice.pick(["rebuild", "rebuildWithId"]), staysIdle, stopsService }],
    [2, { do: "emptyCopy", topic }],
    [3, { do: "rollBack", files: dice.int(1, 2), by: drawRollout(dice) }],
    [3, { do: "hideControl", how: dice.pick(["slow", "denied"]) }]
  ])
}

const BRIEF_MS = 3_600_000
const UNLIMITED = -1

const INSPECTIONS = ["check", "verify", "plan", "promote --dry-run", "offsets translate --all-groups --commit"]

const drawOrdinary = (dice: Dice): NeighborStep =>
  dice.pick<NeighborStep>([
    drawTraffic(dice),
    { do: "restart" },
    { do: "week" },
    { do: "expire", topic: dice.pick([...MIRRORED, "invoices"]) },
    { do: "retune", topic: dice.pick(MIRRORED), retentionMs: dice.pick([BRIEF_MS, UNLIMITED]) },
    { do: "inspect", line: dice.pick(INSPECTIONS) }
  ])

/** The accidents of a history, and whether it has a mistake too. */
const drawMishaps = (dice: Dice, topic: MirroredTopic) => {
  const first = drawAccident(dice, topic)
  // A hidden control topic matters only to another flow, or to advice about a copy that one writes to.
  if (first.do === "hideControl" && dice.chance(0.5)) {
    return { accidents: [first, dice.pick<Accident>([{ do: "emptyCopy", topic }, { do: "loseTopic", topic }])] }
  }
  return pickWeighted<{ readonly accidents: ReadonlyArray<Accident>; readonly hasMistake?: boolean }>(dice, [
    [2, { accidents: [], hasMistake: true }],
    [first.do === "hideControl" ? 0 : 2, { accidents: [first] }],
    [3, { accidents: [first, drawAccident(dice, dice.chance(0.7) ? topic : dice.pick(MIRRORED))] }],
    [4, { accidents: [first], hasMistake: true }]
  ])
}

export const drawNeighbors = (seed: number): NeighborHistory => {
  const dice = new Dice(seed, "neighbors")
  const site = drawSite(seed, listNeeds(NEIGHBORS))
  const setup = drawScene(dice, site)
  const affected = dice.pick(MIRRORED)
  const { accidents, hasMistake = false } = drawMishaps(dice, affected)
  const has = (kind: Accident["do"]): boolean => accidents.some((one) => one.do === kind)
  const isRestored = accidents.some((one) => one.do === "loseCluster" && one.how === "restore")
  const redeployment = has("rollBack") || dice.chance(0.05)
    ? dice.pick(["afresh", "afresh", "backward", "backward", "excludeMoved"] as const)
    : null
  const retires = redeployment !== "excludeMoved" && dice.chance(0.35)
  const topic = redeployment === "backward" ? undefined : drawScope(dice)
  const sometimes = (chance: number, ...steps: ReadonlyArray<NeighborStep>) => dice.chance(chance) ? steps : []
  const drawDay = (...steps: ReadonlyArray<NeighborStep>): ReadonlyArray<NeighborStep> => [
    ...steps,
    drawTraffic(dice),
    ...sometimes(0.25, drawOrdinary(dice))
  ]
  const days = [
    [{ do: "launch" } as const],
    redeployment === "afresh" ? drawDay({ do: "redeploy", what: redeployment, retires }) : drawDay(),
    drawDay({ do: "move", topic, isForced: dice.chance(0.35) }),
    drawDay(
      redeployment === "backward" || redeployment === "excludeMoved"
        ? { do: "redeploy", what: redeployment, retires }
        : { do: "protect", topic }
    ),
    drawDay({ do: "move", topic, isForced: dice.chance(0.2) }),
    drawDay({ do: "protect", topic })
  ]
  const day = dice.pick(
    accidents.length === 0
      ? [0, 0, 1, 2, 2, 3, 3, 3, 3, 3, 3, 3, 4, 4, 5, 6]
      : has("rollBack")
      ? redeployment === "afresh" ? [2, 3, 3, 4] : [4, 4, 4, 5]
      : [1, 1, 1, 2, 2, 2, 3, 3, 3, 4, 4, 6]
  )
  const preparation = [
    ...sometimes(has("hideControl") || has("emptyCopy") ? 0.7 : 0, {
      do: "share",
      topic: affected,
      by: dice.pick(["flow", "flow", "group"])
    }),
    // A restore also takes back a retention that the owner has raised since.
    ...sometimes(
      Number(isRestored),
      { do: "backUp" },
      ...sometimes(0.6, {
        do: "retune",
        topic: "payments",
        retentionMs: UNLIMITED
      }),
      { do: "traffic" }
    )
  ]
  // A mistake that has no effect, such as a refused command, leaves room for the next.
  const mistakes = hasMistake ? [1, 2, 3].map(() => drawMistake(dice, day > 2, day > 3)) : []
  const mishaps = [...accidents.map((one) => [one]), mistakes]
  const [first = [], second = []] = (has("hideControl") || dice.chance(0.7) ? mishaps : mishaps.toReversed())
    .filter((one) => one.length > 0)
  const laterDays = days.slice(day, day === 0 ? dice.pick([2, 3, 3]) : day + dice.pick([0, 0, 1, 2]))
  // The second mishap comes on the same day, or after the next steps of the runbook.
  const between = second.length > 0 && dice.chance(0.4) ? laterDays.splice(0, 1).flat() : []
  const steps: ReadonlyArray<NeighborStep> = [
    ...days.slice(0, day).flat(),
    ...preparation,
    ...first,
    ...second.length === 0 ? [] : [...sometimes(0.5, drawTraffic(dice)), ...between, ...second],
    ...sometimes(0.8, drawTraffic(dice)),
    ...sometimes(has("loseTopic") || has("loseCluster") ? 0.3 : 0, {
      do: "retune",
      topic: affected,
      retentionMs: BRIEF_MS
    }),
    ...sometimes(0.8, { do: "follow" }),
    ...laterDays.flat(),
    ...sometimes(laterDays.length > 0 ? 0.5 : 0.2, { do: "follow" }),
    ...sometimes(0.5, { do: "week" }),
    ...sometimes(0.3, drawOrdinary(dice)),
    ...sometimes(0.5, { do: "restart" }),
    ...sometimes(0.4, { do: "undo" }),
    drawTraffic(dice)
  ]
  return { about: NEIGHBORS, seed, setup, steps: insertSiteSteps(seed, site, ORDINARY_CHANGES, steps) }
}

/** Scenes that are one step closer to the defaults. */
export const simplifyScene = (scene: Scene): ReadonlyArray<Scene> => [
  ...simplifySite(scene),
  ...Object.entries(scene).filter(([, value]) => value === true).map(([key]) => ({ ...scene, [key]: false })),
  ...Object.keys(scene.settings).filter((key) => !(key in SHORT_INTERVALS))
    .map((key) => ({ ...scene, settings: without(scene.settings, key) }))
]
