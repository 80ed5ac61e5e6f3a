/**
 * Refuses a flow that is to restore a deleted topic from its copy. The provenance header would drop every record as having
 * come from the target, although the target no longer has it.
 *
 * A provenance header is "sealed" if its checksum shows that a flow wrote it for this very record (topics/provenanceHeader.ts).
 */
import { Effect } from "effect"
import { SET_CLUSTER_ID } from "../../kafka/admin/clusterIdentity.ts"
import { fetchStartedOffsets } from "../../kafka/admin/groupOffsets.ts"
import { startOf } from "../../config/flowStart.ts"
import { listTopics } from "../../util/plural.ts"
import { ZERO_UUID } from "../../kafka/wire/protocol/schema.ts"
import { wasRecreated } from "../../kafka/wire/topicId.ts"
import { needsProvenance } from "../../topics/provenance.ts"
import { OriginReader, PROVENANCE_HEADER } from "../../topics/provenanceHeader.ts"
import type { MirroredTopic } from "../../topics/selectTopics.ts"
import { findCopy, openLogs, type PartitionLog, readFrom, SEARCH_CONCURRENCY } from "../../topics/copies.ts"
import type { Facts } from "./facts.ts"
import { type Guard, NO_FINDINGS } from "./guard.ts"
import { aboutFlow, makeFinding } from "../../flow/findings/finding.ts"
import { type OtherFlows, readOtherFlows } from "../../topics/otherFlows.ts"
import type { WireError } from "../../kafka/wire/errors.ts"

/** What is known of a topic's history before any record is read. */
export interface OriginFacts {
  /** Null if the target has no such topic. */
  readonly target: { readonly id: string; readonly hasHadRecords: boolean } | null
  /** The ids of the topics that other flows have mirrored to the source topic. */
  readonly originIds: ReadonlyArray<string>
  /** The source has flows, and their control topics show what they have mirrored to this topic. */
  readonly areOriginsKnown: boolean
}

export type OriginSearch =
  /** The target topic has records, and no flow has seen an earlier one. */
  | { readonly kind: "none" }
  /** No lost topic was mirrored to the source topic, so a header without a seal was passed on by an application. */
  | { readonly kind: "sealed headers" }
  | { readonly kind: "all headers" }

/** Decides which provenance headers would show that a record came from a deleted topic. Pure. */
export const chooseSearch = ({ areOriginsKnown, originIds, target }: OriginFacts): OriginSearch => {
  if (target?.hasHadRecords === true && !originIds.some((id) => wasRecreated(id, target.id))) return { kind: "none" }
  const hasEveryOrigin = areOriginsKnown && originIds.every((id) => id !== ZERO_UUID && id === target?.id)
  return { kind: hasEveryOrigin ? "sealed headers" : "all headers" }
}

interface TopicSides {
  readonly name: string
  readonly sourceLogs: ReadonlyArray<PartitionLog>
  readonly targetLogs: ReadonlyArray<PartitionLog>
}

const gatherFacts = ({ name, targetLogs }: TopicSides, { routes, unread }: OtherFlows): OriginFacts => {
  const id = targetLogs[0]?.topicId
  const originIds = (routes.get(name) ?? []).map(({ sourceId }) => sourceId)
  return {
    target: id === undefined ? null : { id, hasHadRecords: targetLogs.some(({ end }) => end > 0) },
    originIds,
    areOriginsKnown: routes.size > 0 && (originIds.length > 0 || unread.length === 0)
  }
}

/** "ambiguous": the flow would leave out records, but their headers do not prove that they came from the target. */
type OriginState = "deleted" | "ambiguous" | "no sign of deletion"

