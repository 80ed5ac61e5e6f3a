/** A running reader of readers/, and how what it has read differs between two clusters. */
import { spawn } from "node:child_process"
import { once } from "node:events"
import { createInterface } from "node:readline"
import type { Bootstrap } from "../kit/loader.ts"
import { until, within } from "../kit/until.ts"
import type { ClientLibrary } from "./clients.ts"

export interface Application {
  readonly client: ClientLibrary
  readonly isolation: "default" | "read_committed"
  readonly group: string
  readonly topics: ReadonlyArray<string>
}

/** By topic, in the order of delivery. A record is its key and its value, each in hexadecimal or "null". */
export type Records = ReadonlyMap<string, ReadonlyArray<string>>

export interface Reader {
  /** Waits until it has read a record with this key in each topic. */
  readonly untilKey: (key: string) => Promise<void>
  /** Lets it commit and leave its group. */
  readonly stop: () => Promise<Records>
  readonly kill: () => void
}

const TIMEOUT_MS = 120_000

export const startReader = ({ client, group, isolation, topics }: Application, { bootstrap }: Bootstrap): Reader => {
  const [command, ...args] = client.command
  const child = spawn(command, [...args, bootstrap, group, isolation, ...topics], {
    env: { ...process.env, ...client.env }
  })
  const closed = once(child, "close")
  const records = new Map(topics.map((topic) => [topic, [] as Array<string>]))
  const log: Array<string> = []
  createInterface(child.stderr).on("line", (line) => log.push(line))
  createInterface(child.stdout).on("line", (line) => {
    const [kind, topic = "", ...record] = line.split(",")
    if (kind === "record") records.get(topic)!.push(record.join())
    else log.push(line)
  })
  const countRecords = (): number => records.values().reduce((sum, { length }) => sum + length, 0)
  const describe = (): string =>
    `${group} has read ${[...records].map(([topic, { length }]) => `${length} of ${topic}`)}\n${
      log.slice(-20).join("\n")
    }`
  return {
    untilKey: async (key) => {
      const prefix = `${Buffer.from(key).toString("hex")},`
      const hasRead = () => records.values().every((read) => read.some((record) => record.startsWith(prefix)))
      const isDone = () => hasRead() || child.exitCode !== null
      // kafka-go commits after each record, which takes minutes on a busy machine. So only a stall fails.
      while (!isDone()) {
        const before = countRecords()
        await until(() => isDone() || countRecords() > before, {
          timeoutMs: TIMEOUT_MS,
          what: () => `${key}: ${describe()}`
        })
      }
      if (!hasRead()) throw new Error(`the reader has ended: ${describe()}`)
    },
    stop: async () => {
      child.stdin.end()
      const [code] = await within(closed, { timeoutMs: TIMEOUT_MS, what: `the end of ${group}` })
      if (code !== 0) throw new Error(`the reader has ended with ${code}: ${describe()}`)
      return records
    },
    kill: () => void child.kill("SIGKILL")
  }
}

/** The key has the version and the marker's type. The value has the version and the coordinator's epoch. */
const MARKER = /^0000000[01],0000[0-9a-f]{8}$/

/** In the words of the manual's table. `aborted`: the records of which the target also has an aborted copy. */
export const describeDifference = (
  onSource: ReadonlyArray<string>,
  onTarget: ReadonlyArray<string>,
  aborted: ReadonlyArray<string>
): string => {
  const records = onTarget.filter((record) => !MARKER.test(record))
  const seen = new Set<string>()
  const again = records.filter((record) => seen.has(record) || !seen.add(record))
  const differences = records.length < onTarget.length ? ["markers"] : []
  if ([...seen].join() !== onSource.join()) differences.push("other records")
  else if (again.length > 0 && again.join() === aborted.join()) differences.push("aborted records")
  else if (again.length > 0) differences.push(`${again.length} repeats from record ${onSource.indexOf(again[0]!)} on`)
  return differences.join(" and ") || "correct"
}
