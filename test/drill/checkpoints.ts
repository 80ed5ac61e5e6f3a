/** A job that keeps its offsets outside Kafka, and has them translated by `offsets translate --from-file`. */
import { Effect } from "effect"
import { runCommand } from "./operator.ts"
import type { Oracle } from "./oracle/oracle.ts"
import type { World } from "./world.ts"

const FILE = "checkpoint.csv"

/** The job has read this fraction of each source partition. It may not skip a record that it has not read there. */
export const translateCheckpoint = Effect.fnUntraced(function*(world: World, oracle: Oracle, fraction: number) {
  const { route, sources } = oracle
  if (sources.length === 0 || oracle.isReversing) return
  const offsets = sources.map(({ next, start }) => start + Math.round(Math.max(0, next - start) * fraction))
  world.files.set(FILE, offsets.map((offset, partition) => `${route.topic},${partition},${offset}\n`).join(""))
  world.note(`${FILE} has ${route.topic} at ${offsets.join(", ")}`)
  const { process } = yield* runCommand(world, ["offsets", "translate", "--from-file", FILE, "--flow", route.flow])
  const rows = JSON.parse(process.out || "[]") as ReadonlyArray<
    { targetPartition: number; targetOffset: number | null }
  >
  for (const { targetOffset, targetPartition: partition } of rows) {
    const [source, target] = [sources[partition], oracle.targets[partition]]
    if (targetOffset === null || source === undefined || target === undefined) continue
    const unread = new Set(source.slice(offsets[partition]).map(({ value }) => value))
    // After a reversal, the target's own records may have been left stranded, and then count as read.
    if (route.turns === 0) { for (const { value } of oracle.targetOnly) unread.add(value) }
    for (const { value } of target.slice(targetOffset)) unread.delete(value)
    const skipped = target.slice(0, targetOffset).find(({ value }) => unread.has(value))
    if (skipped === undefined) continue
    const detail = `${offsets[partition]} to ${targetOffset} in ${target}, past ${skipped.value}`
    world.fail({ invariant: 1, rule: "translated a checkpoint past an unread record", detail })
  }
})
