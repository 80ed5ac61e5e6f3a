/**
 * Finds the topics of a masking flow of which the file does not say what may leave. The flow leaves them out, so that they delay
 * no other topic. Each record would fail anyway (mirror/transforms/closedChain.ts). Pure.
 */
import { findMaskEntries } from "../config/maskTable.ts"
import { isMask, isUserCode } from "../config/transforms.ts"
import type { MaskEntry, ResolvedFlow, TransformSpec } from "../config/types.ts"
import type { Remedy } from "../flow/findings/finding.ts"
import { isHeartbeatTopic } from "../flow/heartbeatTopics.ts"
import { dropsAll, nameBeforeRouting } from "../mirror/transforms/routed.ts"
import {
  hasTopicPredicate,
  listPartialKeyMasks,
  listTopicMasks,
  selectsName,
  type TopicMask,
  type TopicTransform,
  traceTransforms
} from "../mirror/transforms/topicTransforms.ts"
import type { MirroredTopic } from "./selectTopics.ts"
import { makeMaskRefusal, toNamePattern, type UnmatchedMask } from "./unmatchedMasks.ts"

/** YAML reads some names, such as `2024` or `true`, as other types. */
const toYamlKey = (topic: string): string => JSON.stringify(topic)

/** The entry lets as little pass as the file's other settings allow. */
const suggestEntry = (
  { partitioning }: ResolvedFlow,
  { name, params }: TransformSpec,
  topic: string
): ReadonlyArray<Remedy> => {
  const canHash = params.has("hash.secret") && partitioning !== undefined
  const [key, table] = [toYamlKey(topic), `transforms.${name}.topics`]
  const entry = `${key}: { keep: [], key: ${canHash ? "hash" : "keep"} }`
  const purpose = canHash ? "To mask its records" : "To mask its records, but not their keys"
  return [
    { text: `${purpose}, add ${entry} to ${table}, and list in keep the fields that may pass` },
    { text: `If it has nothing to mask, add ${key}: public to ${table}` }
  ]
}

/** One remedy names all such topics, because the flow needs only one more transform. */
const suggestTable = ({ transforms }: ResolvedFlow, topics: ReadonlyArray<MirroredTopic>): Remedy => {
  let name = "named"
  while (transforms.some((spec) => spec.name === name)) name += "2"
  const entries = topics.map(({ source }) => `${toYamlKey(source)}: public`).join(", ")
  return {
    text:
      `Add ${name} to transforms, and set transforms.${name}.type: Mask and transforms.${name}.topics: { ${entries} } ` +
      "to let those topics pass unchanged. Leave out of it each topic that has something to mask"
  }
}

/** Prefers the mask whose pattern was written for the source's name, although a transform sees the target's. */
const suggestPattern = (masks: ReadonlyArray<TopicTransform>, source: string): ReadonlyArray<Remedy> => {
  const selecting = masks.filter(({ spec }) => hasTopicPredicate(spec) && !spec.negate)
  const chosen = selecting.find(({ spec }) => selectsName(spec, source)) ?? selecting[0]
  if (chosen?.spec.predicate == null) return []
  const { name, params } = chosen.spec.predicate
  const pattern = [params.get("pattern"), ...chosen.names.map(toNamePattern)].join("|")
  return [{
    text: `Set predicates.${name}.pattern: ${pattern} to mask the topic with transform "${chosen.spec.name}"`
  }]
}

/** The user's code may give a record any topic, so only the record shows whether a later predicate on the name selects it. */
const selectsAfterUserCode = ({ transforms }: ResolvedFlow): boolean => {
  const first = transforms.findIndex(isUserCode)
  return first >= 0 && transforms.slice(first).some((spec) => isMask(spec) && hasTopicPredicate(spec))
}

const traceMasks = (flow: ResolvedFlow, topic: MirroredTopic): ReadonlyArray<TopicTransform> =>
  traceTransforms(flow, nameBeforeRouting(topic)).filter(({ spec }) => isMask(spec))

