/** Two in-memory regions that mirror `payouts` both ways under that name, and an application that commits as a consumer does. */
import { assert } from "@effect/vitest"
import { Effect, Logger, Schedule } from "effect"
import { rmSync, writeFileSync } from "node:fs"
import { join } from "node:path"
import { stringify } from "yaml"
import { loadConfig } from "../../../../../src/config/load.ts"
import { decodeRecords } from "../../../../../src/kafka/wire/batch/records.ts"
import { alterGroupOffsets } from "../../../../../src/kafka/admin/groups.ts"
import { startService } from "../../../../../src/service/service.ts"
import type { Plain } from "../../../../kit/configFile.ts"
import { offsetKey } from "../../../../kit/embedded/model/groupOffsets.ts"
import { makeWorkFolder } from "../../../../kit/paths.ts"
import { runProgram, startCluster } from "../../../commands/recoveryWorld.ts"

export const TOPIC = "payouts"
export const PARTITIONS = [0, 1]
export type Region = "east" | "west"

export const otherOf = (region: Region): Region => region === "east" ? "west" : "east"

export interface RegionOptions {
  readonly files?: 1 | 2
  readonly mode?: "share" | "consumer"
  /** Further settings of the flow that leads away from each region. */
  readonly from?: Partial<Record<Region, Plain>>
}

const startRegion = Effect.fnUntraced(function*(name: Region, seed: number) {
  const cluster = yield* startCluster(name, seed, 1)
  cluster.createTopic(TOPIC, { partitions: PARTITIONS.length })
  const client = yield* cluster.cluster("application")
  let produced = 0
  /** What a read_committed consumer gets. */
  const list = (partition: number) => {
    const { log } = cluster.state.topics.get(TOPIC)!.partitions[partition]!
    const records: Array<{ offset: number; value: string }> = []
    const open = new Map<unknown, typeof records>()
    for (const { view } of log.batches) {
      const decoded = decodeRecords(view)
      if (view.isControl) {
        if (decoded[0]!.key!.readInt16BE(2) === 1) records.push(...open.get(view.producerId) ?? [])
        open.delete(view.producerId)
      } else {
        const into = view.isTransactional ? open.getOrInsert(view.producerId, []) : records
        into.push(...decoded.map(({ offset, value }) => ({ offset, value: String(value) })))
      }
    }
    const stable = Math.min(...open.values().map(([first]) => first!.offset))
    return records.filter(({ offset }) => offset < stable).sort((a, b) => a.offset - b.offset)
  }
  const offsetOf = (group: string, partition: number) =>
    cluster.state.groups.get(group)?.offsets.get(offsetKey(TOPIC, partition))?.offset
  const commit = (group: string, offsets: ReadonlyArray<number>) =>
    alterGroupOffsets(
      client,
      group,
      "consumer",
      offsets.map((offset, partition) => ({ topic: TOPIC, partition, offset, metadata: "" }))
    )
  const listUnread = (group: string, partition: number) =>
    list(partition).filter(({ offset }) => offset >= (offsetOf(group, partition) ?? 0))
  return {
    embedded: cluster,
    commit,
    offsets: (group: string) => PARTITIONS.map((partition) => offsetOf(group, partition)),
    values: () => PARTITIONS.flatMap(list).map(({ value }) => value),
    unread: (group: string) => PARTITIONS.flatMap((at) => listUnread(group, at)).map(({ value }) => value),
    /** Writes this many records to each partition, and returns their values. */
    produce: (count = 1) =>
      PARTITIONS.flatMap((partition) => {
        const values = Array.from({ length: count }, () => `${name}-${produced++}`)
        cluster.append(TOPIC, partition, values.map((value) => ({ value })))
        return values
      }),
    /** Reads up to this many records of each partition, commits, and returns their values. */
    consume: (group: string, limit = Infinity) =>
      Effect.suspend(() => {
        const read = PARTITIONS.map((partition) => listUnread(group, partition).slice(0, limit))
        const next = read.map((records, at) =>
          records.length > 0 ? records.at(-1)!.offset + 1 : offsetOf(group, at) ?? 0
        )
        return Effect.as(commit(group, next), read.flat().map(({ value }) => value))
      })
  }
})

