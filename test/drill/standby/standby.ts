/** What invariants 11 to 13 remember of a history: what users have changed, when things happened, and what the service has said. */
import type { Side } from "../clusters.ts"
import type { Oracle } from "../oracle/oracle.ts"
import type { Process } from "../process.ts"
import type { Route } from "../setup.ts"
import type { Log } from "../view.ts"

/** A change to a source topic, which the standby must follow while the topic keeps its id and its direction. */
export interface SourceChange {
  readonly route: Route
  readonly topicId: string
}

/** A finding that /status has shown. */
export interface ShownFinding {
  readonly flow: string
  readonly code: string
  readonly subject: string
  readonly shownAtMs: number
}

/** Since when each of a changing set of facts has been true. */
export class Onsets<Fact> {
  #sinceMs = new Map<Fact, number>()

  update(facts: Iterable<Fact>, nowMs: number): void {
    this.#sinceMs = new Map([...facts].map((fact) => [fact, this.#sinceMs.get(fact) ?? nowMs]))
  }

  /** Infinity if the fact is not true now. */
  sinceMs(fact: Fact): number {
    return this.#sinceMs.get(fact) ?? Infinity
  }
}

export class Standby {
  /** `unsynced` was set on the other cluster before a failover, and has not arrived. */
  readonly configs = new Map<Oracle, SourceChange & { readonly value: string; readonly unsynced: string | undefined }>()
  /** Each grant revokes the one before it. */
  readonly grants = new Map<Oracle, SourceChange & { readonly user: string; readonly revoked: ReadonlyArray<string> }>()
  /** The processes in which a flow has run. */
  readonly started = new Set<Process>()
  /** The processes that run and are not frozen. */
  readonly awake = new Onsets<Process>()
  /** The clusters of which onceover reaches no broker. */
  readonly outages = new Onsets<Side>()
  /** The values of the records that have yet to reach the target. */
  readonly backlog = new Onsets<string>()
  /** "GROUP VALUE": the group has read the record of a mirrored topic. */
  readonly reads = new Onsets<string>()
  /** The same, and the group would read the record again on the target. */
  readonly rereads = new Onsets<string>()
  /** As `nameAbsence` gives them. */
  readonly absences = new Onsets<string>()
  /** The processes that say "not ready" in a healthy history. */
  readonly unready = new Onsets<Process>()
  /** Every step so far belongs to the ordinary life of a standby. */
  isOrdinary = true
  /** A reload has reached only some of the processes. */
  hasMixedFiles = false
  /** For a partition that a gap has blocked: how many records applications had written to its topic by then. */
  readonly writtenAtBlock = new Map<Log, number>()
  /** What the processes said last, as lines of the transcript. */
  verdicts: ReadonlySet<string> = new Set()
  findings: ReadonlyArray<ShownFinding> = []
}
