/** The commands of the README and the guides, run by a shell as they are written, between two in-memory clusters. */
import { assert, describe, it } from "@effect/vitest"
import { Effect } from "effect"
import { spawn } from "node:child_process"
import { appendFileSync, mkdirSync, readFileSync, rmSync, symlinkSync, writeFileSync } from "node:fs"
import { join } from "node:path"
import { alterGroupOffsets } from "../../src/admin/groups.ts"
import { decodeRecords } from "../../src/wire/batch/records.ts"
import { type Embedded, makeEmbedded } from "../kit/embedded/embedded.ts"
import { offsetKey } from "../kit/embedded/model/groupOffsets.ts"
import { serve } from "../kit/embedded/server.ts"
import { makeWorkFolder, projectRoot } from "../kit/paths.ts"
import { until } from "../kit/until.ts"

const listCommands = (page: string): ReadonlyArray<string> =>
  [...readFileSync(join(projectRoot, page), "utf8").matchAll(/^```sh\n([^]*?)^```/gm)]
    .flatMap(([, block = ""]) => block.split("\n")).filter((line) => line.startsWith("bin/onceover"))

const recordsOf = (cluster: Embedded) =>
  (cluster.state.topics.get("orders")?.partitions[0]?.log.batches ?? []).filter(({ view }) => !view.isControl)
    .flatMap(({ view }) => decodeRecords(view))
const valuesFrom = (cluster: Embedded, from = 0): string =>
  recordsOf(cluster).filter(({ offset }) => offset >= from).map(({ value }) => String(value)).join("")
const unread = (cluster: Embedded): string =>
  valuesFrom(cluster, cluster.state.groups.get("app")?.offsets.get(offsetKey("orders", 0))?.offset)

/** Produces a record for each letter. The group "app" then reads all but the last. */
const work = Effect.fnUntraced(function*(cluster: Embedded, letters: string) {
  const first = cluster.append("orders", 0, [...letters].map((value) => ({ value })))
  const position = { topic: "orders", partition: 0, offset: first + letters.length - 1, metadata: "" }
  yield* alterGroupOffsets(yield* cluster.cluster("app"), "app", "consumer", [position])
})

const startCluster = Effect.fnUntraced(function*(name: string, seed: number) {
  const cluster = yield* makeEmbedded({ clusterId: `guide-${name}`, seed })
  return { ...cluster, ...yield* serve(cluster) }
})

/** A reader of `page`, who has run its first three commands: `init`, `check` and `run`. */
const startReading = Effect.fnUntraced(
  function*(page: string, east: Embedded & { bootstrap: string }, west: typeof east) {
    const folder = yield* Effect.acquireRelease(
      Effect.sync(() => makeWorkFolder("guide")),
      (path) => Effect.sync(() => rmSync(path, { recursive: true }))
    )
    mkdirSync(join(folder, "bin"))
    symlinkSync(join(projectRoot, "bin/onceover"), join(folder, "bin/onceover"))
    let log = ""
    const start = (line: string, input = "") =>
      Effect.acquireRelease(
        Effect.sync(() => {
          const command = line.replace("east-1:9092", east.bootstrap).replace("west-1:9092", west.bootstrap)
          const child = spawn("sh", ["-c", `exec ${command.replace(/ &( |$)/, " ")}`], { cwd: folder })
          const shell = {
            child,
            out: "",
            exited: new Promise<number | null>((resolve) => child.once("close", resolve))
          }
          log += `$ ${line}\n`
          child.stdout.on("data", (text) => [shell.out += text, log += text])
          child.stderr.on("data", (text) => log += text)
          child.stdin.end(input)
          return shell
        }),
        ({ child, exited }) => Effect.promise(() => (child.kill("SIGKILL"), exited))
      )
    const run = Effect.fnUntraced(function*(line: string, input?: string) {
      const shell = yield* start(line, input)
      const code = yield* Effect.promise(() => shell.exited)
      return { code, out: shell.out }
    })
    const commands = [...listCommands(page)]
    /** Runs the page's next command, which must be `name` and succeed. */
    const next = Effect.fnUntraced(function*(name: string) {
      const line = commands.shift() ?? ""
      assert.include(line, `bin/onceover ${name} `)
      const { code, out } = yield* run(line)
      assert.strictEqual(code, 0, log)
      return out
    })
    const waitFor = (condition: () => boolean) =>
      Effect.promise(() => until(condition, { timeoutMs: 100_000, what: () => log }))
    yield* next("init")
    appendFileSync(join(folder, "onceover.yaml"), "http: { listen: false }\n")
    yield* next("check")
    const service = yield* start(commands.shift() ?? "")
    yield* waitFor(() => valuesFrom(west) === valuesFrom(east))
    return { commands, folder, next, run, service, waitFor }
  }
)

