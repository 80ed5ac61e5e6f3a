/**
 * Refuses a flow that is to restore a deleted topic from its copy. The provenance header would drop every record as having
 * come from the target, although the target no longer has it.
 */
import { Effect } from "effect"
import { SET_CLUSTER_ID } from "../kafka/admin/clusterIdentity.ts"
import { fetchStartedOffsets } from "../kafka/admin/groupOffsets.ts"
import { startOf } from "../config/flowStart.ts"
import { listTopics } from "../util/plural.ts"
import { ZERO_UUID } from "../kafka/wire/protocol/schema.ts"
import { wasRecreated } from "../kafka/wire/topicId.ts"
import { needsProvenance } from "../topics/provenance.ts"
import { OriginReader, PROVENANCE_HEADER } from "../topics/provenanceHeader.ts"
import type { MirroredTopic } from "../topics/selectTopics.ts"
import { findCopy, openLogs, readFrom, SEARCH_CONCURRENCY } from "../topics/copies.ts"
import type { Facts } from "./facts.ts"
import { type Guard, NO_FINDINGS } from "./guard.ts"
import { aboutFlow, makeFinding } from "../flow/findings/finding.ts"
import { readOtherFlows } from "../topics/otherFlows.ts"

/**
 * Finds the topics whose oldest records name a target that lacks them. They came from an earlier target topic of the same name,
 * unless they are `ambiguous`.
 */
const findMissingOrigins = Effect.fnUntraced(
  function*({ clusters, config, flow, topics }: Pick<Facts, "clusters" | "config" | "flow" | "topics">) {
    const filtered = topics.filter(({ source, target }) =>
      source === target && needsProvenance(config, flow, clusters, source)
    )
    if (filtered.length === 0 || flow.onTargetRecreated === "continue") return { deleted: [], ambiguous: [] }
    const names = filtered.map(({ source }) => source)
    const sources = yield* openLogs(clusters.source, names, { sampling: true })
    const targets = yield* openLogs(clusters.target, names, { sampling: true })
    const { routes, unread } = yield* readOtherFlows(clusters.source)
    const ambiguous = new Set<string>()
    const isDeleted = Effect.fnUntraced(function*({ source: name }: MirroredTopic) {
      const logs = targets.get(name) ?? []
      const inbound = routes.get(name) ?? []
      const isUnused = logs.every(({ end }) => end === 0)
      const isReplaced = inbound.some(({ sourceId }) => wasRecreated(sourceId, logs[0]?.topicId ?? ""))
      if (!isUnused && !isReplaced) return false
      const source = sources.get(name)?.find(({ stable, start }) => stable > start)
      if (source === undefined) return false
      // A header without a seal may be inherited. It is, if the flows show that no lost topic was mirrored to this one.
      const isIntact = routes.size > 0 && (inbound.length > 0 || unread.length === 0) &&
        inbound.every(({ sourceId }) => sourceId !== ZERO_UUID && sourceId === logs[0]?.topicId)
      const origins = new OriginReader(clusters.sourceId, name)
      const leftOut = (yield* readFrom(source, 0)).filter((record) =>
        origins.read(record).path.includes(clusters.targetId)
      )
      const copy = leftOut.findLast((record) => !isIntact || origins.read(record).kind === "sealed")
      if (copy === undefined && leftOut.length > 0) ambiguous.add(name)
      const target = logs[source.partition]
      if (copy === undefined || target === undefined) return copy !== undefined
      const original = yield* findCopy(target, copy)
      return original === "none" || original === "older"
    })
    const deleted = yield* Effect.filter(filtered, isDeleted, { concurrency: SEARCH_CONCURRENCY })
    return { deleted, ambiguous: [...ambiguous] }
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
    const message = `"${flow.target}" no longer has the records of ${
      listTopics(found.map(({ source }) => source))
    } that "${flow.source}" got from it, but their ${PROVENANCE_HEADER} header would keep this flow from restoring them`
    const remedies = [
      {
        text:
          `To restore them, stop the flow from "${flow.target}" and set provenance.header.enabled: false on this one. Afterwards, set on.topic.recreated: new-topic on the stopped flow, or it will duplicate them`
      },
      { text: "To leave them out, set on.target.recreated: continue" },
      { text: `If "${flow.target}" never had them, another cluster has its id. ${SET_CLUSTER_ID}` }
    ]
    return { findings: [makeFinding("origin-deleted", aboutFlow(flow.name), message, { remedies })] }
  })
}
