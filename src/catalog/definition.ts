/**
 * What all findings of one code have in common. Code that treats several codes alike reads a trait, and keeps no list of them.
 * What applies to only one code is no trait, and belongs in the place that needs it.
 */

/**
 * The screens, JSON, the metrics and the manual all use these words, the most severe first. Whether a finding stops a command is its
 * `outcome`, which never changes its word.
 *
 * - problem: records do not arrive, or an application will skip or lose data. It stops `promote` and `reverse`.
 * - risk: it may, or will reread or be locked out, or the check was not possible. It stops them under `failover.strict`.
 * - warning: it follows from what the file or a user has chosen. It stops nothing, raises no alert and makes no headline.
 * - note: worth knowing. It stops nothing.
 */
export const SEVERITIES = ["problem", "risk", "warning", "note"] as const
export type Severity = (typeof SEVERITIES)[number]

/** A definition takes these from one of the kinds in kinds.ts, which says what each kind means. */
export interface FindingTraits {
  readonly kind:
    | "run"
    | "state"
    | "damage"
    | "stranded"
    | "deletion"
    | "active-client"
    | "unread"
    | "failure"
    | "service"
    | "stall"
    | "running"
  /** It matters only if applications move, so a flow that plans no failover does not report it. */
  readonly isForFailover: boolean
  /**
   * What ends it. The last three are normal while clients run.
   * - remedy: only an operator.
   * - reading: its group, if that reads further before it stops.
   * - stopping: stopping the clients. A group may have to make progress first.
   * - mirroring: the flow, by catching up.
   * - translating: the flow, by reaching the group's offsets. The finding may remain for other offsets of that group.
   */
  readonly clearedBy: "remedy" | "reading" | "stopping" | "mirroring" | "translating"
  /** The clusters whose outage can cause it. The summary relies on this if the finding's cause names no cluster. */
  readonly follows: ReadonlyArray<"source" | "target">
}

export interface Acceptance<Code> {
  /** Whether `--allow` takes the code. */
  readonly flag: boolean
  /**
   * What NAME is in an entry CODE:NAME of `failover.accept`, or false if no entry is valid. A finding that a cluster lacks
   * records, or may, must say "missing-records": an entry would also hide every later loss.
   */
  readonly file: "topic" | "group" | "principal" | "missing-records" | false
  /** Other names for the same cause, whose entries in `failover.accept` also cover this code. */
  readonly synonyms?: ReadonlyArray<Code>
}

/** What is known about several findings of one code. */
export interface CauseFacts {
  /** "12 topics", or "1 group" */
  readonly subjects: string
  /** "156 records", or "records" if a count is unknown. */
  readonly records: string
  /** The aliases of the direction that the report is about. For `reverse`, that is the direction that opens. */
  readonly source: string
  readonly target: string
}

/** What a headline can say about the findings of one code. */
export interface HeadlineFacts extends Omit<CauseFacts, "subjects"> {
  readonly subjectKind: "flow" | "topic" | "group" | "principal"
  /** "topic orders", or "topics a, b and 3 more". It is "some topics" if the findings are about another kind of subject. */
  readonly topics: string
  readonly groups: string
  readonly principals: string
  /** The verbs that agree with the subjects. */
  readonly is: "is" | "are"
  readonly has: "has" | "have"
  /** " (orders-0, orders-1 and 3 more)", or "" if the findings are about the whole flow. */
  readonly names: string
  /** Counts the subjects: "1 partition is", or "5 partitions are". */
  readonly countAs: (one: string, several: string) => string
  /** The flow's state, such as "retrying". */
  readonly state: string
  /** The process that has the first finding: "this process", or "instance b". */
  readonly process: string
  /** The task that has reported the first finding. */
  readonly reporter: string
  /** What the causes of all the findings have in common. */
  readonly cause: { readonly groupState?: string | undefined; readonly process?: string | undefined }
}

/** What an operator who is paged needs. */
interface Alarm {
  /** One short line about the actual subjects, without a period. */
  readonly headline: (facts: HeadlineFacts) => string
  /** What to do, for a finding that has no more exact remedy of its own. It never deletes records. */
  readonly remedy: string
}

