/** The options of `onceover verify`, and its progress events. */
import type { Deferred } from "effect"
import type { VerifiedPartition } from "./report.ts"

/** By source partition name: its reports, and everything about the two logs that they rest on. */
export type KeptResults = Map<string, { readonly state: string; readonly reports: ReadonlyArray<VerifiedPartition> }>

/** A source offset, or a time in milliseconds since the epoch. */
export type Bound = { readonly offset: number } | { readonly timeMs: number }

export interface VerifyOptions {
  /** A flow name, or null for all enabled flows. */
  readonly flow: string | null
  /** Compares only `flow` itself, also if topics were reversed. */
  readonly isDirectionFixed?: boolean
  /** The flow has run, so if it shows no progress, what the target lacks is its backlog and not the loss of another mirror. */
  readonly hasFlowRun?: boolean
  /** Matches whole source topic names. */
  readonly topics: Pick<RegExp, "test"> | null
  /** Source topics that are compared besides those that `topics` matches. A flow must mirror each. */
  readonly topicNames?: ReadonlyArray<string>
  readonly from: Bound | null
  /** Exclusive. */
  readonly to: Bound | null
  /** How many random partitions of each topic to compare, or null for all. */
  readonly sample: number | null
  /** Dotted paths whose values must not be in the copies (absent.ts). */
  readonly absent?: ReadonlyArray<string>
  /** Source topics whose producers keep running. Each is compared as far as the flow has come, without a wait or a backlog. */
  readonly growingTopics?: ReadonlySet<string>
  /** Compares records by key and timestamp alone. Not for use with `incremental`. */
  readonly ignoresContents?: boolean
  /** Continues from the verified prefixes. */
  readonly incremental?: {
    readonly stores: boolean
    /** Carries the prefixes that are not stored yet from one comparison to the next. */
    readonly unsaved?: Map<string, string | null>
    /** Carries the results for idle partitions from one comparison to the next (incremental.ts). */
    readonly results?: KeptResults | undefined
    /** Once this completes, the comparison finishes the partitions that it has begun, keeps their prefixes, and is interrupted. */
    readonly superseded?: Deferred.Deferred<void> | undefined
  }
}

export const ABSENT_ALLOWED = "dotted paths such as customer.email, without wildcards or brackets"

const isEmptyRange = (from: Bound, to: Bound): boolean =>
  "offset" in from ? "offset" in to && from.offset >= to.offset : "timeMs" in to && from.timeMs >= to.timeMs

/** Why the options contradict each other, or null. `show` spells an option's name as the caller writes it. */
export const findConflict = (
  { absent, from, incremental, to }: VerifyOptions,
  show: (option: keyof VerifyOptions) => string
): string | null => {
  if (from !== null && to !== null && isEmptyRange(from, to)) return `${show("from")} must be before ${show("to")}`
  if (absent !== undefined && incremental !== undefined) {
    return `${show("incremental")} cannot be combined with ${show("absent")}`
  }
  return incremental !== undefined && (from ?? to) !== null
    ? `${show("incremental")} cannot be combined with ${show("from")} or ${show("to")}`
    : null
}
