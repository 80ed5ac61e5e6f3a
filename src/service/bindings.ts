/** Builds a flow's candidate bindings. exactly.once.bindings decides which is tried first. */
import { Effect } from "effect"
import { missingOnTransactions } from "../sync/acls/missingAcls.ts"
import { targetSettings } from "../config/clients.ts"
import type { ResolvedConfig, ResolvedFlow } from "../config/types.ts"
import { atLeastOnce } from "../txn/atLeastOnce.ts"
import { type BindingCandidate, type BindingChoice, chooseBinding } from "../txn/binding.ts"
import { kip1289 } from "../txn/kip1289.ts"
import { ledger } from "../txn/ledger/ledgerBinding.ts"
import { transactionalIdOf } from "../txn/ledger/knownTransactions.ts"
import type { LedgerMemory } from "../txn/ledger/sharedLedger.ts"
import type { Stall } from "../txn/producer/producer.ts"
import { parseProducerSettings, type ProducerSettings } from "../txn/producer/producerSettings.ts"
import type { WireError } from "../kafka/wire/errors.ts"
import type { SettingsError } from "../kafka/wire/settings.ts"
import type { FlowClusters } from "../flow/connect.ts"
import type { Log } from "../util/log.ts"
import { equalOffsets } from "../integrity/equal/equalFlow.ts"
import { offsetModeOf } from "../config/offsetMode.ts"

export interface BindingHooks {
  readonly onStall: (stall: Stall) => void
  /** `accepted`: the partition accepted the waiting batches. False: the producer stopped waiting for it. */
  readonly onRecover: (topic: string, partition: number, accepted: boolean) => void
  /** Why the transactional id's coordinator on the target is not responding. Null: it responds again. */
  readonly onWaiting: (transactionalId: string, reason: string | null) => void
  readonly log: Log
  /** Part of the lanes' transactional ids. Distinguishes this process from others that run the same flow. */
  readonly instance: string
  /** Survives restarts of the flow. */
  readonly ledgerMemory?: LedgerMemory
}

/** For callers that only check which guarantee is available and run no lane. */
export const noopHooks: Omit<BindingHooks, "instance"> = {
  onStall: () => {},
  onRecover: () => {},
  onWaiting: () => {},
  log: () => {}
}

export const bindingCandidates = (
  clusters: FlowClusters,
  flow: ResolvedFlow,
  settings: ProducerSettings,
  hooks: BindingHooks
): ReadonlyArray<BindingCandidate> => {
  const { instance, ledgerMemory, log, onRecover, onStall, onWaiting } = hooks
  const { source } = clusters
  const producer = { ...clusters, settings, onStall, onRecover, onWaiting }
  const ledgerCandidate = ledger({
    ...producer,
    flow: flow.name,
    log,
    ...(ledgerMemory === undefined ? {} : { memory: ledgerMemory }),
    patienceMs: flow.ledgerPatienceMs,
    transactionalId: (lane) => transactionalIdOf(instance, lane)
  })
  return [
    kip1289({
      ...producer,
      groupProtocol: flow.groupProtocol.value,
      hasOffsetMap: flow.offsets.map,
      prefersLedger: flow.ordering === "partition" && flow.exactlyOnceBindings.includes("ledger")
        ? Effect.map(ledgerCandidate.support, ({ supported }) => supported)
        : Effect.succeed(false),
      maySourceWrite: Effect.map(
        missingOnTransactions(
          { cluster: source, principal: source.principal },
          transactionalIdOf("check", flow.name),
          "",
          ""
        ),
        (missing) => missing.length === 0
      ),
      transactionalId: (lane) => transactionalIdOf(instance, lane, "kip-1289"),
      // No instance.id contains "~".
      repairTransactionalId: transactionalIdOf("~repair", `${flow.name}-0`, "kip-1289")
    }),
    ledgerCandidate,
    equalOffsets(clusters),
    atLeastOnce({ cluster: clusters.target, settings, onStall, onRecover })
  ]
}

export const chooseGuarantee = (
  config: ResolvedConfig,
  flow: ResolvedFlow,
  clusters: FlowClusters,
  hooks: BindingHooks
): Effect.Effect<BindingChoice, SettingsError | WireError> =>
  Effect.flatMap(parseProducerSettings(targetSettings(config, flow)), (settings) =>
    chooseBinding({
      wanted: flow.deliveryGuarantee,
      order: offsetModeOf(flow).bindings,
      fallback: flow.exactlyOnceFallback,
      candidates: bindingCandidates(clusters, flow, settings, hooks)
    }))

/** Why each rejected binding is unavailable. */
export const reasonsOf = (choice: BindingChoice): ReadonlyArray<string> =>
  choice.reasons.map(({ binding, reason }) => `${binding}: ${reason}`)
