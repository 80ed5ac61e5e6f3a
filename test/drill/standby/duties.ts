/** Invariant 17: while one process is cut off and another reaches both clusters, every partition moves and every sync runs. */
import { Effect } from "effect"
import { consume, endTransactions, produce } from "../applications.ts"
import { listBrokers } from "../clusters.ts"
import type { Stall } from "../network.ts"
import type { Oracle } from "../oracle/oracle.ts"
import type { World } from "../world.ts"
import { compareTopics, type Divergence, FAULT_CODES, HEALING_MS, isSound, POLL_MS } from "./healing.ts"
import { listSyncedGroups } from "./rereads.ts"
import { describeVerdict, readStatements, type Statement } from "./status.ts"

const STEPPED_ASIDE = "process-stepped-aside"

const listStalls = ({ flapping, network }: World): ReadonlyArray<Stall> => [...flapping, ...network.stalls]

const isCutOff = (world: World, { process }: Statement): boolean =>
  listStalls(world).some(({ host }) => host === process.name)

const isRunning = ({ flow: { state } }: Statement): boolean => state === "running" || state === "blocked"

const hasOnlyCutOffs = (world: World): boolean =>
  world.down.size + world.denied.size === 0 && listStalls(world).every(({ host }) => host !== undefined) &&
  !world.liveServices.some(({ isFrozen }) => isFrozen) && !world.standby.hasMixedFiles

/** Without the ledger, no other process may remove one that has lost the target, as the manual says. */
const listCoveredTopics = (world: World, statement: Statement): ReadonlyArray<Oracle> =>
  statement.oracles.filter((oracle) =>
    isSound(oracle) &&
    (statement.flow.guarantee.binding === "ledger" ||
      listStalls(world).every(({ side }) => side !== oracle.route.target))
  )

const namesProcess = ({ flow: { summary } }: Statement, name: string): boolean =>
  summary?.causes.some(({ evidence, symptoms }) =>
    [evidence, ...symptoms].some((one) => one?.code === STEPPED_ASIDE && one.message.includes(`instance ${name}`))
  ) === true

/** A process that has lost the whole source still talks to the others, so every process must know that it is the cause. */
const hasLostSource = (world: World, { oracles, process }: Statement): boolean => {
  const stalls = listStalls(world).filter(({ host }) => host === process.name)
  return stalls.length > 0 &&
    stalls.every((stall) =>
      !world.flapping.has(stall) && stall.side === oracles[0]?.route.source &&
      stall.addresses.length === listBrokers(world.clusters, stall.side).length
    )
}

const compareStatement = (world: World, statement: Statement, all: ReadonlyArray<Statement>): Array<Divergence> => {
  const { failover, name, summary } = statement.flow
  const found: Array<Divergence> = []
  const detail = describeVerdict(statement)
  const isHealthy = !isCutOff(world, statement)
  if (!isHealthy && !(isRunning(statement) && hasLostSource(world, statement))) return found
  if (isHealthy && failover?.findings.some(({ code }) => FAULT_CODES.has(code)) === true) {
    found.push({ rule: "a healthy process reports the fault as the flow's", detail })
  }
  if (JSON.stringify(summary?.nextSteps ?? []).includes("--force")) {
    found.push({ rule: "a process suggests a failover although the source is up", detail })
  }
  for (const sick of all.filter((one) => one.flow.name === name && isRunning(one) && hasLostSource(world, one))) {
    if (!namesProcess(statement, sick.process.name)) found.push({ rule: "the sick process is not named", detail })
  }
  return found
}

/** Gives every partition and every sync new work, and waits for it without ending the faults. */
export const judgeDuties = Effect.fnUntraced(function*(world: World) {
  yield* endTransactions(world, true)
  yield* world.observe
  const healthy = (yield* readStatements(world)).filter((one) => isRunning(one) && !isCutOff(world, one))
  const oracles = [...new Set(healthy.flatMap((statement) => listCoveredTopics(world, statement)))]
  if (!hasOnlyCutOffs(world) || oracles.length === 0) return
  world.note("-- the faults go on, and the other processes must do the work")
  for (const oracle of oracles) {
    for (const log of oracle.sources) yield* produce(world, oracle, log, { count: 1 })
    yield* world.observe
    const synced = listSyncedGroups(world, oracle)
    for (const group of world.groups.filter(({ name }) => synced.includes(name))) {
      yield* consume(world, oracle, oracle.sources[0]!, group, 1)
    }
  }
  let divergences: ReadonlyArray<Divergence> = []
  for (let ms = 0; ms < HEALING_MS; ms += POLL_MS) {
    yield* Effect.sleep(POLL_MS)
    yield* world.observe
    const statements = (yield* readStatements(world)).filter((one) =>
      one.oracles.length > 0 && one.oracles.every((oracle) => oracles.includes(oracle) && isSound(oracle))
    )
    divergences = [
      ...yield* compareTopics(world, oracles),
      ...statements.flatMap((statement) => compareStatement(world, statement, statements))
    ]
    if (divergences.length === 0) return
  }
  for (const { detail, rule } of divergences) {
    world.fail({ invariant: 17, rule: `${rule} while a process is cut off`, detail })
  }
})
