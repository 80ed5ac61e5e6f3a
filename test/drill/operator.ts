/** Runs an onceover command as an operator does, and judges its exit code. */
import { Deferred, Effect, Fiber, Latch } from "effect"
import { endTransactions, followReports } from "./applications.ts"
import { judgeDeadLetterReplay } from "./deadLetters.ts"
import { Invocation } from "./invocation.ts"
import { judgeWriteAccess } from "./oracle/access.ts"
import { judgeClaims } from "./oracle/claims.ts"
import { beginCommand, beginGroupMove, endCommand } from "./oracle/commands.ts"
import { findDuty, judgeExit, judgeReadOnly } from "./oracle/exitCodes.ts"
import { judgeLossClaim } from "./oracle/losses.ts"
import type { Oracle } from "./oracle/oracle.ts"
import { changesState } from "./oracle/topicState.ts"
import { KILLED, Process } from "./process.ts"
import { FILE } from "./setup.ts"
import { judgeAcceptance } from "./standby/acceptance.ts"
import { watchCommand } from "./standby/monitor.ts"
import type { RequestPoint } from "./steps.ts"
import type { World } from "./world.ts"

/** Something that happens while a command runs. */
export interface Interruption extends RequestPoint {
  /** The network holds the command's requests until `run` is done. */
  readonly holds?: boolean
  readonly run: (command: Process) => Effect.Effect<void>
}

const WRITES = new Set(["Produce", "OffsetCommit", "AlterShareGroupOffsets", "InitProducerId", "EndTxn"])
/** Longer than any wait that the manual names. */
const COMMAND_TIMEOUT_MS = 300_000
const RUN_TIMEOUT_MS = 200_000
const MARKER_TIMEOUT_MS = 1000

const interrupt = Effect.fnUntraced(function*(world: World, process: Process, interruption: Interruption) {
  const reached = Deferred.makeUnsafe<"reached">()
  const network = Latch.makeUnsafe(!interruption.holds)
  let count = 0
  process.beforeRequest = (api) => {
    if (!interruption.countsWrites || WRITES.has(api)) count++
    return count < interruption.at ? Effect.void : Effect.andThen(Deferred.succeed(reached, "reached"), network.await)
  }
  if ((yield* Effect.raceFirst(Deferred.await(reached), Deferred.await(process.exited))) === "reached") {
    const request = `${interruption.countsWrites ? "write" : "request"} ${interruption.at}`
    world.note(`  ${process.name} ${interruption.holds ? "is delayed at" : "sends"} its ${request}; meanwhile:`)
    for (const command of world.running) command.isUndisturbed = command.hasReachedTarget = false
    yield* world.observe
    const isDraining =
      process.lines.findLast((line) => !line.includes(": warning: "))?.includes("mirroring the remaining records") ===
      true
    if (interruption.holds && isDraining) world.heldDrains.add(process)
    yield* interruption.run(process)
    world.heldDrains.delete(process)
  }
  yield* network.open
})

/** `args` lacks the file and `--json`. `only` limits the topics that the operator means. */
export const runCommand = Effect.fnUntraced(function*(
  world: World,
  args: ReadonlyArray<string>,
  { interruption, only }: { readonly interruption?: Interruption | undefined; readonly only?: Oracle | undefined } = {}
) {
  yield* world.observe
  const command = new Invocation(args, (only === undefined ? world.oracles : [only]).map(({ route }) => route))
  const oracles = world.oracles.filter(({ route }) => command.routes.includes(route))
  world.hasMoved ||= changesState(command)
  if (command.name === "promote") world.site.access.grantUncopied()
  yield* world.clusters.exchangeAcls
  const duty = findDuty(world, command, oracles)
  const judgeAgainstStatus = yield* watchCommand(world, command)
  const wasDown = new Set(interruption === undefined && world.running.size === 0 ? world.unreachable : [])
  command.isUndisturbed = command.hasReachedTarget = world.running.size === 0
  world.running.add(command)
  if (command.name === "reverse") world.view.watch(world.groups)
  world.noteFaults()
  beginGroupMove(world.oracles, command)
  for (const oracle of oracles) beginCommand(oracle, command)
  const process = new Process(world, `c${world.next()}`, [...args, FILE, ...command.name === "run" ? [] : ["--json"]])
  world.note(`${process.name}: onceover ${command}`)
  world.processes.push(process)
  yield* process.start
  const watchdog = yield* Effect.forkChild(Effect.delay(
    Effect.sync(() => {
      // `run` waits for a cluster that is down.
      if (command.name !== "run" || command.isUndisturbed) {
        world.fail({ invariant: 6, rule: `${command.name} does not end`, detail: `${command}` })
      }
      command.isUndisturbed = false
      process.signal("SIGKILL")
    }),
    command.name === "run" ? RUN_TIMEOUT_MS : COMMAND_TIMEOUT_MS
  ))
  if (interruption !== undefined) yield* interrupt(world, process, interruption)
  yield* Deferred.await(process.exited)
  yield* Fiber.interrupt(watchdog)
  command.finish(process.code ?? KILLED, process.out)
  world.running.delete(command)
  world.ended.push(command)
  world.note(`  ${process.name} exits with ${command.code}`)
  for (const message of [...command.messages(), ...command.code === 0 ? [] : process.lines.slice(-1)]) {
    world.note(`    ${message}`)
    judgeLossClaim(world, message)
  }
  // Readers get the copies of stranded records only after the transactions that precede them.
  if (command.name === "reverse" && command.code === 0 && command.has("mirror")) yield* endTransactions(world, true)
  // The markers of a transaction that has just been committed may still be on their way.
  const areDecided = () => oracles.every(({ targets }) => targets.every(({ end, next }) => next >= end))
  yield* world.until(areDecided, MARKER_TIMEOUT_MS, 200)
  for (const oracle of oracles) judgeDeadLetterReplay(oracle, command, process.out)
  for (const oracle of oracles) endCommand(oracle, command)
  if (command.isPlannedPromotion && command.isUndisturbed) judgeClaims(world, command)
  for (const oracle of oracles) judgeWriteAccess(world, oracle, command)
  judgeAcceptance(world, command.findings())
  judgeReadOnly(world, command, process)
  judgeExit(world, command, duty, wasDown)
  judgeAgainstStatus()
  yield* followReports(world)
  return { command, process }
})
