/** What a mirror costs the brokers: their CPU time, and the bytes that they append to their logs. */
import { readdirSync, statSync } from "node:fs"
import { basename, join } from "node:path"
import { cpuSeconds } from "./proc.ts"

/** The processes of a cluster on this machine, and the folder that holds their logs. */
export interface LocalCluster {
  readonly pids: ReadonlyArray<number>
  readonly folder: string
}

interface Segment {
  readonly topic: string
  readonly bytes: number
}

export interface BrokerSample {
  readonly cpuSeconds: number
  /** By path. */
  readonly segments: ReadonlyMap<string, Segment>
}

export const sumCpuSeconds = (clusters: ReadonlyArray<LocalCluster>): number =>
  clusters.flatMap(({ pids }) => pids).reduce((sum, pid) => sum + cpuSeconds(pid), 0)

export const sampleBrokers = (cluster: LocalCluster): BrokerSample => {
  const segments = new Map<string, Segment>()
  for (const { name, parentPath } of readdirSync(cluster.folder, { recursive: true, withFileTypes: true })) {
    const topic = /^(.+)-\d+$/.exec(basename(parentPath))?.[1]
    if (topic === undefined || !/^\d+\.log$/.test(name)) continue
    const path = join(parentPath, name)
    segments.set(path, { topic, bytes: statSync(path, { throwIfNoEntry: false })?.size ?? 0 })
  }
  return { cpuSeconds: sumCpuSeconds([cluster]), segments }
}

/** Compares segment by segment, so that a segment that was deleted or compacted meanwhile hides no writes. */
export const sumAppended = (first: BrokerSample, last: BrokerSample, selects: (topic: string) => boolean): number =>
  last.segments.entries()
    .filter(([, { topic }]) => selects(topic))
    .reduce((sum, [path, { bytes }]) => sum + Math.max(0, bytes - (first.segments.get(path)?.bytes ?? 0)), 0)
