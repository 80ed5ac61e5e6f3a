/** Invariant 14, for links and freezes: once a process reaches both clusters, no record waits for long, and once all do, all return to work. */
import { Clock, Effect } from "effect"
import { endTransactions, produce } from "../applications.ts"
import type { Process } from "../process.ts"
import type { World } from "../world.ts"
import { isSound } from "./healing.ts"
import { describeVerdict, readStatements, type Statement } from "./status.ts"

const MAX_DELAY_MS = 20_000
const POLL_MS = 1000
const POLLS_PER_WRITE = 2
/** An election, a take-over and a lane's start each open connections one after another. */
const ROUND_TRIPS = 60

const MIN_PROBATION_MS = 10_000

const countLines = ({ lines }: Process, text: string): number => lines.filter((line) => line.includes(text)).length

/** As the manual says, the leader waits longer for a process each time that it has wrongly taken it for dead. */
const findGraceMs = (process: Process): number => {
  const takeOvers = countLines(process, "another process has taken over")
  return takeOvers < 2 ? 0 : Math.min(3000 * 2 ** takeOvers, 48_000)
}

const findLimitMs = ({ liveServices, setup }: World): number =>
  MAX_DELAY_MS + ROUND_TRIPS * Math.max(0, ...Object.values(setup.roundTripsMs ?? {})) +
  Math.max(0, ...liveServices.map(findGraceMs))

/** Without the ledger, partitions wait for Kafka's timeouts. */
const canMirror = ({ network }: World, { flow, process }: Statement): boolean =>
  flow.guarantee.binding === "ledger" && network.stalls.every(({ host }) => host !== undefined && host !== process.name)

const judgeReturn = (world: World, statement: Statement): void => {
  const { flow, process } = statement
  const probationMs = MIN_PROBATION_MS * 2 ** countLines(process, "returns to work")
  if (world.unreachable.size > 0 || world.steadyMs <= findLimitMs(world) + probationMs) return
  if (!JSON.stringify(flow.summary ?? {}).includes(`this process (instance ${process.name}) has stepped aside`)) return
  world.fail({ invariant: 14, rule: "a process does not return to work", detail: describeVerdict(statement) })
}

/** Writes to every partition for this long. A record's wait counts from the last time that a fault began or ended. */
export const judgeDelays = Effect.fnUntraced(function*(world: World, ms: number) {
  yield* endTransactions(world, true)
  const startMs = yield* Clock.currentTimeMillis
  /** When each record was first seen missing, by its value. */
  const sinceMs = new Map<string, number>()
  let longestMs = 0
  for (let poll = 0, nowMs = startMs; nowMs < startMs + ms; poll++) {
    const sound = world.oracles.filter((oracle) => isSound(oracle))
    for (const oracle of poll % POLLS_PER_WRITE === 0 ? sound : []) {
      for (const log of oracle.sources) yield* produce(world, oracle, log, { count: 1 })
    }
    yield* Effect.sleep(Math.min(POLL_MS, startMs + ms - nowMs))
    yield* world.observe
    nowMs = yield* Clock.currentTimeMillis
    const able = (yield* readStatements(world)).filter((statement) => canMirror(world, statement))
    for (const statement of able) judgeReturn(world, statement)
    for (const oracle of sound) {
      for (const { value } of oracle.missing) if (!sinceMs.has(value)) sinceMs.set(value, nowMs)
      if (world.down.size + world.denied.size > 0 || !able.some(({ oracles }) => oracles.includes(oracle))) continue
      const waitedMs = Math.max(0, ...oracle.missing.map(({ value }) => nowMs - sinceMs.get(value)!))
      const countedMs = Math.min(waitedMs, world.steadyMs)
      longestMs = Math.max(longestMs, countedMs)
      if (countedMs <= findLimitMs(world)) continue
      oracle.fail(14, "records wait although a process reaches both clusters", oracle.describeMissing())
    }
  }
  if (longestMs > 0) world.note(`-- records have waited for up to ${(longestMs / 1000).toFixed(1)} s`)
})
