/** The ledger topic is deleted under a flow that runs: its progress is lost, so the flow stops and reports it. */
import { assert, it } from "vitest"
import { ledgerTopicName } from "../../../src/txn/ledger/ledgerTopic.ts"
import { createTopic, deleteTopics, listTopics } from "../../kit/admin.ts"
import { load, makeRecords } from "../../kit/loader.ts"
import { mirrorConfig, startOnceover } from "../../kit/onceover.ts"
import { sharedClusters, unique } from "../../kit/shared.ts"
import { untilMirrored } from "../../kit/mirrorRun.ts"

const { source, target } = sharedClusters()

for (const mode of ["share", "consumer"] as const) {
  for (const isRecreated of [false, true]) {
    it(`${mode} mode, ${isRecreated ? "recreated" : "deleted"}: the flow stops permanently, reports why, and creates no new ledger`, async () => {
      const topic = unique("lost")
      await createTopic(source, topic)
      await load(source, makeRecords({ topic, count: 50 }))
      const mirror = await startOnceover({
        config: mirrorConfig(source, target, {
          name: topic,
          topics: [topic],
          "group.id": topic,
          "group.protocol": mode,
          "exactly.once.fallback": "fail"
        })
      })
      try {
        await mirror.untilRunning()
        await untilMirrored(source, target, { topic, targetTopic: `east.${topic}` }, [mirror])
        const ledger = ledgerTopicName(topic)
        await deleteTopics(target, [ledger])
        if (isRecreated) await createTopic(target, ledger)
        const { code } = await mirror.exit()
        assert.strictEqual(code, 1, mirror.output())
        assert.match(
          mirror.output(),
          new RegExp(
            `the ledger topic ${ledger} was deleted${
              isRecreated ? " and recreated" : ""
            } while this flow ran\\. The flow has stopped, because it no longer knows which records are mirrored`
          )
        )
        assert.strictEqual((await listTopics(target)).has(ledger), isRecreated)
      } finally {
        await mirror.dispose()
      }
    })
  }
}
