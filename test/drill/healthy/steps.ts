/** The scene and the steps of the theme `healthy`, as data. A step does nothing if its topic does not exist. */
import type { Side, StageOptions } from "../clusters.ts"
import type { Settings } from "../setup.ts"
import type { SiteStep } from "../site/steps.ts"

export const MINUTE_MS = 60_000
export const HOUR_MS = 60 * MINUTE_MS
export const DAY_MS = 24 * HOUR_MS

export const TIMESTAMP_STYLES = ["absent", "equal", "unordered", "future"] as const

export interface TopicShape {
  readonly name: string
  readonly partitions: number
  readonly retentionMs?: number
  /** The topic is at this size limit, and a group that is abandoned there has been overtaken. */
  readonly retentionBytes?: number
  /** Its first records expire within minutes. */
  readonly hasOldBacklog?: boolean
  /** Its reader deletes what it has read, as Kafka Streams does. */
  readonly isRepartition?: boolean
  /** A group was abandoned there before the flow first ran. */
  readonly hasAbandonedGroup?: boolean
  readonly isCompacted?: boolean
  /** Its producer aborts some transactions. */
  readonly isTransactional?: boolean
  /** It gets records only when it is created. */
  readonly isIdle?: boolean
  readonly hasLargeBatches?: boolean
  /** Where its team creates it with `LogAppendTime`. */
  readonly appendTime?: "primary" | "standby" | "both"
  /** By default, a record has the time at which it is sent. */
  readonly timestamps?: typeof TIMESTAMP_STYLES[number]
}

/** What the module does to some records. */
export const MODULE_CHANGES = ["key", "value", "timestamp", "headers", "drop"] as const
/** `site` stands for the transform that the site has drawn, which no edit removes. */
export type Change = typeof MODULE_CHANGES[number] | "mask" | "filter" | "site"

/** How a cluster applies retention. */
export interface Storage {
  readonly checkIntervalMs: number
  readonly offsetsPerSegment: number
}

export interface HealthyScene extends Omit<StageOptions, "seed"> {
  readonly layout: "healthy" | "injured" | "causes"
  /** They are added to the site's file. */
  readonly settings: Settings
  /** By default, a copy has the name of its source topic. */
  readonly naming?: "prefix" | "router" | undefined
  readonly transforms: ReadonlyArray<Change>
  readonly processes: number
  /** The file has a second flow, with a topic of its own. */
  readonly hasOtherFlow?: boolean
  readonly topics: ReadonlyArray<TopicShape>
  readonly storage: Readonly<Record<Side, Storage>>
}

export type Role = "primary" | "standby"

export const LOG_CHANGES = ["purge", "expire", "compact", "write", "elect"] as const

/** One partition after the other changes just before a request that reads a log, after `skips` such requests. */
export interface Race {
  readonly on: Role
  readonly change: typeof LOG_CHANGES[number]
  readonly skips?: number
}

export type HealthyStep =
  | SiteStep
  /** The producers write, and the groups read. */
  | { readonly do: "traffic" }
  | { readonly do: "wait"; readonly ms: number }
  /** Waits until the standby has caught up, and a new failover check has passed. Every history ends with this. */
  | { readonly do: "converge" }
  /** One process after the other. */
  | { readonly do: "restart"; readonly isKilled?: boolean }
  /** The whole site rests for two hours, which takes no CPU time and lets records expire. */
  | { readonly do: "night" }
  /** The processes start on only what that release would have stored. */
  | { readonly do: "upgrade"; readonly from: "0.7.0" | "0.8.0" }
  | { readonly do: "transform"; readonly to: ReadonlyArray<Change>; readonly by: "restart" | "reload" }
  /** One broker after the other is down for `downMs`. */
  | { readonly do: "rollBrokers"; readonly on: Role; readonly downMs?: number }
  | { readonly do: "elect" | "reassign" | "resetConnections" | "expire" | "compact"; readonly on: Role }
  /** It takes place during the next steps. */
  | { readonly do: "race" } & Race
  | { readonly do: "createTopic"; readonly shape: TopicShape }
  | { readonly do: "addPartition" | "evolveSchema" | "deleteRecords"; readonly topic: string }
  | { readonly do: "retune"; readonly topic: string; readonly retentionMs: number }
  /** The topic has a retention of one second for `holdMs`, and then gets new records, unless it `staysEmpty`. */
  | { readonly do: "purgeByRetention"; readonly topic: string; readonly holdMs: number; readonly staysEmpty?: boolean }
  /** Someone reads a record under a new group id, and never returns. */
  | { readonly do: "abandonGroup"; readonly topic: string }
  /** `promote --wait`, and then `reverse`. A flow that cannot be reversed ends its history here. */
  | { readonly do: "move"; readonly race?: Race }

export type HealthyStepOf<Kind> = Extract<HealthyStep, { readonly do: Kind }>

export type FlowScene = Omit<HealthyScene, "storage" | "topics">

export const isExactlyOnce = ({ settings }: FlowScene): boolean => settings["delivery.guarantee"] !== "at-least-once"

export const keepsOrder = (scene: FlowScene): boolean =>
  scene.settings["group.protocol"] === "consumer" || (isExactlyOnce(scene) && scene.settings["ordering"] !== "none")

export const plansFailover = ({ settings, site }: FlowScene): boolean =>
  settings["offset.map.enabled"] !== false && site?.file !== "aggregation"

/** As docs/reference/cli.md lists it. */
export const isReversible = (scene: FlowScene): boolean =>
  isExactlyOnce(scene) && scene.naming === undefined && scene.transforms.length === 0 &&
  scene.settings["offsets"] !== "equal" && plansFailover(scene) &&
  keepsOrder(scene) && scene.settings["schemas.mode"] !== "preserve-ids"
