/** Take-overs from a real MirrorMaker 2 in dedicated mode, after each way to stop it. */
import { assert, describe, it, onTestFinished } from "vitest"
import { endOffsets } from "../../kit/admin.ts"
import { commitOffsets, joinGroup } from "../../kit/groups.ts"
import { startMirrorMaker } from "../../kit/mirrorMaker.ts"
import { sharedClusters, unique } from "../../kit/shared.ts"
import { until } from "../../kit/until.ts"
import {
  assertMoved,
  createSite,
  GROUP_FINDING,
  loadRest,
  type Site,
  untilMirrored,
  untilSynced,
  useFile
} from "./stops.ts"

const { source, target } = sharedClusters()

const start = async ({ alias: east, topic }: Site, west: string, more: Record<string, string>) => {
  const settings = {
    clusters: `${east}, ${west}`,
    [`${east}.bootstrap.servers`]: source.bootstrap,
    [`${west}.bootstrap.servers`]: target.bootstrap,
    [`${east}->${west}.enabled`]: "true",
    topics: topic,
    "emit.heartbeats.enabled": "false",
    "heartbeats.replication.enabled": "false",
    "sync.topic.acls.enabled": "false",
    "offset.storage.partitions": "2",
    "status.storage.partitions": "1",
    "replication.factor": "1",
    ...more
  }
  const discovery = Object.fromEntries([east, west].map((alias) => [`${alias}.plugin.discovery`, "service_load"]))
  const maker = await startMirrorMaker({ ...settings, ...discovery })
  onTestFinished(() => maker.stop())
  const lines = Object.entries({ ...settings, "http.listen": "false" }).map((entry) => entry.join(" = "))
  return { maker, onceover: useFile("mm2.properties", lines.join("\n")) }
}

describe("a take-over from dedicated mode, with a group that lags", () => {
  it("continues both ways after SIGTERM, and moves a group that lags in a copy to the original", async () => {
    const there = await createSite(source, target, unique("east"))
    const back = await createSite(target, source, unique("west"), there.topic)
    const [reader, slow] = [unique("reader"), unique("slow")]
    const { maker, onceover } = await start(there, back.alias, {
      [`${back.alias}->${there.alias}.enabled`]: "true",
      groups: [there.group, back.group, reader, slow].join(),
      "emit.checkpoints.interval.seconds": "1",
      "refresh.groups.interval.seconds": "2",
      "sync.group.offsets.enabled": "true",
      "sync.group.offsets.interval.seconds": "1"
    })
    for (const site of [there, back]) await untilMirrored(maker, site)
    await commitOffsets(
      target,
      reader,
      [back.topic, there.copy].map((topic) => ({ topic, partition: 0, offset: 2_000 }))
    )
    await commitOffsets(source, slow, [{ topic: back.copy, partition: 0, offset: 1_950 }])
    await (await joinGroup(source, slow, back.copy)).leave()
    await (await joinGroup(target, reader, back.topic)).leave()
    for (const site of [there, back, { ...back, group: reader }]) await untilSynced(maker, site)
    await maker.stop("SIGTERM")
    for (const site of [there, back]) await loadRest(site)
    await onceover(0, "run", "--until-caught-up")
    const checked = await onceover(0, "check")
    assert.notMatch(checked, GROUP_FINDING, checked)
    for (const site of [there, back]) await assertMoved(site)
    await onceover(0, "promote", "--to", back.alias)
    await assertMoved({ ...back, target, copy: back.topic, group: slow })
  })

  it("continues after the copies if it is killed before its first offset flush", async () => {
    const site = await createSite(source, target, unique("east"))
    const { maker, onceover } = await start(site, unique("west"), {
      groups: site.group,
      "emit.checkpoints.enabled": "false"
    })
    await untilMirrored(maker, site)
    await maker.stop("SIGKILL")
    assert.deepStrictEqual(await endOffsets(target, `mm2-offsets.${site.alias}.internal`), [0, 0])
    await loadRest(site)
    await until(() => onceover(0, "check").catch(() => false), { timeoutMs: 120_000, what: "its session to end" })
    await onceover(0, "run", "--until-caught-up")
    assert.notMatch(await onceover(0, "promote"), GROUP_FINDING)
    await assertMoved(site)
  })
})