const makeClusters = Effect.gen(function*() {
  const [east, west] = [yield* startCluster("east", 1), yield* startCluster("west", 2)]
  east.createTopic("orders")
  yield* work(east, "abc")
  return { east, west }
})

describe.concurrent("the commands as written", () => {
  it.live("of the README move a group to the new cluster", () =>
    Effect.gen(function*() {
      const { east, west } = yield* makeClusters
      const { commands, next } = yield* startReading("README.md", east, west)
      yield* work(east, "de")
      assert.include(yield* next("promote"), "read_committed")
      assert.deepStrictEqual([valuesFrom(west), unread(west), commands], ["abcde", "e", []])
    }))

  it.live("of the guide to moving take a group and a checkpoint to west, and the group back", () =>
    Effect.gen(function*() {
      const { east, west } = yield* makeClusters
      const { commands, next, run } = yield* startReading("docs/guides/move.md", east, west)
      yield* next("verify")
      assert.include(yield* next("offsets list"), "app")
      yield* work(east, "de")
      yield* next("promote")
      assert.strictEqual(unread(west), "e")
      yield* work(west, "fg")

      const translate = "bin/onceover offsets translate onceover.yaml --from-file -"
      const [spark, ...rejected] = yield* Effect.forEach(
        ["{\"orders\":{\"0\":5}}", "orders,0,-2\n", "orders,0,4\nother,0,1\n", "orders,0,6\n", "orders,0,x\n"],
        (input) => run(translate, input),
        { concurrency: 2 }
      )
      assert.strictEqual(valuesFrom(west, JSON.parse(spark!.out).orders[0]), "fg")
      assert.deepStrictEqual(rejected.map(({ code, out }) => `${code} ${out}`), ["0 orders,0,-2\n", "1 ", "1 ", "2 "])

      yield* next("reverse")
      yield* next("promote")
      assert.deepStrictEqual([valuesFrom(east), unread(east), commands], ["abcdefg", "g", []])
    }))

  it.live("of the guide to recovery skip nothing, bring stranded records home, and refill an empty cluster", () =>
    Effect.gen(function*() {
      const { east, west } = yield* makeClusters
      const { commands, folder, next, run, service, waitFor } = yield* startReading(
        "docs/guides/recovery.md",
        east,
        west
      )
      yield* waitFor(() => unread(west) === "c")
      east.stopBroker(1)
      writeFileSync(join(folder, "east.csv"), "topic,partition,offset\norders,0,3\n")
      yield* next("promote")
      yield* work(west, "de")
      yield* next("offsets translate")
      const [, offset] = /^topic,partition,offset\norders,0,(\d+)\n$/.exec(
        readFileSync(join(folder, "west.csv"), "utf8")
      )!
      assert.strictEqual(valuesFrom(west, Number(offset)), "de")

      east.startBroker(1)
      east.append("orders", 0, [{ value: "S" }])
      // The group has no members, so the guide's table of failures applies.
      assert.include((yield* run(commands[0]!)).out, "--allow stranded-reread")
      commands[0] += " --allow stranded-reread"
      yield* next("reverse")
      yield* work(west, "xy")
      yield* next("promote")
      assert.deepStrictEqual([valuesFrom(east), unread(east)], ["abcSdexy", "y"])
      yield* next("reverse")
      yield* work(east, "f")
      yield* waitFor(() => valuesFrom(west) === "abcdeSxyf")
      assert.deepStrictEqual(commands, [])

      // SIGKILL could abort the transaction of "f", which `valuesFrom` sees before it commits.
      service.child.kill("SIGTERM")
      assert.strictEqual(yield* Effect.promise(() => service.exited), 0)
      yield* startReading("docs/guides/move.md", west, yield* startCluster("new", 3))
    }))
})
