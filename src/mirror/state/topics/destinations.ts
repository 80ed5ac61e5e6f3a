/** The target topics that receive a flow's records, as far as that is known without a record. */
import type { TransformChain } from "../../records/transforms/chain.ts"
import { isRerouted, listReroutedTopics } from "../../records/transforms/routed.ts"
import type { MirroredTopic } from "./selectTopics.ts"

/** The source topics of each target topic, after routing transforms. */
export const sourcesByTarget = (
  chain: TransformChain | null,
  topics: ReadonlyArray<MirroredTopic>
): ReadonlyMap<string, ReadonlyArray<string>> => {
  const routes = [...topics.filter((topic) => !isRerouted(chain, topic)), ...listReroutedTopics(chain, topics)]
  return new Map(
    [...Map.groupBy(routes, ({ target }) => target)].map(([target, some]) => [target, some.map(({ source }) => source)])
  )
}
