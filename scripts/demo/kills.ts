/**
 * The moments at which the demo kills a worker. Each kill has a relay withhold the next request of one kind, kills the worker that sent
 * it, and restarts that worker.
 */
import type { ClusterState } from "../../test/kit/embedded/model/state.ts"
import type { Bootstrap } from "../../test/kit/loader.ts"
import { openTransactions } from "../../test/kit/transactions.ts"
import { until, within } from "../../test/kit/until.ts"
import { type DemoContext, formatCount } from "./context.ts"
import { type DemoRelays, matchAcknowledgement, matchCommit } from "./relays.ts"
import { type TransactionCounts, type WatchedTransaction, watchTransaction } from "./rollback.ts"
import type { Workers } from "./workers.ts"

export interface KillScene {
  readonly context: DemoContext
  readonly relays: DemoRelays
  readonly workers: Workers
}

export interface KillReport {
  /** Completes "killed ...". */
  readonly moment: string
  readonly withheldAcknowledgements?: number
  readonly transaction?: WatchedTransaction
}

export type Kill = (scene: KillScene) => Promise<KillReport>

const withhold = <Match>({ relays, workers }: KillScene, what: string, match: (frame: Buffer) => Match | null) =>
  within(relays.withholdNext(match), { what: () => `${what}${workers.describeOutput()}`, timeoutMs: 120_000 })

const killAndRestart = async ({ context, workers }: KillScene, name: string, moment: string, detail: string) => {
  await workers.kill(name)
  context.log(`killed ${name} with SIGKILL ${moment}, and restarting it`, detail)
  await workers.start(name)
}

export const killBeforeCommit = (west: Bootstrap): Kill => async (scene) => {
  const { clientId, transactionalId } = await withhold(scene, "a commit", matchCommit)
  const isOpen = (await openTransactions(west)).includes(transactionalId)
  const moment = "before a commit"
  const detail = `The relay withheld its commit, and west listed the transaction as ${isOpen ? "open" : "ended"}.`
  await killAndRestart(scene, clientId, moment, detail)
  return { moment }
}

/** A worker accepts records only once the target has their copies, after a `commit` or, without transactions, a `write`. */
export const killBeforeAcknowledgement = (step: "commit" | "write"): Kill => async (scene) => {
  const { clientId, records } = await withhold(scene, "an acknowledgement", matchAcknowledgement)
  const moment = `between a ${step} and its acknowledgement`
  const detail = `The relay withheld its acknowledgement of ${
    formatCount(records)
  } records, so east will deliver them again.`
  await killAndRestart(scene, clientId, moment, detail)
  return { moment, withheldAcknowledgements: records }
}

const describeCounts = ({ acknowledgements, copies }: TransactionCounts): string =>
  `${formatCount(copies)} copies and ${formatCount(acknowledgements)} acknowledgements`

/** With KIP-1289 the commit itself acknowledges, so the worst moment is just before it. */
export const killWithPendingAcknowledgements = (state: ClusterState): Kill => async (scene) => {
  const { clientId, transaction } = await withhold(scene, "a commit with acknowledgements", (frame) => {
    const commit = matchCommit(frame)
    if (commit === null) return null
    const transaction = watchTransaction(state, commit)
    // A transaction may cover only offsets that hold no record.
    return transaction.open.acknowledgements === 0 ? null : { clientId: commit.clientId, transaction }
  })
  const moment = "before a commit"
  const detail = `The relay withheld its commit. The broker has ${
    describeCounts(transaction.open)
  } in the open transaction.`
  await killAndRestart(scene, clientId, moment, detail)
  await until(transaction.hasEnded, { what: "the killed worker's transaction to end", timeoutMs: 120_000 })
  scene.context.log(
    `the broker has ended the transaction, and rolled back ${describeCounts(transaction.countRolledBack())}`
  )
  return { moment, transaction }
}
