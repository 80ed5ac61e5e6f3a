/** The link events on the drill's embedded clusters, in virtual time. Import it after the drill's module hooks are installed. */
import { Clock, Effect } from "effect"
import { embeddedStage, listBrokers } from "../../test/drill/clusters.ts"
import { applyFirstFile } from "../../test/drill/firstFile.ts"
import type { Setup } from "../../test/drill/setup.ts"
import { readStatements } from "../../test/drill/standby/status.ts"
import { World } from "../../test/drill/world.ts"
import { abortedBetween } from "../../test/kit/embedded/model/partitionLog.ts"
import { Dice } from "../../test/simulation/dice.ts"
import { countBrokers, type LinkedMirror, measureLinkEvent } from "./links.ts"
import type { InterruptionOptions } from "./options.ts"
import { type Results, saveLogs } from "./results.ts"

const TOPIC = "orders"
const PARTITIONS = [0, 1, 2, 3, 4, 5]
/** Each partition gets a record, and is read, once per interval. So a delay is measured up to this much too short or too long. */
const INTERVAL_MS = 500
const GROUP = { name: "billing", kind: "consumer" } as const
const HOSTS = ["p1", "p2"]
const CLUSTERS = { source: "east", target: "west" } as const
const START_MS = 10_000
const START_ROUND_TRIPS = 200
const HEARTBEAT_INTERVAL_MS = 5_000
const DELIVERY_TIMEOUT_MS = 300_000
const FOREVER_MS = 3_600_000

/** A steady producer and a read_committed consumer. */
class EmbeddedProbe {
  readonly #world: World
  /** When each record on its way was sent, by its number, oldest first. */
  readonly #inFlight = new Map<number, number>()
  readonly #positions = PARTITIONS.map(() => ({ next: 0, lastNumber: -1 }))
  sent = 0
  longestMs = 0
  /** Records that arrived twice or out of order. */
  irregular = 0

  constructor(world: World) {
    this.#world = world
  }

