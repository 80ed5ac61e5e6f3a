/** The flows and settings of a seed: what its site needs, and what its theme adds to that. */
import { Dice } from "../simulation/dice.ts"
import { drawBudgets } from "./budgets.ts"
import type { Group } from "./client.ts"
import type { Clusters, Side, StageOptions } from "./clusters.ts"
import { LIVE_TOPICS } from "./life/life.ts"
import { drawLookupSettings, LIMITED_RETRIES, usesLookup } from "./lookup.ts"
import { addMask } from "./masks.ts"
import { simplifySite } from "./site/draw.ts"
import type { Config } from "./site/file.ts"
import type { SharedSite } from "./site/sharedSite.ts"
import { SITE_TOPICS } from "./site/steps.ts"
import {
  isMasked,
  managesAcls,
  mayUseShareMode,
  readSite,
  type SiteValues,
  storeSite,
  toFlowSettings
} from "./site/table.ts"
import { ACCEPTED } from "./standby/acceptance.ts"
import type { Theme } from "./themes.ts"

export type Settings = Readonly<Record<string, unknown>>

/** Each departs from the defaults with the given chance, in the seeds that depart at all. */
const VARIATIONS: ReadonlyArray<readonly [chance: number, Settings]> = [
  [0.2, { "topic.start": { ".*orders": "latest" } }],
  [0.15, { "auto.offset.reset": "latest" }],
  [0.3, { "sync.topic.deletes": true }],
  [0.15, { "tasks.max": 2 }],
  [0.1, { "transaction.max.records": 5 }],
  [0.1, { "on.source.gap": "fail" }],
  [0.5, { "sync.topic.configs.interval.seconds": 5, "sync.topic.acls.interval.seconds": 5 }],
  [0.15, { "ledger.patience.ms": 1000 }],
  [0.3, { "on.target.recreated": "fail" }]
]

/** What `init` writes for a failover between clusters with ACLs. */
export const FULL_ACCESS = { "sync.acls": "all", "standby.read.only": true }

export interface Setup extends Omit<StageOptions, "seed"> {
  /** `two-flows`: one for each topic. `two-way`: each cluster has one of the topics or, with prefixed names, an `orders`. */
  readonly layout: "one-flow" | "two-flows" | "two-way"
  readonly settings: Settings
  /** Before the first launch, the flow has dead-lettered records, was retired, and its copies were deleted. */
  readonly hasPilot?: boolean
  /** The processes run with `--wait-for-clusters`. */
  readonly waitsForClusters?: boolean
  /** The settings at the top of the file. */
  readonly topSettings?: Settings
  /** The links to these clusters are long, and each connection needs a login. */
  readonly roundTripsMs?: Readonly<Partial<Record<Side, number>>>
  readonly processes: number
  readonly partitions: number
}

const LAYOUTS: Partial<Record<SiteValues["flows"], Setup["layout"]>> = {
  one: "one-flow",
  "side-by-side": "two-flows",
  "both-ways": "two-way"
}

/** Equal offsets rule out a later start. */
const startsLater = (settings: Settings): boolean => "topic.start" in settings || "auto.offset.reset" in settings

