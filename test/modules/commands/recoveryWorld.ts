/** Two in-memory clusters, the file that `init --for recovery` writes, and an operator who runs commands as they are printed. */
import { attachCluster } from "../../kit/embedded/virtualNetwork.ts"
import { assert } from "@effect/vitest"
import { Effect, Logger, Schedule } from "effect"
import { rmSync, writeFileSync } from "node:fs"
import { join } from "node:path"
import { parse, stringify } from "yaml"
import { alterGroupOffsets } from "../../../src/kafka/admin/groups.ts"
import { parseCommandLine } from "../../../src/cli/commandLine.ts"
import { loadPipeline } from "../../../src/cli/commands.ts"
import { program } from "../../../src/cli/program.ts"
import { loadConfig } from "../../../src/config/load.ts"
import type { JudgedFinding } from "../../../src/flow/findings/policy.ts"
import { startService } from "../../../src/service/service.ts"
import { composeFirstFile } from "../../../src/commands/init/init.ts"
import { decodeRecords } from "../../../src/kafka/wire/batch/records.ts"
import type { Plain } from "../../kit/configFile.ts"
import { type EmbeddedOptions, makeEmbedded } from "../../kit/embedded/embedded.ts"
import { offsetKey } from "../../kit/embedded/model/groupOffsets.ts"
import { deleteTopic, growTopic } from "../../kit/embedded/model/topics.ts"
import { makeWorkFolder } from "../../kit/paths.ts"
import { addLines } from "../../kit/reports.ts"

const pipeline = await Effect.runPromise(loadPipeline)

/** Each record's value is one letter, and only partition 0 is used. */
export const startCluster = Effect.fnUntraced(
  function*(name: string, seed: number, brokers: number, options: EmbeddedOptions = {}) {
    const cluster = yield* makeEmbedded({ clusterId: `recovery-${name}`, seed, brokers, kip848: true, ...options })
    const { groups, topics } = cluster.state
    const recordsOf = (topic: string) =>
      (topics.get(topic)?.partitions[0]?.log.batches ?? []).filter(({ view }) => !view.isControl)
        .flatMap(({ view }) => decodeRecords(view))
    const offsetOf = (topic: string, letter: string) =>
      recordsOf(topic).find(({ value }) => String(value) === letter)!.offset
    const read = (topic: string, from = 0): string =>
      recordsOf(topic).filter(({ offset }) => offset >= from).map(({ value }) => String(value)).join("")
    const bootstrap = attachCluster(name, cluster)
    const client = yield* cluster.cluster("app")
    return {
      ...cluster,
      bootstrap,
      read,
      offsetOf,
      has: (topic: string) => topics.has(topic),
      write: (topic: string, letters: string) => {
        if (!topics.has(topic)) cluster.createTopic(topic)
        for (const value of letters) cluster.append(topic, 0, [{ key: value, value }])
      },
      grow: (topic: string, partitions: number) => growTopic(cluster.state, topics.get(topic)!, partitions),
      remove: (topic: string) => deleteTopic(cluster.state, topics.get(topic)!),
      expireBefore: (topic: string, letter: string) => cluster.deleteRecords(topic, 0, offsetOf(topic, letter)),
      consumeThrough: (group: string, topic: string, letter: string) =>
        alterGroupOffsets(client, group, "consumer", [{
          topic,
          partition: 0,
          offset: offsetOf(topic, letter) + 1,
          metadata: ""
        }]),
      unread: (group: string, topic: string) => read(topic, groups.get(group)?.offsets.get(offsetKey(topic, 0))?.offset)
    }
  }
)

export const runProgram = Effect.fnUntraced(function*(words: ReadonlyArray<string>, expected: number) {
  const printed = { out: "", err: "" }
  const code = yield* program(parseCommandLine([...words, "--json"]), {
    env: {},
    out: (text) => void (printed.out += text),
    err: (text) => void (printed.err += text),
    terminals: { out: false, err: false },
    screen: null,
    pipeline: Effect.succeed(pipeline),
    setShutdownTimeout: () => {}
  })
  const json = JSON.parse(printed.out || "{}")
  const flows = json.flows?.map(addLines) ?? []
  const findings: ReadonlyArray<JudgedFinding> = flows.flatMap((flow) => flow.findingDetails ?? [])
  const summary = [words.join(" "), ...findings.map((one) => `${one.outcome} ${one.code}: ${one.message}`), printed.err]
    .join("\n")
  assert.strictEqual(code, expected, summary)
  const find = (wanted: string, name: string): JudgedFinding =>
    findings.find((one) => one.code === wanted && one.subject.name === name) ??
      assert.fail(`no ${wanted} of ${name}: ${summary}`)
  return { json, flows, findings, find, progress: printed.err }
})

export const listCodes = ({ findings }) => findings.map(({ code }) => code)