const isUnnamed = (flow: ResolvedFlow, topic: MirroredTopic): boolean => {
  const masks = traceMasks(flow, topic)
  if (masks.some(({ selects, spec }) => selects !== "none" && findMaskEntries(spec, topic.source).length > 0)) {
    return false
  }
  const isExempt = masks.every(({ selects, spec }) => spec.negate && selects === "none")
  return !isExempt && !dropsAll(flow, topic) && !selectsAfterUserCode(flow)
}

const refuseUnnamed = (flow: ResolvedFlow, topic: MirroredTopic, addTable: Remedy): UnmatchedMask => {
  const { source } = topic
  const masks = traceMasks(flow, topic)
  const table = masks.find(({ selects, spec }) => spec.table !== undefined && selects !== "none")
  const { names: [seen = nameBeforeRouting(topic)], spec } = table ?? masks[0] as TopicTransform
  const subject = { transform: spec.name, source, seen }
  const exclude = { text: `To do without the topic, add ${toNamePattern(source)} to topics.exclude` }
  if (table !== undefined) {
    const message = `${source} is not mirrored, because transforms.${spec.name}.topics has no entry for it`
    return makeMaskRefusal(subject, message, [...suggestEntry(flow, spec, source), exclude])
  }
  const message = `${source} is not mirrored, because no mask selects it. The predicates see it as ${seen}`
  return makeMaskRefusal(subject, message, [...suggestPattern(masks, source), addTable, exclude])
}

const KEY_PARAMS = ["key", "key.format", "hash.secret"]

/** Equal for two masks that give each key the same image. A key with a field that a mask does not name fails, so `keep` is no part of it. */
const describeKeyRules = ({ params }: MaskEntry): string =>
  params === "public"
    ? params
    : JSON.stringify(
      [...KEY_PARAMS, ...params.get("key") === "fields" ? ["hash.fields"] : []].map((name) => params.get(name))
    )

const refuseConflict = (flow: ResolvedFlow, topic: MirroredTopic): ReadonlyArray<UnmatchedMask> => {
  const [source, target] = [topic.source, nameBeforeRouting(topic)]
  const masks = listTopicMasks(flow, source, target)
  const refuse = ({ names: [seen = target], spec }: TopicMask, why: string, text: string) => [
    makeMaskRefusal({ transform: spec.name, source, seen }, `${source} is not mirrored, because ${why}`, [{ text }])
  ]
  const second = masks.findIndex(({ spec }, n) => masks[n - 1]?.spec === spec)
  const [entry, rival] = [masks[second - 1], masks[second]]
  if (entry !== undefined && rival !== undefined) {
    const why = `both ${entry.pattern} and ${rival.pattern} match it in transforms.${entry.spec.name}.topics`
    return refuse(
      entry,
      why,
      `Change the patterns so that only one matches, or give ${toYamlKey(source)} one entry of its own`
    )
  }
  const [first, ...others] = listPartialKeyMasks(masks)
  const other = first && others.find((mask) => describeKeyRules(mask) !== describeKeyRules(first))
  if (first === undefined || other === undefined) return []
  const why = `transforms "${first.spec.name}" and "${other.spec.name}" would change one key in two ways`
  return refuse(first, why, `Give both the same ${KEY_PARAMS.join(", ")} and, with key: fields, the same hash.fields`)
}

export const findUnmaskedTopics = (
  flow: ResolvedFlow,
  selected: ReadonlyArray<MirroredTopic>
): ReadonlyArray<UnmatchedMask> => {
  if (!flow.transforms.some(isMask)) return []
  const topics = selected.filter(({ source }) => !isHeartbeatTopic(flow, source))
  const unnamed = topics.filter((topic) => isUnnamed(flow, topic))
  const addTable = suggestTable(flow, unnamed)
  return [
    ...unnamed.map((topic) => refuseUnnamed(flow, topic, addTable)),
    ...topics.flatMap((topic) => refuseConflict(flow, topic))
  ]
}