export const drawSetup = (dice: Dice, site: SiteValues, { chances = {}, hasLookup }: Theme): Setup => {
  const isVaried = dice.chance(0.6)
  const draw = (name: string, usual: number): boolean => dice.chance(chances[name] ?? usual)
  const variations = VARIATIONS.filter(([chance, one]) => draw(Object.keys(one).join(), isVaried ? chance : 0))
    .map(([, one]) => one).filter((one) => site.mode !== "equal" || !startsLater(one))
  const own = Object.assign(
    {},
    ...variations,
    site.mode === "at-least-once" && draw("group.protocol", 0.4) && { "group.protocol": "consumer" },
    managesAcls(site) && draw("standby.read.only", 0.25) && FULL_ACCESS,
    dice.chance(0.3) && ACCEPTED
  ) as Settings
  const isMinimal = site.file === "minimal"
  const lookup = hasLookup === true ? drawLookupSettings(dice) : {}
  const transforms = hasLookup === true && !isMasked(site) && dice.chance(0.6) ? addMask(dice, lookup) : lookup
  return {
    layout: LAYOUTS[site.flows]!,
    site: storeSite(site),
    settings: { ...!isMinimal && own, ...transforms, ...toFlowSettings(site) },
    waitsForClusters: dice.chance(0.4),
    processes: draw("processes", 0.25) ? 2 : 1,
    partitions: dice.pick([1, 1, 2]),
    brokers: draw("brokers", 0.25) ? dice.int(2, 3) : 1,
    // With dice of their own, a new budget changes no history.
    budgets: draw("budgets", 0.4) ? drawBudgets(new Dice(dice.int(1, 1e9), "budgets")) : {},
    ...draw("metrics.level", 0.15) && !isMinimal ? { topSettings: { "metrics.level": "topic" } } : {},
    ..."pilot" in chances && { hasPilot: draw("pilot", 0) },
    ..."before-3.6" in chances && { acceptsLateWrites: draw("before-3.6", 0) },
    ..."distance" in chances && draw("distance", 0) &&
      { roundTripsMs: { [dice.pick(["east", "west"])]: dice.pick([80, 200, 320]) } }
  }
}

/** A source without share groups needs consumer mode, whatever an operator's edit would choose. */
export const fitToClusters = (setup: Setup, settings: Settings): Settings =>
  mayUseShareMode(readSite(setup), setup.layout === "two-way")
    ? settings
    : { ...settings, "group.protocol": "consumer" }

export const without = (settings: Settings, key: string): Settings =>
  Object.fromEntries(Object.entries(settings).filter(([other]) => other !== key))

/** Changes to the file. */
export const EDIT_NAMES = ["tasks", "start", "deadLetters", "mode"] as const
export type EditName = typeof EDIT_NAMES[number]

export const EDITS: Readonly<Record<EditName, (settings: Settings) => Settings>> = {
  tasks: (settings) => ({ ...settings, "tasks.max": settings["tasks.max"] === 2 ? 1 : 2 }),
  start: (settings) => without(settings, "topic.start"),
  deadLetters: (settings) =>
    settings["offsets"] === "equal" ? settings : ({
      ...settings,
      ...usesLookup(settings) && LIMITED_RETRIES,
      "on.record.refused": "deadletter",
      "errors.deadletterqueue.topic.name": "dead-letters",
      "errors.deadletterqueue.content": settings["tasks.max"] === 2 ? "position" : "record",
      "errors.deadletterqueue.topic.replication.factor": 1
    }),
  mode: (settings) => {
    if (settings["offsets"] === "equal") return settings
    // Without the ledger, a new group starts over. So such a flow changes its guarantee instead, and may still duplicate.
    const [key, one, other] = "delivery.guarantee" in settings
      ? ["delivery.guarantee", "at-least-once", "exactly-once"] as const
      : ["group.protocol", "consumer", "share"] as const
    return { ...settings, [key]: settings[key] === one ? other : one }
  }
}

/** Setups that are one step closer to the defaults. */
export const simplifySetup = (setup: Setup): ReadonlyArray<Setup> => [
  ...setup.layout === "one-flow" ? [] : [{ ...setup, layout: "one-flow" } as const],
  ...simplifySite(setup),
  ...setup.waitsForClusters ? [{ ...setup, waitsForClusters: false }] : [],
  ...setup.hasPilot ? [{ ...setup, hasPilot: false }] : [],
  ...Object.keys(setup.roundTripsMs ?? {}).length > 0 ? [{ ...setup, roundTripsMs: {} }] : [],
  ...setup.processes === 1 ? [] : [{ ...setup, processes: 1 }],
  ...setup.partitions === 1 ? [] : [{ ...setup, partitions: 1 }],
  ...(setup.brokers ?? 1) === 1 ? [] : [{ ...setup, brokers: 1 }],
  ...Object.keys(setup.budgets ?? {}).length > 1 ? [{ ...setup, budgets: {} }] : [],
  ...Object.keys(setup.budgets ?? {}).map((name) => ({ ...setup, budgets: without(setup.budgets!, name) })),
  // The settings of a transform depend on each other.
  ...Object.keys(setup.settings).filter((key) => !key.startsWith("transforms")).map((key) => ({
    ...setup,
    settings: without(setup.settings, key)
  }))
]

