/**
 * The changes that a flow makes on a cluster. A planner returns them, `check` prints them, and the log names each when `run` has
 * made it. Pure.
 */
import type { TopicConfig } from "./describeConfigs.ts"
import { pluralize } from "../../util/plural.ts"

/** What a topic is for. "emitted" topics are those that MirrorMaker 2's clients read. */
export type TopicRole = "copy" | "dead-letter" | "emitted" | "internal"

export interface TopicCreation {
  readonly kind: "create-topic"
  readonly topic: string
  readonly role: TopicRole
  readonly partitions: number
  /** The overrides that the cluster accepts. */
  readonly configs: Readonly<Record<string, string | null>>
}

export interface TopicGrowth {
  readonly kind: "add-partitions"
  readonly topic: string
  readonly from: number
  readonly to: number
}

export interface TopicDeletion {
  readonly kind: "delete-topic"
  readonly topic: string
}

export interface ConfigAssignment {
  readonly kind: "set-config"
  readonly resource: "group" | "topic"
  readonly name: string
  readonly config: string
  /** Null if the cluster does not report it. */
  readonly from: string | null
  /** Null removes the override. */
  readonly to: string | null
  /** The new value deletes records that the old one keeps. */
  readonly deletesRecords?: true
}

export interface AclUpdate {
  readonly kind: "create-acl" | "delete-acl"
  /** As `describeAcl` prints it. */
  readonly acl: string
  /** The whole line for `check`, which also gives the reason. */
  readonly message: string
}

export interface OffsetCommits {
  readonly kind: "commit-offsets"
  readonly group: string
  readonly message: string
}

/** A change in a schema registry. */
export interface SchemaCopy {
  readonly kind: "copy-schemas"
  readonly message: string
}

/** No change, but something that explains the others, such as an ACL that is not copied. */
export interface ChangeNote {
  readonly kind: "note"
  readonly message: string
}

export type Change =
  & (
    | TopicCreation
    | TopicGrowth
    | TopicDeletion
    | ConfigAssignment
    | AclUpdate
    | OffsetCommits
    | SchemaCopy
    | ChangeNote
  )
  & {
    /** The cluster's alias. */
    readonly cluster: string
    /** The flow makes the change only once it needs it and can, which may be never. */
    readonly isOnDemand?: true
  }

export const toNotes = (cluster: string, messages: ReadonlyArray<string>): ReadonlyArray<Change> =>
  messages.map((message) => ({ kind: "note", cluster, message }))

export const toCreation = (
  cluster: string,
  role: TopicRole,
  { name, partitions }: { readonly name: string; readonly partitions: number },
  overrides: ReadonlyArray<TopicConfig>
): Change & TopicCreation => ({
  kind: "create-topic",
  cluster,
  topic: name,
  role,
  partitions,
  configs: Object.fromEntries(overrides.map((config) => [config.name, config.value]))
})

export const onDemand = (change: Change): Change => ({ ...change, isOnDemand: true })

export const isIrreversible = (change: Change): boolean =>
  change.kind === "add-partitions" || change.kind === "delete-topic" ||
  (change.kind === "set-config" && change.deletesRecords === true)

/** A change of something that exists matters more than something new. */
const RANKS: Readonly<Record<Change["kind"], number>> = {
  "delete-topic": 0,
  "add-partitions": 0,
  "delete-acl": 1,
  "set-config": 1,
  "create-acl": 1,
  note: 1,
  "commit-offsets": 2,
  "copy-schemas": 2,
  "create-topic": 3
}

/** An operator looks for the copies first. */
const ROLE_RANKS: Readonly<Record<TopicRole, number>> = { copy: 0, "dead-letter": 1, internal: 2, emitted: 3 }

const rank = (change: Change): number =>
  RANKS[change.kind] + (change.kind === "create-topic" ? ROLE_RANKS[change.role] : 0)

/** The irreversible changes come first, because a terminal shows only the first few. */
export const sortChanges = (changes: ReadonlyArray<Change>): ReadonlyArray<Change> =>
  changes.toSorted((a, b) => Number(isIrreversible(b)) - Number(isIrreversible(a)) || rank(a) - rank(b))

const TOPIC_LABELS: Readonly<Record<TopicRole, string>> = {
  copy: "topic",
  "dead-letter": "the dead-letter topic",
  emitted: "topic",
  internal: "the internal topic"
}

const describeConfigs = ({ configs, role }: TopicCreation): string => {
  const assignments = Object.entries(configs).map(([name, value]) => `${name}=${value}`)
  // The other topics' configs are onceover's own choice.
  return role === "copy" && assignments.length > 0 ? ` and ${assignments.join(", ")}` : ""
}

/** "planned" is for `check`, and "made" for the log. */
export const describeChange = (change: Change, tense: "made" | "planned"): string => {
  const is = tense === "made" ? "was" : "would be"
  const when = change.isOnDemand === true ? ", once the flow needs it" : ""
  switch (change.kind) {
    case "create-topic": {
      const what = `${TOPIC_LABELS[change.role]} ${change.topic} ${is} created on "${change.cluster}"`
      return `${what} with ${pluralize(change.partitions, "partition")}${describeConfigs(change)}${when}`
    }
    case "add-partitions": {
      const what =
        `topic ${change.topic} on "${change.cluster}" ${is} grown from ${change.from} to ${change.to} partitions`
      return `${what}${when}. Kafka cannot remove partitions`
    }
    case "delete-topic":
      return `topic ${change.topic} on "${change.cluster}" ${is} deleted with its records, as its source topic was (sync.topic.deletes)`
    case "set-config": {
      const values = `from ${change.from ?? "the default"} to ${change.to ?? "the default"}`
      const loss = change.deletesRecords === true ? ", which can delete records" : ""
      return `${change.resource} ${change.name}: ${change.config} ${is} set ${values}${loss}`
    }
    default:
      return change.message
  }
}
