/** The failover of one flow whose source is down. It sends no request to the source. */
import { Effect, Schedule } from "effect"
import { readCommands } from "../../mirror/commands/flowCommands.ts"
import { CommandError } from "../../mirror/commands/sender.ts"
import { connectTarget } from "../../mirror/connect.ts"
import { type ControlLog, makeControlLog } from "../../mirror/control/controlLog.ts"
import { SourceEndRecord } from "../../mirror/control/records.ts"
import { ownGroups } from "../../mirror/sync/internalGroups.ts"
import { groupFilter, listConsumingGroups } from "../../mirror/sync/selectGroups.ts"
import { listFlowTransactions } from "../../txn/ledger/knownTransactions.ts"
import { acquireProducerId } from "../../txn/producer/initProducerId.ts"
import { defaultProducerSettings } from "../../txn/producer/producerSettings.ts"
import type { Cluster } from "../../wire/cluster.ts"
import { assertCanPause, pauseTopics } from "./pause.ts"
import { describeNeverRun, type PreparePromotion, type Promotion } from "./promotion.ts"
import { listStoredTopics, readRecoveryPoints } from "./recoveryPoints.ts"
import { releaseSubjects } from "./schemas.ts"

const FENCE_TIMEOUT = "30 seconds"
const CONCURRENCY = 8

/**
 * A dead process's transaction blocks read_committed consumers until it times out. InitProducerId aborts it, or completes
 * it if its commit has begun. A live lane treats that like any other fencing (ledger rule R8).
 */
const endTransactions = ({ draft, flow, request }: Promotion, cluster: Cluster) =>
  Effect.gen(function*() {
    const open = (yield* listFlowTransactions(cluster, flow.name)).filter((transaction) => transaction.open)
    const ended = yield* Effect.forEach(open, ({ transactionalId }) =>
      request.dryRun
        ? Effect.succeed([transactionalId])
        : acquireProducerId({ ...defaultProducerSettings, cluster, transactionalId, purpose: "promote" }).pipe(
          Effect.timeout(FENCE_TIMEOUT),
          Effect.match({
            onSuccess: () => [transactionalId],
            onFailure: (error) => {
              const reason = error._tag === "TimeoutError" ? "its coordinator did not respond" : error.message
              draft.problems.push(
                `could not end the transaction of ${transactionalId}, which blocks consumers until it times out: ${reason}`
              )
              return []
            }
          })
        ), { concurrency: CONCURRENCY })
    draft.endedTransactions = ended.flat()
  })

const LAG_TIMEOUT = "3 seconds"

/** A running process stores its last known lag when it sees the pause (lastKnownEnds.ts), unless it never had one. */
const awaitLastKnownLag = (controlLog: ControlLog, topics: ReadonlyArray<string>) =>
  controlLog.read.pipe(
    Effect.repeat({
      until: (records) => topics.every((topic) => SourceEndRecord.get(records, [topic]) !== undefined),
      schedule: Schedule.spaced("100 millis")
    }),
    Effect.timeoutOption(LAG_TIMEOUT)
  )

export const prepareForced: PreparePromotion = (promotion) =>
  Effect.gen(function*() {
    const { config, draft, flow, onStep, request } = promotion
    const clusters = yield* connectTarget(config, flow)
    const { target } = clusters
    const controlLog = yield* makeControlLog({ target, flow: flow.name, log: () => undefined, readOnly: true })
    const listSelected = Effect.map(controlLog.read, (records) =>
      listStoredTopics(records).filter(({ source }) =>
        request.topics === null || request.topics.includes(source)
      ))
    draft.topics = (yield* listSelected).map(({ source }) => source)
    const commands = readCommands(controlLog.cached())
    draft.paused = draft.topics.length > 0 && draft.topics.every((topic) => commands.isPaused(topic))
    return Effect.gen(function*() {
      if (draft.topics.length === 0) {
        return yield* new CommandError({ what: controlLog.problem() ?? describeNeverRun(flow) })
      }

      // First, so that no lane begins another transaction.
      const processes = yield* request.dryRun
        ? Effect.as(assertCanPause(promotion, clusters), [])
        : pauseTopics(promotion, clusters)
      yield* endTransactions(promotion, target)
      const stored = (yield* listSelected).flatMap(({ source, target }) => target === null ? [] : [{ source, target }])
      yield* releaseSubjects(promotion, stored)
      if (processes.length > 0) yield* awaitLastKnownLag(controlLog, draft.topics)

      onStep(`reading what "${flow.target}" has`)
      const { partitions, targets, warnings } = yield* readRecoveryPoints(target, flow, yield* listSelected, controlLog)
      draft.partitions = partitions
      draft.warnings.push(...warnings)
      const own = ownGroups(config, flow, controlLog.cached())
      const matches = groupFilter(flow.offsets.groups, flow.offsets.groupsExclude, () => own)
      draft.groups = (yield* listConsumingGroups({ source: target, matches }, targets)).map(({ id, kind }) => ({
        id,
        kind
      }))
      if (!flow.offsets.syncGroups || !flow.offsets.map) {
        draft.warnings.push(
          `the flow does not sync group offsets: a group without offsets on "${flow.target}" starts at its auto.offset.reset`
        )
      }
    })
  })
