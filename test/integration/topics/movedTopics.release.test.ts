/** A topic is moved between two share flows that have both run, with the steps of docs/guides/operating.md. */
import { Effect } from "effect"
import { it } from "vitest"
import { alterGroupOffsets } from "../../../src/kafka/admin/groups.ts"
import { createTopics } from "../../kit/admin.ts"
import { load, makeRecords } from "../../kit/loader.ts"
import { assertExact, mirrorUntilCaughtUp } from "../../kit/mirror.ts"
import { untilMirrored } from "../../kit/mirrorRun.ts"
import { sharedClusters, unique } from "../../kit/shared.ts"
import { connect } from "../../kit/shareMember.ts"

const { source, target } = sharedClusters()

it.concurrent.each(["exactly-once", "at-least-once"])(
  "a moved topic gets only its new records (%s)",
  async (guarantee) => {
    const topic = unique("moved")
    const own = unique("own")
    const run = (name: string, topics: ReadonlyArray<string>) =>
      mirrorUntilCaughtUp(source, target, {
        name,
        topics,
        "group.id": name,
        "group.protocol": "share",
        "delivery.guarantee": guarantee,
        "tasks.max": 1
      })
    await createTopics(source, [{ topic }, { topic: own }])
    await load(source, [...makeRecords({ topic, count: 1_000 }), ...makeRecords({ topic: own, count: 10 })])
    await Promise.all([run(topic, [topic]), run(own, [own])])
    const position = { topic, partition: 0, offset: 1_000, metadata: "" }
    await Effect.runPromise(Effect.scoped(
      Effect.flatMap(connect(source.bootstrap), (tool) => alterGroupOffsets(tool, own, "share", [position]))
    ))
    await load(source, makeRecords({ topic, count: 50, from: 1_000 }))
    await run(own, [own, topic])
    assertExact(await untilMirrored(source, target, { topic, targetTopic: `east.${topic}` }, []), 1_050)
  }
)