/** How the status of a running flow shows a finding, and relates it to others (service/summary/causes.ts). */
interface StatusTraits<Code> {
  /** While it lasts, the flow or the finding's partition is "blocked", with the finding as the reason. */
  readonly blocks?: "flow" | "partition"
  /** It keeps records of its topic from the target. Such findings about one topic have one cause. */
  readonly stallsTopic?: true
  /** It shows that the mirror is denied its subject, which explains why that topic's partitions are blocked. */
  readonly showsDenial?: true
  /** While it lasts, groups are not known to be synced. */
  readonly stopsSync?: true
  /** It causes the findings that have these codes, or that these tasks report. Those must not have a higher `precedence`. */
  readonly explains?: ReadonlyArray<Code | "task groups" | "task settings">
  /** Its findings share a headline only if one task has reported them, or only if they have the same error. */
  readonly groupedBy?: "reporter" | "error"
  /** Of the findings of one cause, the one with the highest precedence gives the headline. Default: 0. */
  readonly precedence?: number
}

interface FindingDetails<Code> extends FindingTraits, StatusTraits<Code>, Partial<Alarm> {
  /** A warning that most sites have for some topics. A short report gives each one line, without remedies. */
  readonly isStanding?: true
  /** A risk that leaves a running flow ready. Under `failover.strict` it still stops a command. */
  readonly leavesReady?: true
  /** The service's failover check never reports it. */
  readonly isOnlyInCommands?: true
  /** Completes "If this was intended, and ...". The finding then offers its entry in `failover.accept` as its last remedy. */
  readonly acceptableIf?: string
  /** Recreating a source topic can cause it, and replacing that topic's copy then ends it. */
  readonly followsRecreation?: true
  /** A DENY for the mirror on its subject can cause it. Removing that DENY is then its remedy. */
  readonly followsDenial?: true
  /** The source has stopped showing its subject to the mirror. The service remembers since when. */
  readonly hidesSubject?: true
  /** Unless it has a count of records, it is unknown how many its group would read again after a failover. */
  readonly mayCauseRereads?: true
  /** This command removes the cause by itself, so only its dry run reports the finding. */
  readonly resolvedBy?: "promote" | "reverse"
  /** Its advice comes too late once this command has succeeded, so the command then does not print it. */
  readonly isTooLateAfter?: "promote" | "reverse"
  /** `reverse --stranded` decides about its records. */
  readonly needsStrandedChoice?: true
  /** Despite `clearedBy`, it lasts if the target rejects its group's offsets, or if that group is ahead in a paused topic. */
  readonly lastsIf?: "rejected" | "paused"
  /** It says that group sync cannot move its group. A forced promotion that tries that itself reports its own result instead. */
  readonly isAboutGroupSync?: true
  /** Its count of records may include those that clients have written on the target. */
  readonly countsForeignRecords?: true
  /** Which of the subject's records the target lacks, besides the lag. The summary adds them to what is at risk. */
  readonly lacks?: "all" | "some" | "possibly"
  /** Sentences that replace the messages of several findings, if those differ only in names and counts. */
  readonly summarize?: (facts: CauseFacts) => ReadonlyArray<string>
  /**
   * The situation, its consequence and the remedy, in whole sentences, for docs/reference/findings.md. Without `headline` and
   * `summarize`, the first sentence is the headline, so keep it short.
   */
  readonly about: string
}

/** A code must have a headline and a remedy, unless it cannot make a running flow not ready. */
type Urgency = Alarm | { readonly kind: "run" | "running" } | { readonly leavesReady: true } | {
  readonly isOnlyInCommands: true
}

/** A warning or a note stops nothing, so it need not say how to accept it. */
export type FindingDefinition<Code = string> =
  | FindingDetails<Code> & Urgency & { readonly severity: "problem" | "risk"; readonly accept: Acceptance<Code> }
  | FindingDetails<Code> & { readonly severity: "warning" | "note"; readonly accept?: Acceptance<Code> }

export type FindingDefinitions = Readonly<Record<string, FindingDefinition>>
