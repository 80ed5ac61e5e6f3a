/**
 * An application fails over and back with prefixed names, for which there is no `reverse`. It reads both sites' records wherever it
 * runs. It must skip none, and the flow from its present site must sync its group.
 */
import { Effect } from "effect"
import { produce } from "./applications.ts"
import { readOffset } from "./bothSites.ts"
import type { Group } from "./client.ts"
import { runCommand } from "./operator.ts"
import type { Oracle } from "./oracle/oracle.ts"
import { listValues } from "./oracle/violation.ts"
import { HEALING_MS, isSound, POLL_MS } from "./standby/healing.ts"
import type { StepOf } from "./steps.ts"
import type { Log } from "./view.ts"
import type { World } from "./world.ts"

/** Longer than two passes of group sync. */
const SYNC_MS = 25_000

/** Each round trip has a new application. */
interface Traveller {
  readonly group: Group
  readonly read: Set<string>
}

/** The application reads the log to its end, and stops. */
const readLog = Effect.fnUntraced(function*(world: World, { group, read }: Traveller, log: Log) {
  yield* world.observe
  const from = (yield* readOffset(world, group, log)) ?? 0
  const skipped = log.slice(0, from).filter(({ value }) => !read.has(value))
  if (skipped.length > 0) {
    const detail = `${group.name} in ${log}: ${listValues(skipped)}`
    world.fail({ invariant: 1, rule: "an application skips records in a round trip", detail })
  }
  for (const { value } of log.slice(from)) read.add(value)
  yield* world.clients[log.side].commit(group, undefined, log, log.next, 0)
  world.note(`${group.name} reads ${log}, and commits ${log.next}`)
})

const mirrorMore = Effect.fnUntraced(function*(world: World, oracle: Oracle) {
  yield* produce(world, oracle, oracle.sources[0]!, { count: 3 })
  yield* world.until(() => oracle.missing.length === 0, HEALING_MS)
})

/** The application reads new records on the flow's source, after which it must have nothing to read in their copy. */
const judgeSync = Effect.fnUntraced(function*(world: World, traveller: Traveller, oracle: Oracle) {
  yield* mirrorMore(world, oracle)
  yield* readLog(world, traveller, oracle.sources[0]!)
  const copy = oracle.targets[0]!
  for (let ms = 0; copy.slice(yield* readOffset(world, traveller.group, copy)).length > 0; ms += POLL_MS) {
    if (ms > HEALING_MS) {
      const detail = `${traveller.group.name} in ${copy}`
      return world.fail({ invariant: 11, rule: "an application that has moved is not synced", detail })
    }
    yield* world.until(() => false, POLL_MS, POLL_MS)
  }
})

/** The drill's other groups read the originals at both sites, so the operator allows their findings. */
const promote = Effect.fnUntraced(function*(world: World, { route }: Oracle, isForced: boolean) {
  const flags = isForced ? ["--force"] : ["--allow", "own-offsets-on-target"]
  const { command } = yield* runCommand(world, ["promote", "--flow", route.flow, ...flags])
  return command.code === 0
})

/** With `translatesBack`, it follows "Failback without reverse" in docs/reference/loops.md. Otherwise it only promotes the other flow. */
export const roundTrip = Effect.fnUntraced(function*(world: World, step: StepOf<"roundTrip">) {
  const [forth, back] = [world.oracles[0]!, world.oracles[1]!]
  if (world.setup.layout !== "two-way" || !isSound(forth) || !isSound(back) || world.unreachable.size > 0) return
  const group: Group = { name: `traveller-${world.next()}`, kind: "consumer" }
  const traveller: Traveller = { group, read: new Set() }
  const resume = ({ route }: Oracle) => runCommand(world, ["resume", "--flow", route.flow])
  yield* mirrorMore(world, back)
  yield* readLog(world, traveller, back.targets[0]!)
  yield* judgeSync(world, traveller, forth)
  yield* world.until(() => false, SYNC_MS, POLL_MS)

  if (!(yield* promote(world, forth, step.isForced === true))) return
  yield* judgeSync(world, traveller, back)
  yield* resume(forth)
  yield* mirrorMore(world, forth)
  yield* readLog(world, traveller, forth.targets[0]!)
  yield* world.until(() => false, SYNC_MS, POLL_MS)

  if (step.translatesBack === true) {
    const options = ["--flow", forth.route.flow, "--group", group.name, "--reverse", "--commit"]
    yield* runCommand(world, ["offsets", "translate", ...options])
  }
  if (!(yield* promote(world, back, false))) return
  yield* judgeSync(world, traveller, forth)
  // The application ends, so that the flow from west does not report it as running on east.
  for (const client of Object.values(world.clients)) yield* client.deleteGroup(group.name)
  yield* resume(back)
})
