/** Only west has an authorizer, so no ACL on east shows who the applications are. */
import { rmSync } from "node:fs"
import { join } from "node:path"
import { assert, it, onTestFinished } from "vitest"
import type { CheckReport } from "../../../src/commands/check/check.ts"
import { allow, authorizer } from "../../kit/acls.ts"
import { createTopic } from "../../kit/admin.ts"
import { commitOffsets } from "../../kit/groups.ts"
import { startCluster } from "../../kit/kafka.ts"
import { load } from "../../kit/loader.ts"
import { startOnFile, untilStatus } from "../../kit/onceover.ts"
import { makeWorkFolder } from "../../kit/paths.ts"
import { onceover } from "./securedPair.ts"

it("a strict flow is ready only once some application may write each topic, and read as each group", async () => {
  const [east, west] = await Promise.all([
    startCluster({ name: "open-east" }),
    startCluster({ name: "closed-west", properties: authorizer })
  ])
  const folder = makeWorkFolder("open-source")
  onTestFinished(async () => {
    await Promise.all([east.stop(), west.stop()])
    rmSync(folder, { recursive: true })
  })
  await createTopic(east, "shop.orders")
  await load(east, [{ topic: "shop.orders", partition: 0, value: "a" }])
  await commitOffsets(east, "billing", [{ topic: "shop.orders", partition: 0, offset: 1 }])
  const file = join(folder, "onceover.yaml")
  await onceover(0, "init", "--for", "recovery", "--source", east.bootstrap, "--target", west.bootstrap, "--out", file)
  await allow(west, "monitor", [["DESCRIBE", "TOPIC", "shop.*"], ["DESCRIBE", "GROUP", "*"]])
  const service = await startOnFile(file)
  onTestFinished(service.dispose)
  const { failover } = await untilStatus(service, (flow) => Boolean(flow.failover))
  assert.isFalse(failover!.ready)
  assert.match(failover!.findings.map(({ message }) => message).join(), /shop\.orders.*no application may write/)

  await allow(west, "shop", [["WRITE", "TOPIC", "shop.*"]])
  await allow(west, "billing", [["READ", "TOPIC", "shop.*"]])
  const [checked] = (JSON.parse(await onceover(0, "check", file, "--json")) as CheckReport).flows
  const unchecked = checked!.findingDetails!.filter(({ code }) => code === "not-checked")
  assert.match(unchecked.map(({ message }) => message).join(), /^could not check the members of the groups billing /)

  await allow(west, "billing", [["READ", "GROUP", "billing"]])
  await untilStatus(service, (flow) => flow.failover?.ready === true)
})
