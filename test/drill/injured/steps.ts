/** The steps that the theme `injured` adds to those of `healthy`, as data. */
import type { Side } from "../clusters.ts"
import type { HealthyStep, Role } from "../healthy/steps.ts"

export type Harm =
  /** Someone sends DeleteRecords to the standby, for this share of each partition's records. */
  | { readonly do: "deleteCopies"; readonly topic: string; readonly share: number }
  /** The copy has a retention of one second, or compaction, for `holdMs`. */
  | { readonly do: "shortenCopy" | "compactCopy"; readonly topic: string; readonly holdMs: number }
  /** The copy gets compaction, which runs at once, and nobody but the mirror takes it back. */
  | { readonly do: "leaveCompacted"; readonly topic: string }
  /** The team loads records with old timestamps, and the standby applies its retention as soon as it has them. */
  | { readonly do: "loadOld"; readonly topic: string; readonly ageMs: number }
  /** The team loads many records that are past the default retention, with a few recent ones among them. */
  | { readonly do: "loadMixed"; readonly topic: string }
  /** The team empties a compacted topic with the policy "delete" and a retention of one second, and reverts both. */
  | { readonly do: "emptyCompacted"; readonly topic: string; readonly holdMs: number }
  /** The team gives the topic this retention.bytes on both clusters. The file pins it, so that the copy gets no floor. */
  | { readonly do: "limitSize"; readonly topic: string; readonly bytes: number }
  /** One cluster applies the topic's retention.bytes, to segments of so many batches. */
  | { readonly do: "reachLimit"; readonly topic: string; readonly on: Role; readonly batchesPerSegment: number }
  /** Both clusters delete all the records of the topic. */
  | { readonly do: "emptyBoth"; readonly topic: string }
  /** A producer writes to the standby. */
  | { readonly do: "stray"; readonly topic: string }
  /** A new group begins to read the topic's history on the primary. */
  | { readonly do: "readHistory"; readonly topic: string }
  /** A new group reads the topic to its last record, and stops. The primary then deletes all of the log, with its last marker. */
  | { readonly do: "readAndPurge"; readonly topic: string }
  /** Someone changes the consumer group's offsets on the standby. */
  | { readonly do: "resetOnStandby"; readonly topic: string; readonly to: "earliest" | "latest" }
  /** The team sets a retention on one cluster. The file pins that config, so the other cluster keeps its own. */
  | { readonly do: "pinRetention"; readonly topic: string; readonly on: Side; readonly retentionMs: number }
  /** Someone denies the mirror the topic on the primary. With `isNew`, it is a prefix under which a team then creates a topic. */
  | { readonly do: "denyMirror"; readonly topic: string; readonly isNew?: boolean }
  /** An application may use the topic on the primary, and has no grant on the standby. With `isOpen`, the primary needs none. */
  | { readonly do: "omitGrant"; readonly topic: string; readonly isOpen?: boolean }

export type InjuredStep =
  | HealthyStep
  | Harm
  /**
   * The operator reads the status, runs `verify`, and promotes. With `goesOn`, `reverse` follows. The harm `meanwhile` comes once
   * `promote --wait` has compared the clusters, and waits for a consumer. No partition gets records then, except from that harm.
   */
  | { readonly do: "inspect"; readonly waits?: boolean; readonly goesOn?: boolean; readonly meanwhile?: Harm }
  /** The operator moves one group while the producers keep running. "newest" is the group without members that was created last. */
  | {
    readonly do: "moveGroup"
    readonly group: "billing" | "workers" | "newest"
    readonly waits: boolean
    readonly meanwhile?: Harm | undefined
  }

export type InjuredStepOf<Kind> = Extract<InjuredStep, { readonly do: Kind }>

const HARMS: Readonly<Record<Harm["do"], true>> = {
  deleteCopies: true,
  shortenCopy: true,
  compactCopy: true,
  leaveCompacted: true,
  loadOld: true,
  loadMixed: true,
  emptyCompacted: true,
  limitSize: true,
  reachLimit: true,
  emptyBoth: true,
  stray: true,
  readHistory: true,
  readAndPurge: true,
  resetOnStandby: true,
  pinRetention: true,
  denyMirror: true,
  omitGrant: true
}

export const isHarm = (step: InjuredStep): step is Harm => step.do in HARMS