/** A topic and its mirror. */
export interface Route {
  readonly flow: string
  readonly source: Side
  readonly target: Side
  readonly topic: string
  readonly targetTopic: string
  /** How often the topic has been reversed. */
  readonly turns: number
}

export const reverseRoute = (route: Route): Route => ({
  ...route,
  source: route.target,
  target: route.source,
  turns: route.turns + 1
})

const keepsNames = ({ settings }: Setup): boolean => settings["replication.policy"] === undefined

/** As docs/reference/cli.md lists it. */
export const isReversible = (setup: Setup): boolean =>
  keepsNames(setup) && setup.layout !== "two-way" && readSite(setup).transform === "none" &&
  setup.settings["delivery.guarantee"] !== "at-least-once" && setup.settings["offsets"] !== "equal"

export const listRoutes = (setup: Setup): ReadonlyArray<Route> => {
  const route = (flow: string, source: Side, topic: string): Route => ({
    flow,
    source,
    target: source === "east" ? "west" : "east",
    topic,
    targetTopic: keepsNames(setup) ? topic : `${source}.${topic}`,
    turns: 0
  })
  return [
    route("main", "east", "orders"),
    setup.layout === "two-way"
      ? route("back", "west", keepsNames(setup) ? "payments" : "orders")
      : route(setup.layout === "one-flow" ? "main" : "second", "east", "payments")
  ]
}

export const findWorkersKind = (setup: Pick<Setup, "site">): Group["kind"] =>
  readSite(setup).applications.includes("share") ? "share" : "consumer"

export const listGroups = (setup: Setup): ReadonlyArray<Group> => [
  { name: "billing", kind: "consumer" },
  { name: "shipping", kind: "consumer", readsAborted: true },
  { name: "workers", kind: findWorkersKind(setup), readsAborted: true }
]

/** Without a known extension, the content shows whether it is YAML or MirrorMaker's. */
export const FILE = "/etc/onceover/mirror.conf"

const listFlows = (setup: Setup, settings: Settings): Config["flows"] => {
  const protocol = String(settings["group.protocol"] ?? "share")
  // A group has one protocol, so changing the protocol takes a new group. Two flows from one source need their own.
  const namesGroup = readSite(setup).file !== "minimal" || setup.layout === "two-flows" || protocol !== "share"
  return [...Map.groupBy(listRoutes(setup), ({ flow }) => flow)].map(([name, routes], index) => ({
    name,
    source: routes[0]!.source,
    target: routes[0]!.target,
    topics: [
      ...routes.map(({ topic }) => topic),
      ...setup.layout === "one-flow" ? [`(${LIVE_TOPICS.join("|")})`] : [],
      ...index === 0 && !isReversible(setup) ? [`(${SITE_TOPICS})`] : []
    ],
    ...namesGroup && { "group.id": `onceover-${name}-${protocol}` },
    ...keepsNames(setup) ? { "replication.policy": "identity" } : {},
    // Otherwise the copies would get the source's limit, and accept the poison records.
    "topic.settings.pinned": { ".*": ["message.timestamp.after.max.ms"] },
    ...settings
  }))
}

export const renderFile = (setup: Setup, settings: Settings, { bootstrap }: Clusters, site: SharedSite) => {
  const toCluster = (side: Side): Settings => ({ "bootstrap.servers": bootstrap[side], ...site.readLogin(side) })
  const clusters = { east: toCluster("east"), west: toCluster("west") }
  return site.render({ clusters, ...setup.topSettings, flows: listFlows(setup, settings) })
}
