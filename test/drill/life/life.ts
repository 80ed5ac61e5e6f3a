/**
 * The ordinary life of a cluster: further topics that users create, change and delete on whichever side is primary. They are
 * judged by comparing the clusters at each failover, while the oracles follow `orders` and `payments` record by record.
 */
import type { Side } from "../clusters.ts"

/** `profiles` is compacted. */
export const LIVE_TOPICS = ["events", "audit", "profiles"] as const
export type LiveTopicName = typeof LIVE_TOPICS[number]

/** What can explain a finding about a topic. */
export type Hazard =
  | "deleted"
  | "stray-write"
  | "stranded"
  | "expired"
  | "config"
  | "grown"
  | "deleted-key"
  | "deleted-group"

export class LiveTopic {
  readonly name: string
  readonly isCompacted: boolean
  readonly hazards = new Set<Hazard>()
  /** The configs that the primary must have, or null if it must not have the topic. */
  configs: Map<string, string | null> | null = null
  /** Only the flow's target had the topic at a failover to it, and it was not mirrored since. */
  wasOwnTopic = false

  /** The records that were deleted with an earlier topic of this name, since the last failover. */
  readonly deletedValues = new Set<string>()

  // What users have done since the last failover. Anything older was judged then.
  readonly values = new Set<string>()
  readonly changedConfigs = new Set<string>()
  readonly deletedKeys = new Set<string>()
  hasCommitted = false
  wasRecreated = false

  constructor(name: LiveTopicName) {
    this.name = name
    this.isCompacted = name === "profiles"
  }

  /** Call it after a failover, and when the topic is deleted. */
  startOver(configs: ReadonlyMap<string, string | null> | undefined): void {
    this.configs = configs === undefined ? null : new Map(configs)
    for (const changes of [this.values, this.changedConfigs, this.deletedKeys]) changes.clear()
    this.hasCommitted = this.wasRecreated = false
  }
}

export class Life {
  readonly topics: ReadonlyArray<LiveTopic> = LIVE_TOPICS.map((name) => new LiveTopic(name))
  failovers = 0
  /** False between `promote` and `reverse`. */
  isProtected = true
  /** A user has changed a config of the share group on one cluster. */
  hasConfiguredGroup = false

  get primary(): Side {
    return this.failovers % 2 === 0 ? "east" : "west"
  }
  get standby(): Side {
    return this.primary === "east" ? "west" : "east"
  }
}
