/** What can happen in a history of the theme `neighbors`. As in ../steps.ts, a step is plain data, and is harmless in any state. */
import type { Side, StageOptions } from "../clusters.ts"
import type { Settings } from "../setup.ts"
import type { SiteStep } from "../site/steps.ts"

/** No flow is meant to use north, which has live topics under the flow's names. */
export type ClusterName = Side | "north"

/** The flow's topics. Their applications start on east. */
export const MIRRORED = ["orders", "payments"] as const
export type MirroredTopic = typeof MIRRORED[number]

/** West's own topics. applications.ts describes them. */
export const BYSTANDERS = ["invoices", "profiles", "drafts", "inbox"] as const
export type BystanderTopic = typeof BYSTANDERS[number]

export interface Scene extends Pick<StageOptions, "site"> {
  readonly layout: "neighbors"
  readonly settings: Settings
  /** The file names its topics. Otherwise it selects all. */
  readonly namesTopics?: boolean
  /** Another team has created the flow's topics on west, with the cluster's defaults. */
  readonly hasEmptyTargets?: boolean
  /** `payments` exists, but its application starts only with the first `traffic`. */
  readonly startsLate?: boolean
  /** The flow's applications have one principal, and not one each. */
  readonly sharesPrincipal?: boolean
  /** The applications' ACLs are on prefixes. */
  readonly grantsPrefixes?: boolean
  readonly hasTwoProcesses?: boolean
  readonly compactsOrders?: boolean
}

export const FILE_EDITS = [
  "swapAddresses",
  "swapDirection",
  "readNorth",
  "writeNorth",
  "readWest",
  "writeEast",
  "renameClusters",
  "renameFlow",
  "renameGroup",
  "renameBoth",
  "addOpposite"
] as const
export type FileEdit = typeof FILE_EDITS[number]

/** Each is the word after `__onceover_`. */
export const INTERNAL_TOPICS = ["control", "ledger", "offsets", "history"] as const

interface Downtime {
  /** The service is stopped before the mistake, and started after it. */
  readonly stopsService?: boolean
}

/** With `reload`, the processes get SIGHUP. With `add`, a new process has the new file while the others keep the old one. */
export type Rollout = "restart" | "reload" | "add"

/** The configs of a topic that is created again. applications.ts describes them. */
export const NEW_SHAPES = ["defaults", "brief", "compacted"] as const
export type NewShape = typeof NEW_SHAPES[number]

export type Mistake =
  | { readonly do: "edit"; readonly what: FileEdit; readonly by: Rollout }
  // `init` writes a second file, and a second service runs it.
  | { readonly do: "initAgain"; readonly from: Side; readonly topic?: string | undefined }
  // Without `topic`, it affects every internal topic of the cluster. `create` replaces a topic by one with the defaults.
  | {
    readonly do: "breakInternal"
    readonly side: Side
    readonly how: "delete" | "empty" | "create"
    readonly topic?: typeof INTERNAL_TOPICS[number] | undefined
  } & Downtime
  // Someone creates a topic on east whose name is live on west, with groups of the same names.
  | { readonly do: "namesake"; readonly topic: BystanderTopic } & Downtime
  // The owner of a moved topic deletes it and its ACLs on the old primary. With `returns`, a forgotten client creates it again.
  | { readonly do: "deleteOld"; readonly topic: MirroredTopic; readonly returns?: boolean } & Downtime
  // An application on west deletes the topic there, and uses a new one of that name.
  | { readonly do: "takeName"; readonly topic: MirroredTopic } & Downtime
  // The lines are one command, or a `pause` and its `resume`.
  | { readonly do: "wrongDay"; readonly lines: ReadonlyArray<string> } & Downtime

export type Accident =
  // Someone deletes an application's topic where it runs. Without `shape`, its producer creates it again at the next `traffic`.
  | { readonly do: "loseTopic"; readonly topic: MirroredTopic; readonly shape?: NewShape | undefined } & Downtime
  // The primary is restored from its last `backUp`, or replaced by an empty cluster that has a new id or the old one.
  | {
    readonly do: "loseCluster"
    readonly how: "restore" | "rebuild" | "rebuildWithId"
    /** The applications write only at the next `traffic`. */
    readonly staysIdle?: boolean
  } & Downtime
  // Someone deletes the records of a copy.
  | { readonly do: "emptyCopy"; readonly topic: MirroredTopic }
  // The deployment goes back by this many files, or to the first.
  | { readonly do: "rollBack"; readonly files: number; readonly by: Rollout }
  // No flow can read another flow's control topic. `slow` ends by itself.
  | { readonly do: "hideControl"; readonly how: "slow" | "denied" }

export type Mishap = Mistake | Accident

export type NeighborStep =
  | Mishap
  | SiteStep
  | { readonly do: "launch" | "restart" }
  // Every application writes and reads, except that of `quiet`.
  | { readonly do: "traffic"; readonly quiet?: MirroredTopic | undefined }
  // Retention empties a live topic.
  | { readonly do: "expire"; readonly topic: string }
  // Retention empties the internal topics whose configs let it.
  | { readonly do: "week" }
  // The runbooks. `move` goes to the other cluster, and `protect` is the `reverse` after it. Without `topic`, they cover the flow.
  | { readonly do: "move"; readonly topic?: MirroredTopic | undefined; readonly isForced?: boolean }
  | { readonly do: "protect"; readonly topic?: MirroredTopic | undefined }
  // The operator deploys a new file, and is right to. deployments.ts describes each.
  | { readonly do: "redeploy"; readonly what: "afresh" | "backward" | "excludeMoved"; readonly retires?: boolean }
  // The primary's disks are copied.
  | { readonly do: "backUp" }
  // The owner changes the retention of a topic where its application runs.
  | { readonly do: "retune"; readonly topic: MirroredTopic; readonly retentionMs: number }
  // Another team begins to use a copy: its flow appends to it, or its group reads it.
  | { readonly do: "share"; readonly topic: MirroredTopic; readonly by: "flow" | "group" }
  // The operator carries out the first remedy of each problem and risk that is reported.
  | { readonly do: "follow" }
  // A command that is right on any day.
  | { readonly do: "inspect"; readonly line: string }
  // The operator restores the file, stops the second service, and deletes the namesake.
  | { readonly do: "undo" }

export type NeighborStepOf<Kind extends NeighborStep["do"]> = NeighborStep & { readonly do: Kind }
