/** A flow whose target names were changed after it had mirrored: the new topics must not pass as complete. */
import { assert, describe, it } from "vitest"
import { createTopic } from "../../kit/admin.ts"
import { readTopics } from "../../kit/auditor.ts"
import { compare, describeComparison } from "../../kit/compare.ts"
import { load, makeRecords } from "../../kit/loader.ts"
import { mirrorUntilCaughtUp } from "../../kit/mirror.ts"
import { mirrorConfig, runOnceover } from "../../kit/onceover.ts"
import { sharedClusters, unique } from "../../kit/shared.ts"

const { source, target } = sharedClusters()

describe("a flow whose target topic names have changed", () => {
  it("fails instead of reporting that it has caught up, and mirrors everything under a new flow name and group", async () => {
    const topic = unique("renamed")
    await createTopic(source, topic, { partitions: 2 })
    await load(source, makeRecords({ topic, count: 200, partitions: 2 }))
    const name = unique("flow")
    const flow = { topics: [topic], name, "group.id": name }
    await mirrorUntilCaughtUp(source, target, flow)

    const kept = { ...flow, "replication.policy": "identity" }
    const { code, output } = await runOnceover({
      config: mirrorConfig(source, target, kept),
      args: ["run", "--until-caught-up"]
    })
    assert.strictEqual(code, 1, output)
    assert.include(output, `${topic} (east.${topic}; now ${topic})`)
    assert.lengthOf(await readTopics(target, [topic]), 0)

    const recreated = unique("flow")
    await mirrorUntilCaughtUp(source, target, { ...kept, name: recreated, "group.id": recreated })
    const found = compare(await readTopics(source, [topic]), await readTopics(target, [topic]), { topic: (of) => of })
    assert.deepStrictEqual([found.source, found.lost, found.doubled], [200, [], []], describeComparison(found))
  })
})
