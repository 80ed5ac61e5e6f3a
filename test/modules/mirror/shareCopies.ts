/** Applications' share groups in a recovery world, and the sizes that matter to them in a copy. */
import { Effect } from "effect"
import { alterGroupOffsets } from "../../../src/kafka/admin/groups.ts"
import type { World } from "../commands/recoveryWorld.ts"

type Side = World["east"]

export const startShareGroup = Effect.fnUntraced(
  function*(side: Side, topic: string, offset: number, group = "workers") {
    yield* alterGroupOffsets(yield* side.cluster("test"), group, "share", [{
      topic,
      partition: 0,
      offset,
      metadata: ""
    }])
  }
)

/** The number of records in the largest batch, in the largest transaction, and in all, after the first `skipped` records. */
export const measureCopy = ({ west }: World, topic: string, skipped = 0) => {
  let [batch, transaction, total] = [0, 0, -skipped]
  const open = new Map<unknown, number>()
  for (const { view: { isControl, producerId, recordCount } } of west.has(topic) ? west.log(topic, 0).batches : []) {
    if (!isControl) total += recordCount
    if (total <= 0) continue
    const written = isControl ? 0 : (open.get(producerId) ?? 0) + recordCount
    open.set(producerId, written)
    if (isControl) continue
    batch = Math.max(batch, recordCount)
    transaction = Math.max(transaction, written)
  }
  return { batch, transaction, total }
}