export const makeRegionWorld = Effect.fnUntraced(
  function*({ files = 1, from = {}, mode = "consumer" }: RegionOptions = {}) {
    const regions = { east: yield* startRegion("east", 1), west: yield* startRegion("west", 2) }
    const folder = yield* Effect.acquireRelease(
      Effect.sync(() => makeWorkFolder("regions")),
      (path) => Effect.sync(() => rmSync(path, { recursive: true }))
    )
    const toFlow = (source: Region): Plain => ({
      name: `from-${source}`,
      source,
      target: otherOf(source),
      topics: [TOPIC],
      "replication.policy": "identity",
      "group.protocol": mode,
      "tasks.max": 1,
      "replication.factor": 1,
      "refresh.topics.interval.seconds": 5,
      "refresh.groups.interval.seconds": 1,
      "sync.group.offsets.interval.seconds": 1,
      ...files === 2 && { "on.target.in.use": "continue" },
      ...from[source]
    })
    /** The file with the flow that leads away from this region. */
    const fileFrom = (source: Region): string => join(folder, files === 1 ? "both.yaml" : `from-${source}.yaml`)
    const clusters = Object.fromEntries(
      Object.entries(regions).map(([name, { embedded }]) => [name, { "bootstrap.servers": embedded.bootstrap }])
    )
    for (const source of ["east", "west"] as const) {
      const flows = (files === 1 ? ["east", "west"] as const : [source]).map(toFlow)
      writeFileSync(fileFrom(source), stringify({ clusters, flows, http: { listen: false } }))
    }
    const log: Array<string> = []
    const logger = Logger.layer([Logger.make(({ message }) => void log.push([message].flat().join(" ")))])
    const startFrom = (source: Region) =>
      Effect.provide(Effect.flatMap(loadConfig(fileFrom(source), {}), (config) => startService(config, {})), logger)
    const until = (condition: () => boolean) =>
      Effect.sync(condition).pipe(
        Effect.repeat({ until: (isMet) => isMet, schedule: Schedule.spaced(200) }),
        Effect.timeoutOrElse({ duration: "120 seconds", orElse: () => assert.fail(`${condition}\n${log.join("\n")}`) })
      )
    const run = (source: Region, line: string, expected = 0) =>
      runProgram([...line.split(" "), fileFrom(source)], expected)
    return {
      ...regions,
      log,
      until,
      run,
      startFrom,
      /** Starts one process for each file. Returns the status of the flows. */
      start: Effect.gen(function*() {
        const services = yield* Effect.forEach(files === 1 ? ["east"] as const : ["east", "west"] as const, startFrom)
        const read = Effect.forEach(services, ({ status }) => status)
        return Effect.map(
          read,
          (all) => all.flatMap(({ flows }) => flows).filter(({ name }) => !name.endsWith(".reverse"))
        )
      }),
      /** Waits until both regions have the same records, and group sync has made a few more passes. */
      settle: Effect.andThen(
        until(() => String(regions.east.values().sort()) === String(regions.west.values().sort())),
        Effect.sleep("8 seconds")
      ),
      /** Returns how many records the command has announced that the group reads again. */
      move: (group: string, to: Region) =>
        Effect.map(run(otherOf(to), `promote --group ${group} --to ${to} --allow group-rereads`), ({ findings }) => {
          const rereads = findings.filter(({ code }) => code === "group-rereads")
          for (const { message, records } of rereads) assert.isNumber(records, message)
          return rereads.reduce((sum, { records }) => sum + records!, 0)
        })
    }
  }
)

export type RegionWorld = Effect.Success<ReturnType<typeof makeRegionWorld>>

/** Both regions produce until the scope closes. */
export const keepProducing = ({ east, west }: RegionWorld) =>
  Effect.forEach(
    [[east, 700], [west, 900]] as const,
    ([region, ms]) => Effect.forkScoped(Effect.forever(Effect.delay(Effect.sync(() => region.produce()), ms)))
  )
