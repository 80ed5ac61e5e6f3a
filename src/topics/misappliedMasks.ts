/**
 * Finds the topics that a mask was meant for, but that its `TopicNameMatches` predicate does not select. The flow leaves them out.
 *
 * A predicate may well select only some topics, so there must be a sign of a mistake:
 * - The pattern matches another name of the topic, such as `orders` where the transform sees `east.orders`.
 * - The pattern matches no topic of the flow. It is then unknown which one was meant, so all are left out.
 */
import { isMask, isUserCode } from "../config/transforms.ts"
import type { PredicateSpec, TransformSpec } from "../config/types.ts"
import type { Remedy } from "../flow/findings/finding.ts"
import { readIdentities } from "../flow/state/identities.ts"
import { listTargetNames, nameBeforeRouting } from "../mirror/transforms/routed.ts"
import { hasTopicPredicate, selectsName, traceTransforms } from "../mirror/transforms/topicTransforms.ts"
import type { ConnectedFlow } from "./connectedFlow.ts"
import { isHeartbeatTopic } from "../flow/heartbeatTopics.ts"
import type { MirroredTopic } from "./selectTopics.ts"
import { makeMaskRefusal, toNamePattern, type UnmatchedMask } from "./unmatchedMasks.ts"

type NamedFlow = Pick<ConnectedFlow, "controlLog" | "flow" | "naming">

/** The source topics that the flow has mirrored or that its file names. One of them may be missing only for now. */
const listExpectedTopics = ({ controlLog, flow }: NamedFlow): ReadonlyArray<string> => [
  ...readIdentities(controlLog.cached()).keys(),
  ...flow.topics,
  ...flow.topicMapping.keys()
]

const judgePredicate = (
  context: NamedFlow,
  topics: ReadonlyArray<MirroredTopic>,
  spec: TransformSpec,
  { name: predicate, params }: PredicateSpec
): ReadonlyArray<UnmatchedMask> => {
  const { flow, naming } = context
  const index = flow.transforms.indexOf(spec)
  const trace = (name: string) => traceTransforms(flow, name)[index]
  const setting = `predicates.${predicate}.pattern`
  const report = ({ source }: MirroredTopic, seen: string, why: string, otherwise: Remedy): UnmatchedMask => {
    const message =
      `transform "${spec.name}" would hide nothing in ${source}, which it sees as ${seen}: ${setting} ${why}`
    const correction = { text: `To mask the topic, set ${setting}: ${params.get("pattern")}|${toNamePattern(seen)}` }
    return makeMaskRefusal({ transform: spec.name, source, seen }, message, [correction, otherwise])
  }
  const traced = topics.map((topic) => ({ topic, ...trace(nameBeforeRouting(topic)) }))
  const unmasked = traced.flatMap(({ names = [], topic }) => {
    const seen = names.find((name) => !selectsName(spec, name))
    return seen === undefined ? [] : [{ topic, seen }]
  })
  const misnamed = unmasked.flatMap(({ seen, topic }) => {
    // A recreated topic's target may have a suffix, which `targetName` lacks.
    const others = [topic.source, naming.targetName(topic.source), nameBeforeRouting(topic), ...listTargetNames(topic)]
    const matched = others.find((name) => selectsName(spec, name))
    if (matched === undefined) return []
    return report(topic, seen, `matches ${matched}, but not that name`, {
      text: "If the topic has nothing to mask, change the pattern so that it matches neither name"
    })
  })
  if (misnamed.length > 0 || traced.some(({ selects }) => selects !== "none")) return misnamed
  const mayGetOtherNames = flow.transforms.slice(0, index).some(isUserCode)
  const isExpected = (topic: string): boolean => trace(naming.targetName(topic))?.selects !== "none"
  if (mayGetOtherNames || listExpectedTopics(context).some(isExpected)) return []
  return unmasked.map(({ seen, topic }) =>
    report(topic, seen, "matches no topic of the flow", {
      text: "If the mask is for another topic, correct the pattern, or add that topic's name to topics"
    })
  )
}

/** A negated predicate names the topics that pass, so a mistake in it masks too much and needs no refusal. */
export const findMisappliedMasks = (
  context: NamedFlow,
  topics: ReadonlyArray<MirroredTopic>
): ReadonlyArray<UnmatchedMask> => {
  const { flow } = context
  return flow.transforms.flatMap((spec) =>
    isMask(spec) && spec.predicate !== null && hasTopicPredicate(spec) && !spec.negate
      ? judgePredicate(context, topics.filter(({ source }) => !isHeartbeatTopic(flow, source)), spec, spec.predicate)
      : []
  )
}
