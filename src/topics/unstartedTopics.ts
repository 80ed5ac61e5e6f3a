/**
 * Finds the topics that a MirrorMaker 2 file selects, but that MirrorMaker has left out. Before Kafka 4.0 it mirrors no topic whose
 * name ends in `.internal` or `-internal`, whatever its file says, and its users may rely on that. A file does not show its version,
 * so the target topic has to.
 */
import { Effect } from "effect"
import { compilePatterns } from "../config/pattern.ts"
import type { ResolvedFlow } from "../config/types.ts"
import { findTopics } from "../kafka/admin/findTopics.ts"
import { checkHasHadRecords } from "../kafka/admin/hasHadRecords.ts"
import { orIfDenied } from "../kafka/wire/denied.ts"
import type { WireError } from "../kafka/wire/errors.ts"
import { applyRouting, listTargetNames } from "../mirror/transforms/routed.ts"
import type { ConnectedFlow } from "./connectedFlow.ts"
import { hasSourcePrefix } from "./examineTargets.ts"
import type { MirroredTopic, TopicProblem } from "./selectTopics.ts"

const INTERNAL_NAME = /[.-]internal$/

const REASON =
  "MirrorMaker has not mirrored it, as before Kafka 4.0 it leaves out every name that ends in .internal or -internal. " +
  "To mirror it, add its name to topics. To go without it, add it to topics.exclude"

/** A pattern such as `.*-internal` counts as naming the topic. */
const isNamed = ({ topicMapping, topics }: ResolvedFlow, topic: string): boolean =>
  topicMapping.has(topic) ||
  compilePatterns(topics.filter((pattern) => pattern.includes("internal")))?.test(topic) === true

/** `isUnknown`: the flow has no state for the topic. One that it has mirrored before goes on. */
export const findUnstartedTopics = Effect.fnUntraced(function*(
  { clusters: { target }, config, flow }: Pick<ConnectedFlow, "clusters" | "config" | "flow">,
  topics: ReadonlyArray<MirroredTopic>,
  isUnknown: (topic: MirroredTopic) => boolean
): Effect.fn.Return<ReadonlyArray<TopicProblem>, WireError> {
  if (config.isMirrorMakerFile !== true) return []
  const hasCopy = Effect.fnUntraced(function*(topic: MirroredTopic) {
    const names = [...(yield* findTopics(target, listTargetNames(applyRouting(flow, topic)))).keys()]
    if (names.length === 0) return false
    if (hasSourcePrefix({ flow }, topic)) return true
    const hasHadRecords = yield* checkHasHadRecords(target, names)
    return names.some((name) => hasHadRecords(name) !== "never")
  })
  const candidates = topics.filter((topic) =>
    INTERNAL_NAME.test(topic.source) && isUnknown(topic) && !isNamed(flow, topic.source)
  )
  const problems: Array<TopicProblem> = []
  for (const topic of candidates) {
    if (!(yield* orIfDenied(hasCopy(topic), false))) problems.push({ topic: topic.source, reason: REASON })
  }
  return problems
})
