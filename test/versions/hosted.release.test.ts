/** A real broker with the config restrictions of Amazon MSK Serverless. */
import { assert, describe, it } from "vitest"
import { FEW_CONFIGS } from "../modules/kafka/admin/targetPolicy.ts"
import { alterTopic, topicConfigs } from "../kit/admin.ts"
import { mirrorConfig, runOnceover, startOnceover } from "../kit/onceover.ts"
import { startPolicyCluster } from "../kit/policyCluster.ts"
import { sharedClusters, unique } from "../kit/shared.ts"
import { until } from "../kit/until.ts"
import { CONSUMER_MODE, createTopic, migrate, useCluster } from "./scenario.ts"

const { source, target } = sharedClusters()

describe("a broker whose policies allow six topic configs and no group configs", () => {
  const hosted = useCluster(() => startPolicyCluster(FEW_CONFIGS))
  it("as target", () => migrate(source, hosted))
  it("as source in consumer mode", () => migrate(hosted, target, CONSUMER_MODE))

  it("as source in share mode, is refused, because the group would deliver aborted records", async () => {
    const topic = unique("orders")
    await createTopic(hosted, topic)
    const config = mirrorConfig(hosted, target, { topics: [topic], "group.id": unique("mirror") })
    const { code, output } = await runOnceover({ config, args: ["run", "--until-caught-up"] })
    assert.strictEqual(code, 1, output)
    assert.match(output, /cannot confirm share\.isolation\.level=read_committed.*group\.protocol: consumer/)
  })

  it("as target, gets the allowed configs at creation and on change; the others are reported", async () => {
    const topic = unique("orders")
    await createTopic(source, topic, { "retention.ms": "3600000", "segment.ms": "600000" })
    const flow = { topics: [topic], "group.id": unique("mirror"), "sync.topic.configs.interval.seconds": 1 }
    const mirror = await startOnceover({ config: mirrorConfig(source, hosted, flow) })
    const retention = async () => (await topicConfigs(hosted, `east.${topic}`)).get("retention.ms")
    try {
      await mirror.untilRunning()
      assert.strictEqual(await retention(), "3600000")
      await alterTopic(source, topic, { "retention.ms": "7200000", "flush.ms": "5000" })
      const what = () => `config sync; the log:\n${mirror.output()}`
      await until(async () => await retention() === "7200000", { what })
      await until(() => /flush\.ms cannot be set to 5000.*POLICY_VIOLATION/.test(mirror.output()), { what })
      assert.match(mirror.output(), /segment\.ms.*POLICY_VIOLATION/)
    } finally {
      await mirror.dispose()
    }
  })
})