  expectDelivery(): () => boolean {
    const end = this.sent
    return () => (this.#inFlight.keys().next().value ?? end) >= end
  }

  readonly run = Effect.gen({ self: this }, function*() {
    const { east, west } = this.#world.clients
    for (const partition of PARTITIONS) {
      this.#inFlight.set(this.sent, yield* Clock.currentTimeMillis)
      yield* east.produce({ topic: TOPIC, partition }, [{ value: `${this.sent++}`, headers: [] }], null)
    }
    yield* Effect.sleep(INTERVAL_MS)
    const [topic] = yield* west.describeTopics([TOPIC])
    if (topic === undefined) return
    const from = this.#positions.map(({ next }, partition) => ({ topicId: topic.topicId, partition, next }))
    const nowMs = yield* Clock.currentTimeMillis
    for (const { messages, next, partition } of yield* west.fetch(from)) {
      const position = Object.assign(this.#positions[partition] ?? { lastNumber: -1 }, { next })
      for (const number of messages.map(({ value }) => Number(value))) {
        if (number <= position.lastNumber) this.irregular++
        position.lastNumber = number
        this.longestMs = Math.max(this.longestMs, nowMs - (this.#inFlight.get(number) ?? nowMs))
        this.#inFlight.delete(number)
      }
    }
  }).pipe(Effect.forever)
}

const toLinkedMirror = Effect.fnUntraced(function*(name: string, world: World, probe: EmbeddedProbe) {
  const run = Effect.runPromiseWith(yield* Effect.context<never>())
  const clock = yield* Clock.Clock
  const nowMs = () => clock.currentTimeMillisUnsafe()
  const sleep = (ms: number) => run(Effect.sleep(ms))
  const readFlows = async () => (await run(readStatements(world))).map(({ flow }) => flow)
  const readOffset = async () => (await run(world.clients.west.committed(GROUP)))[0]?.offset ?? -1
  let offset = 0
  return {
    name,
    nowMs,
    sleep,
    find: async (role) =>
      (await readFlows()).findIndex(({ control }) =>
        control?.some(({ state, task }) => task === "groups" && state !== "elsewhere") === (role === "leader")
      ),
    cut: async (process, end, fault, brokerId) => {
      const side = CLUSTERS[end]
      const addresses = listBrokers(world.clusters, side).filter((_, n) => (brokerId ?? n + 1) === n + 1)
      const kind = fault === "refuse" ? "refusal" : "silence"
      await run(world.startStall({ kind, side, addresses, host: HOSTS[process] }, FOREVER_MS))
    },
    drop: (end) => world.dropConnections(CLUSTERS[end]),
    hold: async (end, ms) => {
      const side = CLUSTERS[end]
      await run(world.startStall({ kind: "pause", side, addresses: listBrokers(world.clusters, side) }, ms))
      await sleep(ms)
    },
    countAborts: async () => {
      const logs = PARTITIONS.flatMap((partition) => world.clusters.embedded?.west.log(TOPIC, partition) ?? [])
      return Math.max(...logs.map((log) => abortedBetween(log, 0, Infinity).length))
    },
    restore: async () => world.endOutages(),
    expectDelivery: () => probe.expectDelivery(),
    takeLongestDelayMs: async () => {
      const deadlineMs = nowMs() + DELIVERY_TIMEOUT_MS
      for (const isDelivered = probe.expectDelivery(); !isDelivered(); await sleep(INTERVAL_MS)) {
        if (nowMs() > deadlineMs) throw new Error(`${name} does not recover`)
      }
      const delayMs = probe.longestMs
      probe.longestMs = 0
      return delayMs
    },
    expectSync: async () => {
      const before = await readOffset()
      await run(world.clients.east.commit(GROUP, undefined, { topic: TOPIC, partition: 0 }, offset += 10))
      return async () => await readOffset() > before
    },
    allReportProblem: async () =>
      (await readFlows()).every(({ summary }) => summary?.causes.some(({ severity }) => severity === "problem")),
    countLogLines: (text) => world.processes.flatMap(({ lines }) => lines).filter((line) => line.includes(text)).length
  } satisfies LinkedMirror
})

export const measureEmbeddedLinkEvents = async (options: InterruptionOptions, results: Results): Promise<void> => {
  for (const event of options.linkEvents) {
    for (const mode of options.modes) {
      const settings = { "group.protocol": mode, ...options.flowSettings }
      const roundTripsMs = options.roundTripMs === 0 ? {} : { [CLUSTERS[event.side]]: options.roundTripMs }
      const setup: Setup = {
        layout: "one-flow",
        settings,
        roundTripsMs,
        processes: HOSTS.length,
        partitions: PARTITIONS.length
      }
      let seed = 0
      await measureLinkEvent(options, results, event, (measure) => {
        const stage = { seed: ++seed, brokers: countBrokers(options, event), hasDefaultTimeouts: true }
        return embeddedStage(
          stage,
          Effect.fnUntraced(function*(clusters) {
            const world = yield* World.open(setup, seed, clusters)
            yield* world.clients.east.createTopic(TOPIC, PARTITIONS.length, {})
            yield* applyFirstFile(world, "recovery")
            for (const host of HOSTS) yield* world.startService(host)
            yield* Effect.sleep(START_MS + START_ROUND_TRIPS * options.roundTripMs)
            const probe = new EmbeddedProbe(world)
            yield* Effect.forkDetach(probe.run)
            const mirror = yield* toLinkedMirror(mode, world, probe)
            yield* Effect.sleep(START_MS + new Dice(seed, event.name).int(0, HEARTBEAT_INTERVAL_MS))
            yield* Effect.promise(async () => {
              await mirror.takeLongestDelayMs()
              await measure(mirror)
              await mirror.takeLongestDelayMs()
            }).pipe(Effect.ensuring(Effect.sync(() =>
              saveLogs(
                options.logs,
                `${event.name}.${mode}.${seed}`,
                world.lines.map(({ text }) => `${text}\n`)
              )
            )))
            if (probe.irregular === 0) return
            const what = `${probe.irregular} of ${probe.sent} records arrived twice or out of order`
            if (options.isExactlyOnce) results.fail(mode, new Error(`${event.name}: ${what}`))
            else results.add(`${event.name}: copy`, mode, what)
          })
        )
      })
    }
  }
}
