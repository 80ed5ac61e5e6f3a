/** A flow that masks the keys of a compacted topic, and an operator who runs the commands that it prints. */
import { assert } from "@effect/vitest"
import { Effect, Logger } from "effect"
import { createHmac } from "node:crypto"
import { rmSync, writeFileSync } from "node:fs"
import { join } from "node:path"
import { crc32 } from "node:zlib"
import { loadConfig } from "../../../../src/config/load.ts"
import { runService } from "../../../../src/service/service.ts"
import { controlTopicName } from "../../../../src/flow/control/controlLog.ts"
import { readCommitted } from "../../../drill/healthy/records.ts"
import type { Plain } from "../../../kit/configFile.ts"
import { makeWorkFolder } from "../../../kit/paths.ts"
import { runWords } from "../../commands/operator.ts"
import { makeFlowWorld } from "../../service/flowWorld.ts"
import { removeTopic } from "../../service/removeTopic.ts"

export const COPY = "east.users"
export const SECRET = "the first secret of the tests"
export const OTHER_SECRET = "the second secret of the tests"
export const TOMBSTONE_MS = 60_000
const PARTITIONS = 4

export const hash = (text: string, secret = SECRET): string => createHmac("sha256", secret).update(text).digest("hex")

/** The settings of a flow whose last transform is a Mask with these parameters. */
export const maskWith = (parameters: Plain): Plain => ({
  transforms: ["mask"],
  "transforms.mask.type": "Mask",
  ...Object.fromEntries(Object.entries(parameters).map(([name, value]) => [`transforms.mask.${name}`, value]))
})

export const hashKeys = (parameters: Plain = {}): Plain =>
  maskWith({ keep: "tenant", key: "hash", "hash.secret": SECRET, ...parameters })

export const nameUsers = (from: number, to: number): ReadonlyArray<string> =>
  Array.from({ length: to - from }, (_, n) => `user-${from + n}`)

/** The first command of a text that starts with these words, and those that `&&` joins to it. */
export const findPrinted = (text: string, start: string): ReadonlyArray<ReadonlyArray<string>> => {
  const [line] = new RegExp(`${start} .*`).exec(text) ?? assert.fail(`no ${start} in: ${text}`)
  return line.split(" && ").map((command) => command.split(" ").map((word) => word.replace(/^'(.*)'$/, "$1")))
}

/** `run --until-caught-up`. The command itself would write its log to this process's output. */
const runJob = Effect.fnUntraced(function*([, , file, ...options]: ReadonlyArray<string>) {
  assert.deepStrictEqual(options, ["--until-caught-up"])
  const lines: Array<string> = []
  const logger = Logger.layer([Logger.make(({ message }) => void lines.push([message].flat().join(" ")))])
  const job = Effect.scoped(runService(yield* loadConfig(file!, {}), { untilCaughtUp: true }))
  const ended = yield* Effect.match(Effect.provide(job, logger), {
    onSuccess: () => ({ code: 0, err: "" }),
    onFailure: ({ message }) => ({ code: 1, err: message })
  })
  return { ...ended, out: lines.join("\n") }
})

