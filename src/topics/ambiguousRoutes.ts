/**
 * Finds the topics that Kafka Connect's RegexRouter would give another name. The flow leaves them out, because it cannot know which
 * name is meant.
 *
 * Both require that the regex matches the whole name. Connect then replaces the first match, which may be shorter. With
 * `orders|orders_eu` and the replacement `sales`, it routes `orders_eu` to `sales_eu`, and onceover would route it to `sales`.
 */
import { isRouter } from "../config/transforms.ts"
import type { ResolvedFlow, TransformSpec } from "../config/types.ts"
import { aboutTopic, type Finding, makeFinding } from "../flow/findings/finding.ts"
import { isHeartbeatCopy } from "../flow/heartbeatTopics.ts"
import { expandReplacement } from "../config/replacement.ts"
import { nameBeforeRouting } from "../mirror/transforms/routed.ts"
import { hasTopicPredicate, selectsName, traceTransforms } from "../mirror/transforms/topicTransforms.ts"
import { boundedRegex } from "../util/boundedRegex.ts"
import type { MirroredTopic } from "./selectTopics.ts"

/** Returns both names, or null if they are equal. */
type RouteComparer = (name: string) => { readonly ours: string; readonly connects: string } | null

const makeComparer = ({ params }: TransformSpec): RouteComparer => {
  const [regex = "", replacement = ""] = [params.get("regex"), params.get("replacement")]
  const whole = boundedRegex(regex)
  // The last group takes whatever the first match leaves, so the regex never has to try another alternative.
  const first = boundedRegex(`(?:${regex})(.*)`)
  return (name) => {
    const [wholeMatch, firstMatch] = [whole.exec(name), first.exec(name)]
    const rest = firstMatch?.numbered.at(-1) ?? ""
    if (wholeMatch === null || firstMatch === null || rest === "") return null
    const numbered = [name.slice(0, -rest.length), ...firstMatch.numbered.slice(1, -1)]
    const ours = expandReplacement(replacement, wholeMatch) ?? name
    const connects = `${expandReplacement(replacement, { ...firstMatch, numbered }) ?? ""}${rest}`
    return ours === connects ? null : { ours, connects }
  }
}

const comparers = new WeakMap<TransformSpec, RouteComparer>()

const judgeRoute = (source: string, spec: TransformSpec, name: string): ReadonlyArray<Finding> => {
  if (hasTopicPredicate(spec) && !selectsName(spec, name)) return []
  const routes = comparers.getOrInsertComputed(spec, makeComparer)(name)
  if (routes === null) return []
  const { connects, ours } = routes
  const message =
    `transform "${spec.name}" would route ${name} to ${ours}, but Kafka Connect routes it to ${connects}, because it replaces only the first match`
  const remedies = [
    { text: `To replace the whole name, set transforms.${spec.name}.regex: (?:${spec.params.get("regex")})$` },
    {
      text: "To keep Connect's name, let the regex capture the rest of the name, and add that group to the replacement"
    }
  ]
  return [makeFinding("route-ambiguous", aboutTopic(source), message, { remedies })]
}

export const findAmbiguousRoutes = (flow: ResolvedFlow, topics: ReadonlyArray<MirroredTopic>): ReadonlyArray<Finding> =>
  !flow.transforms.some(isRouter) ? [] : topics.flatMap((topic) => {
    const target = nameBeforeRouting(topic)
    const routers = isHeartbeatCopy(flow, target)
      ? []
      : traceTransforms(flow, target).filter(({ spec }) => isRouter(spec))
    return routers.flatMap(({ names, spec }) => names.flatMap((name) => judgeRoute(topic.source, spec, name)))
  })