/** Takes one of the source's oldest records whose header names the target, and searches the target for its original. */
const searchOrigin = Effect.fnUntraced(function*(
  { sourceId, targetId }: Facts["clusters"],
  { name, sourceLogs, targetLogs }: TopicSides,
  search: OriginSearch
): Effect.fn.Return<OriginState, WireError> {
  const source = sourceLogs.find(({ stable, start }) => stable > start)
  if (search.kind === "none" || source === undefined) return "no sign of deletion"
  const origins = new OriginReader(sourceId, name)
  const leftOut = (yield* readFrom(source, 0)).filter((record) => origins.read(record).path.includes(targetId))
  if (leftOut.length === 0) return "no sign of deletion"
  const copy = leftOut.findLast((record) => search.kind === "all headers" || origins.read(record).kind === "sealed")
  if (copy === undefined) return "ambiguous"
  const target = targetLogs[source.partition]
  if (target === undefined) return "deleted"
  const original = yield* findCopy(target, copy)
  return original.kind === "none" || original.kind === "older" ? "deleted" : "no sign of deletion"
})

/** Finds the topics whose oldest records name a target that lacks them. */
const findMissingOrigins = Effect.fnUntraced(
  function*({ clusters, config, flow, topics }: Pick<Facts, "clusters" | "config" | "flow" | "topics">) {
    const filtered = topics.filter(({ source, target }) =>
      source === target && needsProvenance(config, flow, clusters, source)
    )
    if (filtered.length === 0 || flow.onTargetRecreated === "continue") return { deleted: [], ambiguous: [] }
    const names = filtered.map(({ source }) => source)
    const sources = yield* openLogs(clusters.source, names, { sampling: true })
    const targets = yield* openLogs(clusters.target, names, { sampling: true })
    const otherFlows = yield* readOtherFlows(clusters.source)
    const examine = (name: string) => {
      const sides = { name, sourceLogs: sources.get(name) ?? [], targetLogs: targets.get(name) ?? [] }
      return searchOrigin(clusters, sides, chooseSearch(gatherFacts(sides, otherFlows)))
    }
    const states = yield* Effect.forEach(names, examine, { concurrency: SEARCH_CONCURRENCY })
    return {
      deleted: filtered.filter((_, n) => states[n] === "deleted"),
      ambiguous: names.filter((_, n) => states[n] === "ambiguous")
    }
  },
  Effect.scoped
)

export const findDeletedOrigins = (facts: Parameters<typeof findMissingOrigins>[0]) =>
  Effect.map(findMissingOrigins(facts), ({ deleted }): ReadonlyArray<MirroredTopic> => deleted)

const warnOfAmbiguous = ({ flow }: Facts, topics: ReadonlyArray<string>) => {
  const message = `this flow leaves out records of ${listTopics(topics)} that "${flow.target}" does not have, ` +
    `because an application has given them a ${PROVENANCE_HEADER} header from before 0.4.0`
  const remedies = [{ text: `Upgrade every process, and produce these records to "${flow.target}" too` }]
  return { findings: [makeFinding("origin-ambiguous", aboutFlow(flow.name), message, { remedies })] }
}

export const deletedOrigin: Guard = {
  task: "deleted origin",
  subject: "whether the target has the records that came from it",
  when: "start",
  run: Effect.fnUntraced(function*(facts) {
    const { clusters, flow } = facts
    const positions = yield* fetchStartedOffsets(clusters.source, flow.groupId, flow.groupProtocol.value)
    const started = new Set(positions.values().map(({ topic }) => topic))
    const topics = facts.topics.filter(({ source }) => !started.has(source) && startOf(flow, source) !== "latest")
    const { ambiguous, deleted: found } = yield* findMissingOrigins({ ...facts, topics })
    if (found.length === 0) return ambiguous.length === 0 ? NO_FINDINGS : warnOfAmbiguous(facts, ambiguous)
    const names = listTopics(found.map(({ source }) => source))
    const message = `"${flow.target}" no longer has the records of ${names} that "${flow.source}" got from it, ` +
      `but their ${PROVENANCE_HEADER} header would keep this flow from restoring them`
    const remedies = [
      {
        text:
          `To restore them, stop the flow from "${flow.target}", remove it from this file, and set provenance.header.enabled: false on this one. ` +
          "Before that flow runs again, enable the header again, and give that flow on.topic.recreated: new-topic, or it will duplicate them"
      },
      { text: "To leave them out, set on.target.recreated: continue" },
      { text: `If "${flow.target}" never had them, another cluster has its id. ${SET_CLUSTER_ID}` }
    ]
    return { findings: [makeFinding("origin-deleted", aboutFlow(flow.name), message, { remedies })] }
  })
}
