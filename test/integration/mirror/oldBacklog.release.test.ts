/** A seek by time in the copy of a backlog that is days old and spans several segments. */
import { assert, it } from "@effect/vitest"
import { randomBytes } from "node:crypto"
import { createTopic, deleteRecords } from "../../kit/admin.ts"
import { findOffsetAtTime } from "../../kit/groups.ts"
import { openLoader } from "../../kit/loader.ts"
import { mirrorUntilCaughtUp } from "../../kit/mirror.ts"
import { unique } from "../../kit/names.ts"
import { sharedClusters } from "../../kit/shared.ts"

it("offsets: equal gives the source's results, although the first segment has padding", async () => {
  const { source, target } = sharedClusters()
  const topic = unique("backlog")
  const firstMs = Date.now() - 3 * 86_400_000
  await createTopic(source, topic, { configs: { "segment.bytes": String(1024 * 1024) } })
  const loader = await openLoader(source, {})
  await loader.send(
    Array.from(
      { length: 400 },
      (_, n) => ({ topic, partition: 0, key: null, value: randomBytes(10_000), timestamp: firstMs + n })
    )
  )
  await loader.close()
  await deleteRecords(source, topic, 0, 50)
  await mirrorUntilCaughtUp(source, target, {
    topics: [topic],
    offsets: "equal",
    "replication.policy": "identity",
    "group.id": unique("backlog")
  })
  const found = await Promise.all([0, 60, 390].map((n) => findOffsetAtTime(target, topic, firstMs + n)))
  assert.deepStrictEqual(found, [50, 60, 390])
})
