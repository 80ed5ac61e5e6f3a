/** Runs the failover check once, for `check`, `plan` and `retire`. The flow need not be running. */
import { Effect, Result } from "effect"
import type { Cluster } from "../../kafka/wire/cluster.ts"
import type { FlowReader } from "../../checks/failover/reader.ts"
import { makeReadinessCheck, passNoGroups } from "../../checks/failover/readiness.ts"
import { requireKnown, toKnown } from "../../flow/findings/observed.ts"
import { inStep } from "../progress.ts"
import { openFlow } from "./offsets/openFlow.ts"
import { makeGroupPass } from "../../sync/groups/groupPass.ts"
import { makeDoneLookup } from "../../progress/gaps/doneLookup.ts"
import type { Translator } from "../../offsets/translator.ts"
import { Unavailable } from "../../flow/errors.ts"
import { readGroupInventory } from "../../checks/failover/groupInventory.ts"
import { type FailoverSnapshot, listMovingOffsets } from "../../checks/failover/snapshot.ts"

const checkOnce = Effect.fnUntraced(function*(reader: FlowReader) {
  const ledger = yield* makeDoneLookup(yield* requireKnown(reader.clusters), reader.flow.name, { isRequired: false })
  const check = (passGroups: FlowReader["passGroups"], translator: Translator | null = null) =>
    makeReadinessCheck({ ...reader, passGroups }, translator, ledger)
  const hasRun = (yield* reader.controlLog.read).size > 0
  if (!hasRun) return { ...yield* check(passNoGroups), opened: null }
  const opened = yield* Effect.result(openFlow(reader.config, reader.flow))
  const readiness = yield* Result.isSuccess(opened)
    ? check(makeGroupPass(opened.success), opened.success.translator)
    : check(() => Effect.fail(new Unavailable({ what: opened.failure.message })))
  return { ...readiness, opened: Result.map(opened, ({ translator }) => translator) }
})

/** Without the groups, every topic would seem to have no readers. They can be listed even if their offsets cannot be translated. */
const withGroups = Effect.fnUntraced(function*(reader: FlowReader, source: Cluster, snapshot: FailoverSnapshot) {
  if (snapshot.groups.isKnown) return snapshot
  const untranslated = { ...reader, passGroups: passNoGroups }
  const groups = yield* readGroupInventory(untranslated, source, listMovingOffsets(snapshot), false)
  return { ...snapshot, groups: toKnown(groups) }
})

export const readReadiness = Effect.fnUntraced(function*(reader: FlowReader, { needsGroups = false } = {}) {
  const { findings, opened, snapshot } = yield* checkOnce(reader)
  const { source } = yield* requireKnown(reader.clusters)
  return { findings, opened, snapshot: needsGroups ? yield* withGroups(reader, source, snapshot) : snapshot }
}, inStep("comparing the topics, groups and ACLs"))