/** East has these topics, each with a, b and c. Group "app" has read all of "orders". Nothing runs yet. */
export const makeRecoveryWorld = Effect.fnUntraced(
  function*(topics: ReadonlyArray<string> = [], settings: Plain = {}, brokers = 1, transactionVersion: 1 | 2 = 2) {
    const [east, west] = [
      yield* startCluster("east", 1, brokers),
      yield* startCluster("west", 2, brokers, { transactionVersion })
    ]
    for (const topic of ["orders", ...topics]) east.write(topic, "abc")
    yield* east.consumeThrough("app", "orders", "c")
    const folder = yield* Effect.acquireRelease(
      Effect.sync(() => makeWorkFolder("recovery")),
      (path) => Effect.sync(() => rmSync(path, { recursive: true }))
    )
    const file = join(folder, "onceover.yaml")
    const init =
      `init --source ${east.bootstrap} --target ${west.bootstrap} --for recovery --source-alias east --target-alias west`
    const { request } = parseCommandLine([...init.split(" "), "--out", file])
    const written = parse((yield* composeFirstFile(request, {})).yaml)
    const intervals = ["refresh.topics", "refresh.groups", "sync.group.offsets"].map((
      task
    ) => [`${task}.interval.seconds`, 2])
    const editFile = (changes: Plain) => {
      Object.assign(written.flows[0], changes)
      writeFileSync(file, stringify({ ...written, http: { listen: false } }))
      return loadConfig(file, {})
    }
    let config = yield* editFile({ ...Object.fromEntries(intervals), "tasks.max": 1, ...settings })
    const pointAt = (alias: string) => ({ bootstrap }: { readonly bootstrap: string }) =>
      Effect.suspend(() => {
        written.clusters[alias]["bootstrap.servers"] = bootstrap
        return Effect.map(editFile({}), (edited) => void (config = edited))
      })
    const log: Array<string> = []
    const logger = Logger.layer([Logger.make(({ message }) => void log.push([message].flat().join(" ")))])
    const start = (untilCaughtUp: boolean, waitsForClusters = false) =>
      Effect.provide(Effect.suspend(() => startService(config, { untilCaughtUp, waitsForClusters })), logger)
    return {
      east,
      west,
      log,
      config: () => config,
      /** The topic's retention then explains whatever the test deletes. The embedded clusters do not enforce it. */
      shortenRetention: (topic: string) => {
        for (const cluster of [east, west]) cluster.configure("topic", topic, { "retention.ms": "1" })
      },
      /** The same on west alone, so east's groups can still rely on the records. */
      shortenCopyRetention: (topic: string) => {
        west.configure("topic", topic, { "retention.ms": "1" })
        return Effect.map(
          editFile({ "topic.settings.pinned": { [topic]: ["retention.ms"] } }),
          (edited) => void (config = edited)
        )
      },
      /** Changes the flow's settings for the next command or service. */
      configure: (changes: Plain) => Effect.map(editFile(changes), (edited) => void (config = edited)),
      /** Gives the alias "east" the address of this cluster. */
      pointSourceAt: pointAt("east"),
      pointTargetAt: pointAt("west"),
      /** Adds the flow "archive", which mirrors "orders" from west to this cluster. */
      addOnwardFlow: ({ bootstrap }: { readonly bootstrap: string }) =>
        Effect.suspend(() => {
          written.clusters.north = { "bootstrap.servers": bootstrap }
          written.flows.push({ name: "archive", source: "west", target: "north", topics: ["orders"] })
          return Effect.map(editFile({}), (edited) => void (config = edited))
        }),
      /** Adds a flow from west to east, with the settings of the first. */
      addOppositeFlow: Effect.gen(function*() {
        written.flows.push({ ...written.flows[0], name: "back", "group.id": "back", source: "west", target: "east" })
        config = yield* editFile({})
      }),
      start: start(false),
      startWaiting: start(false, true),
      catchUp: Effect.scoped(Effect.flatMap(start(true), ({ ended }) => Effect.provide(ended, logger))),
      /** Runs a command on the file, and asserts its exit code. */
      run: (line: string, expected = 0) => runProgram([...line.split(" "), file], expected),
      /** Runs the first command that the finding advises. */
      follow: ({ remedies }: Pick<JudgedFinding, "remedies">, expected = 0) =>
        runProgram(remedies.find(({ command }) => command !== undefined)!.command!.slice(1), expected),
      until: (condition: () => boolean) =>
        Effect.sync(condition).pipe(
          Effect.repeat({ until: (isMet) => isMet, schedule: Schedule.spaced(200) }),
          Effect.timeoutOrElse({
            duration: "90 seconds",
            orElse: () => assert.fail(`${condition}\n${log.join("\n")}`)
          }),
          // `read` also sees records whose transaction is about to commit.
          Effect.andThen(Effect.sleep("1 second"))
        )
    }
  }
)

export type World = Effect.Success<ReturnType<typeof makeRecoveryWorld>>

/** Starts the service. Returns a function that waits for a verdict, and returns the flow's status. */
export const watchVerdict = Effect.fnUntraced(function*({ start }: World, flowIndex = 0) {
  const { status } = yield* start
  return Effect.fnUntraced(function*(isReady: boolean, isMet = (_flow): boolean => true) {
    for (let seconds = 0;; seconds++) {
      const flow = (yield* status).flows[flowIndex]
      if (flow?.failover?.ready === isReady && isMet(flow)) return { ...flow, findings: flow.failover.findings }
      assert.isBelow(seconds, 120, JSON.stringify(flow?.failover))
      yield* Effect.sleep("1 second")
    }
  })
})
