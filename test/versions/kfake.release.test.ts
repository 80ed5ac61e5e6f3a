/** franz-go's kfake. Its producer ids use all 63 bits, and it does not report the defaults of a share group. */
import { describe, it } from "vitest"
import { buildKfake, startKfake } from "../kit/kfake.ts"
import { load, makeRecords } from "../kit/loader.ts"
import { assertExact, judge, mirrorUntilCaughtUp } from "../kit/mirror.ts"
import { sharedClusters, unique } from "../kit/shared.ts"
import { createTopic, migrate, useCluster } from "./scenario.ts"

await buildKfake()
const { source, target } = sharedClusters()

describe.each(["share", "consumer"])("kfake in %s mode", (protocol) => {
  const kfake = useCluster(startKfake)
  const mode = { "group.protocol": protocol }
  it("as source", () => migrate(kfake, target, mode))
  it("as target", () => migrate(source, kfake, mode))

  it("as source without the ledger, mirrors the records that were there before the group", async () => {
    const topic = unique("backlog")
    await createTopic(kfake, topic)
    await load(kfake, makeRecords({ topic, count: 3_000, partitions: 2 }))
    await mirrorUntilCaughtUp(kfake, target, { ...mode, topics: [topic], "delivery.guarantee": "at-least-once" })
    assertExact((await judge(kfake, target, [topic])).comparison, 3_000)
  })
})
