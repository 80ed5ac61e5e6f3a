/** Holds the service to what /status says, each time the drill has read the clusters, and at each `promote`. */
import { Clock, Effect } from "effect"
import { listBrokers, type Side, SIDES } from "../clusters.ts"
import type { Invocation } from "../invocation.ts"
import type { Oracle } from "../oracle/oracle.ts"
import type { World } from "../world.ts"
import { expectAccount, judgeAccount, judgeHealthyHistory, listAbsences, nameAbsence } from "./account.ts"
import { expectGaps, judgeBlockedPartitions } from "./gaps.ts"
import { expectRepetition, judgeMemory, rememberFindings } from "./memory.ts"
import { judgeReady, judgeReadyPromotion } from "./readiness.ts"
import { listRereads, listSyncedGroups } from "./rereads.ts"
import { ScreenJudge } from "./screens.ts"
import { describeVerdict, isMirrored, readStatements, saysReady, type Statement } from "./status.ts"

/** A process that thaws shows its old verdict until its timers have run. */
const THAW_MS = 3000

const isCutOff = ({ clusters, down, network }: World, side: Side): boolean =>
  down.has(side) ||
  listBrokers(clusters, side).every((broker) =>
    network.stalls.some(({ addresses, host }) => host === undefined && addresses.includes(broker))
  )

const updateOnsets = (world: World, nowMs: number): void => {
  const { absences, awake, backlog, outages, reads, rereads } = world.standby
  const mirrored = world.oracles.filter(isMirrored)
  const listPairs = (listValues: (oracle: Oracle, group: string) => ReadonlyArray<string>) =>
    mirrored.flatMap((oracle) =>
      listSyncedGroups(world, oracle).flatMap((group) => listValues(oracle, group).map((value) => `${group} ${value}`))
    )
  awake.update(world.liveServices.filter(({ isFrozen }) => !isFrozen), nowMs)
  outages.update(SIDES.filter((side) => isCutOff(world, side)), nowMs)
  backlog.update(mirrored.flatMap(({ missing }) => missing.map(({ value }) => value)), nowMs)
  absences.update(world.oracles.flatMap((oracle) => listAbsences(world, oracle).map(nameAbsence)), nowMs)
  reads.update(listPairs(({ readers }, group) => [...readers.get(group)!.read]), nowMs)
  rereads.update(listPairs((oracle, group) => listRereads(oracle, group).map(({ value }) => value)), nowMs)
}

const noteVerdicts = (world: World, statements: ReadonlyArray<Statement>): void => {
  const verdicts = new Set(statements.filter(({ flow }) => flow.failover).map(describeVerdict))
  for (const verdict of verdicts.difference(world.standby.verdicts)) world.note(verdict)
  world.standby.verdicts = verdicts
}

const screenJudges = new WeakMap<World, ScreenJudge>()

const judgeScreens = (world: World, statements: ReadonlyArray<Statement>, nowMs: number): void => {
  const judge = screenJudges.get(world) ?? new ScreenJudge()
  screenJudges.set(world, judge)
  const isCalm = world.down.size + world.network.impaired.size === 0
  for (const untrue of judge.judge(statements, isCalm, nowMs)) world.fail({ invariant: 29, ...untrue })
}

/** Read the statements before the clusters, so that whatever they claim has happened by then. */
export const judgeStatements = Effect.fnUntraced(function*(world: World, statements: ReadonlyArray<Statement>) {
  const nowMs = yield* Clock.currentTimeMillis
  updateOnsets(world, nowMs)
  noteVerdicts(world, statements)
  rememberFindings(world, statements, nowMs)
  judgeBlockedPartitions(world)
  judgeScreens(world, statements, nowMs)
  judgeHealthyHistory(world, statements, nowMs)
  for (const statement of statements) {
    if (statement.flow.state === "running") world.standby.started.add(statement.process)
    if (nowMs - world.standby.awake.sinceMs(statement.process) < THAW_MS) continue
    judgeMemory(world, statement, nowMs)
    if (!saysReady(statement)) continue
    judgeReady(world, statement, nowMs)
    judgeAccount(world, statement, nowMs)
  }
})

/** Call it before a command begins, and call the result when the command has ended. */
export const watchCommand = Effect.fnUntraced(function*(world: World, command: Invocation) {
  const ready = (yield* readStatements(world)).filter(saysReady)
  const judgeRepetition = expectRepetition(world, command)
  const judgeGaps = expectGaps(world, command)
  const judgePromotion = expectAccount(world, command)
  return (): void => {
    if (command.isPlannedPromotion) judgePromotion()
    if (command.name !== "promote" || !command.has("--force") || !command.hasReachedTarget) return
    for (const statement of ready) judgeReadyPromotion(world, statement, command)
    judgeRepetition()
    judgeGaps()
  }
})
