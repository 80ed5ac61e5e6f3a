/** A flow that only collects records, from Kafka 3.9 to the pinned Kafka, with SCRAM and only the printed grants. */
import { appendFileSync } from "node:fs"
import { join } from "node:path"
import { assert, it, onTestFinished } from "vitest"
import { createTopics } from "../../kit/admin.ts"
import { runCli, startCli } from "../../kit/cli.ts"
import { parseAcl } from "../../kit/embedded/acls.ts"
import { releasePorts, takePorts } from "../../kit/ports.ts"
import { configureUser } from "../../kit/scram.ts"
import { until } from "../../kit/until.ts"
import { asSuperUser, consume, onceover, produce, setAcls, startSecuredPair } from "./securedPair.ts"

it("an aggregation needs one init and one round of grants, and warns of no failover", async () => {
  const { east, folder, runTools, stop, west } = await startSecuredPair()
  onTestFinished(stop)
  await runTools([
    ...[east, west].flatMap((cluster) => ["admin", "mirror"].map((user) => configureUser(cluster, user))),
    configureUser(east, "shop")
  ])
  await createTopics(east, [{ topic: "orders" }, { topic: "other" }])
  const acls = ["ALLOW shop ALL topic orders", "ALLOW shop READ group shop"].map(parseAcl)
  await asSuperUser(east, (admin) => setAcls(admin, "CreateAcls", acls))
  await produce(east, "shop", "orders", "first")
  await consume(east, "shop", "shop", "orders")

  const file = join(folder, "onceover.yaml")
  const options = [["source", "east", east], ["target", "west", west]].flatMap(([side, alias, cluster]) => [
    `--${side}=${cluster.listeners["SASL"]}`,
    `--${side}-alias=${alias}`,
    `--${side}-config=${join(folder, "mirror.properties")}`
  ])
  await onceover(0, "init", "--for", "aggregation", "--topic", "orders", "--out", file, ...options)
  const ports = await takePorts(1)
  onTestFinished(() => releasePorts(ports))
  appendFileSync(file, `http: { listen: "127.0.0.1:${ports[0]}" }\n`)
  const { grants } = JSON.parse(await onceover(0, "check", file, "--print-acls", "--json"))
  await runTools(grants.map(({ command }) => command))
  const checked = await onceover(0, "check", file)

  const service = startCli(["run", file], { timeoutMs: 200_000 })
  onTestFinished(() => service.signal("SIGKILL"))
  let flow
  const readFlow = async () => JSON.parse((await runCli(["status", file, "--json"])).out || "{}").flows?.[0]
  await until(async () => Boolean((flow = await readFlow())?.failover), {
    what: () => `the first check of the copies: ${JSON.stringify(flow)}`,
    everyMs: 1_000,
    timeoutMs: 120_000
  })
  assert.deepStrictEqual(flow.summary.causes, [])
  const screens = checked + await onceover(0, "status", file)
  assert.notMatch(screens, /fail ?over|promote/, screens)
  assert.deepStrictEqual(await consume(west, "admin", "central", "east.orders"), ["first"])
  assert.include(await onceover(0, "plan", file), "[group-hidden]")
})