export const makeMaskedWorld = Effect.fnUntraced(function*(settings: Plain = {}) {
  const base = { topics: ["users"], "group.protocol": "consumer", partitioning: "key", ...settings }
  const world = yield* makeFlowWorld(base)
  const createTopic = (name: string) =>
    world.east.createTopic(name, {
      partitions: PARTITIONS,
      settings: { "cleanup.policy": "compact", "delete.retention.ms": String(TOMBSTONE_MS) }
    })
  createTopic("users")
  const folder = yield* Effect.acquireRelease(
    Effect.sync(() => makeWorkFolder("masked")),
    (path) => Effect.sync(() => rmSync(path, { recursive: true }))
  )
  const file = join(folder, "onceover.yaml")
  const { clusters: resolved } = yield* world.config({})
  const clusters = Object.fromEntries([...resolved].map(([alias, cluster]) => [alias, cluster.settings]))
  const flow = { name: "flow", source: "east", target: "west", "group.id": "flow", "tasks.max": 1, ...base }

  /** The offsets of each key's records. */
  const written = new Map<string, Array<number>>()
  const put = (key: string, value: unknown, topic = "users"): void => {
    const record = { key, value: value === null ? null : JSON.stringify(value) }
    written.getOrInsert(`${topic} ${key}`, []).push(world.east.append(topic, crc32(key) % PARTITIONS, [record]))
  }
  const readRecords = (topic = COPY) =>
    world.west.state.topics.get(topic)?.partitions.flatMap(({ log }, partition) =>
      readCommitted(log).map((record) => ({ ...record, partition }))
    ) ?? []

  /** Runs a command line such as "verify --json" on a file with these further settings. */
  const command = Effect.fnUntraced(function*(line: string, more: Plain, expected = 0) {
    writeFileSync(file, JSON.stringify({ clusters, http: { listen: false }, flows: [{ ...flow, ...more }] }))
    return yield* run(["onceover", ...line.split(" ").toSpliced(1, 0, file)], expected)
  })
  const run = Effect.fnUntraced(function*(words: ReadonlyArray<string>, expected = 0) {
    const { code, err, out } = yield* words[1] === "run" ? runJob(words) : runWords(words)
    const printed = `${out}\n${err}`
    assert.strictEqual(code, expected, `${words.join(" ")}\n${printed}`)
    return printed
  })

  return {
    ...world,
    command,
    createTopic,
    folder,
    put,
    readRecords,
    putUsers: (keys: ReadonlyArray<string>, tenant = "acme", topic = "users") => {
      for (const key of keys) put(key, { tenant, email: `${key}@example.com` }, topic)
    },
    /** Deletes the keys, and removes their records as the log cleaner does once the tombstones have expired. */
    eraseUnseen: Effect.fnUntraced(function*(keys: ReadonlyArray<string>, topic = "users") {
      for (const key of keys) put(key, null, topic)
      // The cleaner keeps the last batch of a log.
      for (const key of ["last-0", "last-1", "last-4", "last-5"]) put(key, { tenant: "other" }, topic)
      yield* Effect.sleep(2 * TOMBSTONE_MS)
      for (const key of keys) {
        for (const offset of written.get(`${topic} ${key}`)!) {
          world.east.punchHole(topic, crc32(key) % PARTITIONS, offset, offset)
        }
      }
    }),
    /** The keys that have a value in some partition, sorted. */
    listLiveKeys: (topic = COPY): ReadonlyArray<string> => {
      const last = new Map(readRecords(topic).map((record) => [`${record.partition} ${record.key}`, record]))
      return [...last.values()].filter(({ value }) => value !== null).map(({ key }) => String(key)).toSorted()
    },
    /** Makes the control topic look as if a release without records of this kind had written it. */
    forget: (kind: string) => {
      const topic = controlTopicName("flow")
      const keys = readRecords(topic).map(({ key }) => String(key)).filter((key) => key.startsWith(`["${kind}"`))
      assert.isNotEmpty(keys)
      world.west.append(topic, 0, keys.map((key) => ({ key, value: null })))
    },
    /** Runs printed commands, each of which must succeed. */
    follow: Effect.fnUntraced(function*(commands: ReadonlyArray<ReadonlyArray<string>>) {
      for (const words of commands) {
        if (words[0] === "onceover") yield* run(words)
        else {
          assert.includeMembers([...words], ["kafka-topics.sh", "--delete"])
          const pattern = new RegExp(`^(?:${words[words.indexOf("--topic") + 1]})$`)
          const names = [...world.west.state.topics.keys()].filter((name) => pattern.test(name))
          yield* Effect.forEach(names, (name) => removeTopic(world.west, name))
        }
      }
    })
  }
})
