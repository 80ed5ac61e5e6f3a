/** Take-overs from MirrorMaker 2's connectors on a real Connect worker, after each way to stop them. */
import { afterAll, assert, beforeAll, describe, it } from "vitest"
import { readTopics } from "../../kit/auditor.ts"
import { BYTES, type ConnectWorker, startConnect } from "../../kit/connect.ts"
import { sharedClusters, unique } from "../../kit/shared.ts"
import { until } from "../../kit/until.ts"
import {
  assertMoved,
  createSite,
  GROUP_FINDING,
  loadRest,
  type Site,
  untilCheckpointed,
  untilMirrored,
  untilSynced,
  useFile
} from "./stops.ts"

const { source, target } = sharedClusters()
const WORKERS = unique("workers")

let worker: ConnectWorker
beforeAll(async () => void (worker = await startConnect(target, WORKERS)), 900_000)
afterAll(() => worker.stop())

const makeConnectors = (
  { alias, group, topic }: Site,
  syncsGroups: boolean,
  converters = ["key", "value", "header"]
) => {
  const own = {
    Source: { topics: topic, "replication.factor": "1", "offset-syncs.topic.replication.factor": "1" },
    Checkpoint: {
      topics: topic,
      groups: group,
      "checkpoints.topic.replication.factor": "1",
      "emit.checkpoints.interval.seconds": "1",
      "sync.group.offsets.enabled": String(syncsGroups),
      "sync.group.offsets.interval.seconds": "1"
    },
    Heartbeat: { "heartbeats.topic.replication.factor": "1" }
  }
  return Object.entries(own).map(([kind, config]) => ({
    name: `${alias}-${kind}`,
    config: {
      "connector.class": `org.apache.kafka.connect.mirror.Mirror${kind}Connector`,
      "source.cluster.alias": alias,
      "target.cluster.alias": `${alias}-west`,
      "source.cluster.bootstrap.servers": source.bootstrap,
      "target.cluster.bootstrap.servers": target.bootstrap,
      "heartbeats.replication.enabled": "false",
      "sync.topic.acls.enabled": "false",
      ...Object.fromEntries(converters.map((part) => [`${part}.converter`, BYTES])),
      ...config
    }
  }))
}

type Listing = Record<string, { readonly info: { readonly config: object } }>

/** Starts the connectors, and saves them as the guide says. */
const deploy = async (site: Site, connectors: ReturnType<typeof makeConnectors>) => {
  for (const { config, name } of connectors) {
    await worker.request("PUT", `/connectors/${name}/config`, config)
    await untilMirrored(worker, site)
  }
  // The listing omits a connector until that has a status.
  const listing = await until(async () => {
    const all = await worker.request("GET", "/connectors?expand=info&expand=status") as Listing
    return connectors.every(({ name }) => name in all) && all
  }, { what: "the connectors to be listed" })
  const own = Object.fromEntries(connectors.map(({ name }) => [name, listing[name]!]))
  Object.assign(Object.values(own)[0]!.info.config, {
    "offset.storage.topic": `${WORKERS}-offsets`,
    "http.listen": "false"
  })
  return useFile("connectors.json", JSON.stringify(own, null, 2))
}

/** Connect responds before the connector has stopped, and a killed worker stays in its group until its session ends. */
const untilAccepted = async (onceover: ReturnType<typeof useFile>): Promise<string> => {
  let last = ""
  const check = () => onceover(0, "check").catch((error) => void (last = String(error)))
  return await until(check, { timeoutMs: 120_000, what: () => `check to pass: ${last}` })
}

const move = async (site: Site, onceover: ReturnType<typeof useFile>): Promise<void> => {
  assert.notInclude(await untilAccepted(onceover), "no effect")
  await loadRest(site)
  assert.include(await onceover(0, "run", "--until-caught-up"), "resumes where MirrorMaker 2 stopped: 1 partition")
  assert.notMatch(await onceover(0, "promote"), GROUP_FINDING)
  await assertMoved(site)
}

describe("a take-over from connectors, with a group that lags", () => {
  const STOPS = [
    { how: "stopped", method: "PUT", path: "/stop", syncsGroups: true },
    { how: "paused", method: "PUT", path: "/pause", syncsGroups: false },
    { how: "deleted", method: "DELETE", path: "", syncsGroups: true }
  ]
  it.each(STOPS)("waits until they are $how, while the worker stays up", async ({ method, path, syncsGroups }) => {
    const site = await createSite(source, target, unique("site"))
    const connectors = makeConnectors(site, syncsGroups)
    const onceover = await deploy(site, connectors)
    await (syncsGroups ? untilSynced : untilCheckpointed)(worker, site)
    const refusal = await onceover(1, "run", "--until-caught-up")
    assert.match(refusal, /still running \(connectors .*-Source\)/, refusal)
    for (const { name } of connectors) await worker.request(method, `/connectors/${name}${path}`)
    await move(site, onceover)
  })

  it.each([
    { converters: ["key", "value"], encoded: "headers" },
    { converters: [], encoded: "key and value and headers" }
  ])("names the $encoded that the worker's converters have encoded", async ({ converters, encoded }) => {
    const site = await createSite(source, target, unique("site"))
    const connectors = makeConnectors(site, false, converters).slice(0, 1)
    const onceover = await deploy(site, connectors)
    await worker.request("PUT", `/connectors/${connectors[0]!.name}/stop`)
    assert.include(await untilAccepted(onceover), "the records' headers probably change")
    await loadRest(site)
    await onceover(0, "run", "--until-caught-up")
    const report = (await onceover(1, "verify")).replaceAll(/\s+/g, " ")
    assert.include(report, `encoded the ${encoded} of MirrorMaker 2's copies as base64. Nothing else differs`)
  })

  it("continues after the copies if the worker is killed before its first offset flush", async () => {
    const site = await createSite(source, target, unique("site"))
    const onceover = await deploy(site, makeConnectors(site, false).slice(0, 1))
    await worker.stop("SIGKILL")
    const stored = await readTopics(target, [`${WORKERS}-offsets`])
    assert.notInclude(stored.map(({ key }) => String(key)).join(), site.topic)
    await move(site, onceover)
  })
})
