/** Chooses what a first file leaves out on clusters that are already in use. */
import { Effect } from "effect"
import { REGISTRY_TOPIC } from "../../catalog/codes/topics.ts"
import { listAllGroups } from "../../kafka/admin/groups.ts"
import { compilePatterns, selectMatching } from "../../config/pattern.ts"
import type { ResolvedFlow } from "../../config/types.ts"
import type { MirroredTopic } from "../../topics/selectTopics.ts"
import { listTopics } from "../../util/plural.ts"
import { listFirst } from "../../util/text.ts"
import type { Cluster } from "../../kafka/wire/cluster.ts"
import { orIfDenied } from "../../kafka/wire/denied.ts"
import { CommentedList, type FilePart, NO_PART, toPattern } from "./firstFile.ts"
import type { WireError } from "../../kafka/wire/errors.ts"
import type { TopicMapping } from "../../topics/readMapping.ts"
import type { Ownership } from "../../flow/state/ownership.ts"
import { readOtherFlows } from "../../topics/otherFlows.ts"

// The topics and groups that describe one cluster and stay with it. Its brokers and monitors never stop writing to them.

/** ksqlDB is an application: its command topic, its state and its groups move with it. */
const CONFLUENT = "_confluent(?!-ksql)[-_].*"

/** Topics that start with two underscores, such as those of MSK and Strimzi's operators, are never mirrored anyway. */
const PLATFORM_TOPICS = [
  CONFLUENT,
  "confluent-audit-log-events",
  "strimzi\\.cruisecontrol\\..*",
  "_redpanda[._].*",
  "kminion-end-to-end",
  "(kafka|xinfra)-monitor-topic"
]

const PLATFORM_MATCHER = compilePatterns(PLATFORM_TOPICS)

const PLATFORM_GROUPS = [
  CONFLUENT,
  "ConfluentTelemetryReporterSampler.*",
  "(Kafka)?CruiseControl.*",
  "amazon\\.msk\\.canary\\..*",
  "strimzi-canary-group",
  "kminion-end-to-end.*"
]

/** Source topics that a new flow should not mirror. */
export interface TopicExclusion {
  readonly patterns: ReadonlyArray<string>
  /** Those that exist now. */
  readonly topics: ReadonlyArray<string>
  /** Follows "because", and ends with what to do. */
  readonly reason: string
}

export const isPlatformTopic = (name: string): boolean => PLATFORM_MATCHER?.test(name) === true

/** These apply even if nothing matches, because the principal may not be allowed to see the topics yet. */
const listFixedExclusions = (names: ReadonlyArray<string>): ReadonlyArray<TopicExclusion> =>
  [
    { patterns: PLATFORM_TOPICS, reason: "the platform's metrics and monitoring belong to their own cluster" },
    {
      // A copy has transaction markers and other offsets.
      patterns: [REGISTRY_TOPIC],
      reason: "some schema registries cannot read a copy of their log. To mirror schemas, set schemas.mode"
    }
  ].map((exclusion) => ({ ...exclusion, topics: selectMatching(exclusion.patterns, names) }))

const describeOtherFlow = (name: string): string =>
  `flow ${name} already mirrors into the target topic. Keep running that flow's file; for a single flow, widen topics there instead`

const SWAPPED = "--source and --target may be swapped: the source must be the cluster that has the originals"

/** Follows "because". */
const describeUse = ({ by, use, wasSourceUnused }: Ownership, seemsSwapped: boolean): string => {
  if (use === "group") return `group ${by} reads the target topic`
  if (use === "promoted") return `flow ${by} has promoted the target topic, so applications use it there`
  if (use === "originals") return `flow ${by} has copied the target topic to the source. ${SWAPPED}`
  if (use === "shared") return `flow ${by} mirrors to or from the target topic`
  if (use === "copies") {
    return "the target topic has copies of its records. If a mirror wrote them, run onceover with that mirror's file instead"
  }
  return wasSourceUnused === true && seemsSwapped
    ? `the target topic has had records, and the source topic has had none. ${SWAPPED}`
    : "other producers have written to the target topic. To mirror it under another name, add it to topic.mapping"
}

