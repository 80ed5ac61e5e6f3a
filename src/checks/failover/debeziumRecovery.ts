/**
 * Reports the mirrored schema histories that Debezium could not recover after a failover. Debezium reads until it gets a record at
 * the log's last offset, and in a copy that offset is a transaction marker. With failover.debezium.enabled, `promote` appends a record.
 */
import { Effect } from "effect"
import { offsetModeOf } from "../../config/offsetMode.ts"
import type { ResolvedFlow } from "../../config/types.ts"
import { aboutFlow, aboutTopic, type Finding, makeFinding } from "../../flow/findings/finding.ts"
import { findUnreadableTopics } from "../../kafka/admin/authorizedOperations.ts"
import type { Cluster } from "../../kafka/wire/cluster.ts"
import { endsWithMarker, findHistoryTopics } from "../../topics/schemaHistories.ts"
import type { MirroredTopic } from "../../topics/selectTopics.ts"
import { listTopics } from "../../util/plural.ts"

type Routes = ReadonlyArray<Pick<MirroredTopic, "source" | "target">>

const toTargets = (topics: Routes): ReadonlyArray<string> => topics.map(({ target }) => target)

/** A source topic whose copy is a history that ends with a marker after a failover, or may be one. */
export interface UnrecoverableTopic {
  readonly source: string
  /** The mirror may not read the copy. */
  readonly isDenied: boolean
}

/** Other checks report a partition that is offline. */
export const readUnrecoverable = Effect.fnUntraced(
  function*(target: Cluster, flow: ResolvedFlow, pending: Routes, promoted: Routes) {
    if (!offsetModeOf(flow).isTransactional) return []
    const topics = [...pending, ...promoted]
    const mirroring = new Set(toTargets(pending))
    const { denied, histories } = flow.control.preparesDebezium
      ? { denied: yield* findUnreadableTopics(target, toTargets(pending)), histories: [] }
      : yield* findHistoryTopics(target, toTargets(topics))
    const names = new Set<string>()
    for (const history of histories) {
      if (mirroring.has(history.name) || (yield* endsWithMarker(target, history))) names.add(history.name)
    }
    const reported = names.union(new Set(denied))
    return topics.filter((topic) => reported.has(topic.target))
      .map((topic): UnrecoverableTopic => ({ source: topic.source, isDenied: !names.has(topic.target) }))
  }
)

/** Without the setting it is only a note, because a mirror that may only WRITE its target topics is a valid set-up. */
export const reportDeniedHistories = (flow: ResolvedFlow, topics: ReadonlyArray<string>): ReadonlyArray<Finding> => {
  if (topics.length === 0) return []
  const code = flow.control.preparesDebezium ? "not-checked" : "debezium-not-checked"
  const message = `could not check ${
    listTopics(topics)
  } for Debezium's schema histories: the principal may not READ the copies on "${flow.target}"`
  const text = "If you use Debezium, grant that ACL. If you have promoted the topics already, then repeat that command"
  return [makeFinding(code, aboutFlow(flow.name), message, { remedies: [{ text }] })]
}

const reportHistories = (flow: ResolvedFlow, topics: ReadonlyArray<string>): ReadonlyArray<Finding> =>
  topics.map((topic) => {
    const message =
      `${topic} is a schema history that Debezium cannot recover on "${flow.target}", because its copy ends with a transaction marker`
    const text = `Set failover.debezium.enabled: true in flow ${(flow.reverses ?? flow).name}. ` +
      "If you have promoted the topic already, then repeat that command"
    return makeFinding("debezium-cannot-recover", aboutTopic(topic), message, { remedies: [{ text }] })
  })

export const findUnrecoverable = (
  flow: ResolvedFlow,
  topics: ReadonlyArray<UnrecoverableTopic>
): ReadonlyArray<Finding> => [
  ...reportHistories(flow, topics.filter(({ isDenied }) => !isDenied).map(({ source }) => source)),
  ...reportDeniedHistories(flow, topics.filter(({ isDenied }) => isDenied).map(({ source }) => source))
]
