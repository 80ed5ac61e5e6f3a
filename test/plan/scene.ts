/** What a seed adds to its site: the source's topics, further settings, and restrictions of the target. */
import type { Settings } from "../drill/setup.ts"
import { REFUSALS } from "../drill/site/combinations.ts"
import { drawSite, type Needs } from "../drill/site/draw.ts"
import { findPurpose, type SiteValues, type StoredSite, storeSite, toFlowSettings } from "../drill/site/table.ts"
import type { ServiceProfile } from "../kit/embedded/serviceProfile.ts"
import { Dice } from "../simulation/dice.ts"
import { PROFILES } from "./profiles.ts"

export type Configs = Readonly<Record<string, string>>

export interface SourceTopic {
  readonly name: string
  readonly partitions: number
  readonly configs?: Configs
  /** The target has a topic under the copy's name already. If it is in use, it has an application's records. */
  readonly onTarget?: { readonly partitions: number; readonly isInUse: boolean; readonly configs?: Configs }
}

export interface Scene {
  /** Decides the ids, and which of several remedies the operator tries first. */
  readonly seed: number
  readonly site: Partial<StoredSite>
  /** A second flow has the topic `returns`. Default: one. */
  readonly flows?: SiteValues["flows"]
  /** The operator adds these to each flow. */
  readonly settings: Settings
  /** Names in profiles.ts, which the clusters get besides the site's values. */
  readonly target: ReadonlyArray<string>
  readonly source?: string
  /** The name of the refusal that `check` must answer this site with. */
  readonly refusal?: string
  readonly topics: ReadonlyArray<SourceTopic>
}

/** The first record of each partition has this header. */
export const FLAG = "flagged"
export const DEAD_LETTERS = "dead-letters"

const TRANSFORMS: Readonly<Record<string, Settings>> = {
  header: {
    transforms: "site",
    "transforms.site.type": "InsertHeader",
    "transforms.site.header": "site",
    "transforms.site.value.literal": "east"
  },
  merge: {
    transforms: "merge",
    "transforms.merge.type": "RegexRouter",
    "transforms.merge.regex": ".*(orders|prices)",
    "transforms.merge.replacement": "sales"
  },
  branch: {
    transforms: "branch",
    "transforms.branch.type": "RegexRouter",
    "transforms.branch.regex": "(.*orders)",
    "transforms.branch.replacement": "$1-flagged",
    "transforms.branch.predicate": "flag",
    predicates: "flag",
    "predicates.flag.type": "HasHeaderKey",
    "predicates.flag.name": FLAG
  },
  mask: {
    transforms: "mask",
    "transforms.mask.type": "MaskJson",
    "transforms.mask.fields": "card",
    "errors.deadletterqueue.topic.name": DEAD_LETTERS
  }
}

const TOPIC_CONFIGS: ReadonlyArray<Configs> = [
  {},
  {},
  { "cleanup.policy": "compact" },
  { "retention.ms": "-1" },
  { "retention.ms": "259200000", "segment.ms": "3600000" },
  { "max.message.bytes": "8000000" }
]

const drawTopic = (dice: Dice, name: string): SourceTopic => {
  const topic = { name, partitions: dice.int(1, 3), configs: dice.pick(TOPIC_CONFIGS) }
  const onTarget = { partitions: dice.int(1, 3), isInUse: dice.chance(0.4), configs: dice.pick(TOPIC_CONFIGS) }
  return dice.chance(0.3) ? { ...topic, onTarget } : topic
}

const drawSettings = (dice: Dice, { file, flows, mode, transform }: SiteValues): Settings => ({
  ...transform === "module" && flows === "one" && TRANSFORMS[dice.pick(Object.keys(TRANSFORMS))],
  ...mode !== "equal" && dice.chance(0.15) &&
    { "errors.deadletterqueue.topic.name": DEAD_LETTERS, "on.record.refused": "deadletter" },
  ...dice.chance(0.4) && { "on.target.in.use": "continue" },
  ...mode === "at-least-once" && dice.chance(0.4) && { "group.protocol": "consumer" },
  ...file === "written" && dice.chance(0.3) && { "failover.enabled": false }
})

/** Only the validation of a creation shows which value a service would store. */
const isUnforeseeable = ({ apis }: ServiceProfile, { topics }: ServiceProfile): boolean =>
  apis?.missing?.includes("CreateTopics") === true &&
  (topics?.ignoresOtherConfigs === true || Object.values(topics?.limits ?? {}).some((limit) => "stored" in limit))

/** Two profiles that both choose the brokers would contradict each other. */
const isCompatible = (a: ServiceProfile, b: ServiceProfile): boolean =>
  (a.brokers === undefined || b.brokers === undefined) && !isUnforeseeable(a, b) && !isUnforeseeable(b, a)

/** The site says whether the target has ACLs. */
const RESTRICTIONS = Object.keys(PROFILES).filter((name) => PROFILES[name]!.acls === undefined)

const drawRestrictions = (dice: Dice): ReadonlyArray<string> => {
  const [first, second] = [dice.pick(RESTRICTIONS), dice.pick(RESTRICTIONS)]
  if (dice.chance(0.25)) return []
  return first !== second && isCompatible(PROFILES[first]!, PROFILES[second]!) && dice.chance(0.4)
    ? [first, second]
    : [first]
}

/** MirrorMaker's file would need a third cluster for two flows into one topic. */
export const PLAN_NEEDS: Needs = { never: [{ file: ["mirrormaker"], flows: ["merged"] }] }

const REFUSAL_CHANCE = 0.1

export const drawScene = (seed: number, chosenRefusal?: string): Scene => {
  const dice = new Dice(seed, "scene")
  const refusal = chosenRefusal ?? (dice.chance(REFUSAL_CHANCE) ? dice.pick(Object.keys(REFUSALS)) : undefined)
  const site = drawSite(seed, [PLAN_NEEDS], refusal)
  const isForFailover = site.file === "migration" || site.file === "recovery"
  const isRestricted = site.target === "kafka-4" && refusal === undefined
  return {
    seed,
    site: storeSite(site),
    flows: site.flows,
    settings: {
      ...site.file !== "minimal" && drawSettings(dice, site),
      ...site.names === "identical" && !isForFailover && { "replication.policy": "identity" },
      // `init` would choose a mode that works.
      ...refusal !== undefined && findPurpose(site) !== undefined && { "group.protocol": "share" },
      ...toFlowSettings(site)
    },
    target: isRestricted ? drawRestrictions(new Dice(seed, "target")) : [],
    ...refusal !== undefined && { refusal },
    topics: ["orders", "prices"].slice(0, dice.int(1, 2)).map((name) => drawTopic(dice, name))
  }
}