/** The topics whose target topic others use (flow/state/ownership.ts), or another flow is about to write. */
const findOccupied = Effect.fnUntraced(
  function*(
    target: Cluster,
    flow: ResolvedFlow,
    topics: ReadonlyArray<MirroredTopic>,
    { claims, onTarget }: TopicMapping
  ) {
    const seemsSwapped = claims.leftOut.some((one) => one.seemsSwapped === true)
    const foreign = new Map(claims.leftOut.map(({ ownership, topic }) => [topic.source, ownership]))
    const { routes } = yield* readOtherFlows(target)
    const whyOccupied = ({ source, target: topic }: MirroredTopic): string | null => {
      const ownership = foreign.get(source)
      const writers = routes.get(topic) ?? []
      const isOwn = !onTarget.has(topic) || writers.some((writer) => writer.flow === flow.name)
      if (writers[0] !== undefined && !isOwn && ownership?.use !== "promoted") return describeOtherFlow(writers[0].flow)
      return ownership === undefined ? null : describeUse(ownership, seemsSwapped)
    }
    return [...Map.groupBy(topics, whyOccupied)].flatMap(([reason, same]): ReadonlyArray<TopicExclusion> => {
      const names = same.map(({ source }) => source).toSorted()
      return reason === null ? [] : [{ patterns: names.map(toPattern), topics: names, reason }]
    })
  }
)

/** `topics` includes those that `mapping` leaves out. */
export const findExclusions = Effect.fnUntraced(
  function*(target: Cluster, flow: ResolvedFlow, topics: ReadonlyArray<MirroredTopic>, mapping: TopicMapping) {
    const fixed = listFixedExclusions(topics.map(({ source }) => source))
    const rest = topics.filter(({ source }) => !fixed.some((exclusion) => exclusion.topics.includes(source)))
    return [...fixed, ...yield* findOccupied(target, flow, rest, mapping)]
  }
)

const selectPresent = (exclusions: ReadonlyArray<TopicExclusion>) =>
  exclusions.filter(({ topics }) => topics.length > 0)

const DEFAULT = "The default."

export const excludeTopics = (flow: ResolvedFlow, exclusions: ReadonlyArray<TopicExclusion>): FilePart => {
  const sections = exclusions.map(({ patterns, reason }) => [`Left out because ${reason}.`, patterns] as const)
  return {
    lines: [["topics.exclude", new CommentedList([[DEFAULT, flow.topicsExclude], ...sections])]],
    warnings: selectPresent(exclusions).map(({ reason, topics }) =>
      `topics.exclude leaves out ${listTopics(topics)}, because ${reason}`
    )
  }
}

/** A topic that the user named stays in the file. */
export const warnOfNamedTopics = (exclusions: ReadonlyArray<TopicExclusion>): FilePart => ({
  lines: [],
  warnings: selectPresent(exclusions).map(({ reason, topics }) =>
    `--topic selects ${listTopics(topics)}, although ${reason}`
  )
})

/** Only if the source has such groups: `promote` takes a groups.exclude in the file as consent to leave its groups behind. */
export const excludeGroups = Effect.fnUntraced(
  function*(source: Cluster, { offsets }: ResolvedFlow): Effect.fn.Return<FilePart, WireError> {
    if (!offsets.syncGroups) return NO_PART
    const ids = [...(yield* orIfDenied(listAllGroups(source), null))?.keys() ?? []].toSorted()
    const patterns = PLATFORM_GROUPS.filter((pattern) => selectMatching([pattern], ids).length > 0)
    if (patterns.length === 0) return NO_PART
    const list = new CommentedList([[DEFAULT, offsets.groupsExclude], ["The platform's own groups.", patterns]])
    return {
      lines: [["groups.exclude", list]],
      warnings: [`groups.exclude leaves out the platform's own groups: ${listFirst(selectMatching(patterns, ids))}`]
    }
  }
)
