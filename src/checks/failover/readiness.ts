/** Whether a flow could fail over, as far as that shows while its clients run and without comparing records. */
import { Clock, Effect } from "effect"
import { skipAvoidedBrokers } from "../../kafka/wire/avoidedBrokers.ts"
import type { ResolvedFlow } from "../../config/types.ts"
import { isTransient } from "../../catalog/catalog.ts"
import { aboutFlow, type Finding, makeFinding } from "../../flow/findings/finding.ts"
import { knownOr, requireKnown } from "../../flow/findings/observed.ts"
import { type FindingPolicy, type JudgedFinding, judgeFindings } from "../../flow/findings/policy.ts"
import type { Translator } from "../../offsets/translator.ts"
import { addReplacements, isDamage, readReplacements, type Replacements } from "../../integrity/replay/replaceCopy.ts"
import type { RunGroupPass } from "../../sync/groups/groupPass.ts"
import { findPurgedKeys } from "./keyFindings.ts"
import { LeftOutWatch } from "./leftOutRecords.ts"
import { readStartDifferences } from "./startDifferences.ts"
import { assessStarts } from "./startFindings.ts"
import type { DoneLookup } from "../../progress/gaps/logStartCheck.ts"
import { findPendingCopies } from "./accessFindings.ts"
import { listFindings } from "./assess.ts"
import { findGroupsWithoutSync } from "./groupFindings.ts"
import { recallMishandlingIn } from "./markerClients.ts"
import type { FlowReader } from "./reader.ts"
import { RefillWatch } from "./refills.ts"
import { WHOLE_FLOW } from "./scope.ts"
import { type FailoverSnapshot, readSnapshot, type TopicSnapshot } from "./snapshot.ts"
import { findStandbyWrites, StandbyWatch } from "./standbyWrites.ts"
import { StrandedGrowthWatch } from "./strandedGrowth.ts"
import { isComparable, toNames } from "./topicInventory.ts"
import type { WireError } from "../../kafka/wire/errors.ts"
import { ensureRemedy, offerAcceptance } from "../../flow/findings/exits.ts"
import { noteConsequences } from "./recreatedTopics.ts"

export interface FlowReadiness {
  readonly snapshot: FailoverSnapshot
  readonly findings: ReadonlyArray<JudgedFinding>
}

/** Takes the place of a group pass for a flow that has not run yet, and so has no offsets to translate. */
export const passNoGroups: RunGroupPass = () =>
  Effect.succeed({ groups: [], offsets: [], own: new Set(), deletedTopicCopies: [] })

const toPolicy = ({ control }: ResolvedFlow): FindingPolicy => ({
  isStrict: control.isFailoverStrict,
  accepted: control.acceptedFindings,
  allowed: []
})

/** Judges as `promote` would without `--allow`. */
export const judgeForPromote = (flow: ResolvedFlow, findings: ReadonlyArray<Finding>): ReadonlyArray<JudgedFinding> =>
  judgeFindings(toPolicy(flow), findings)

/** Decides which findings make the flow not ready. */
export const judgeForFlow = (flow: ResolvedFlow, findings: ReadonlyArray<Finding>): ReadonlyArray<JudgedFinding> =>
  judgeFindings({ ...toPolicy(flow), isForReadiness: true }, findings).map(ensureRemedy)

export const toUnchecked = ({ name }: ResolvedFlow, what: string, { message }: Error): Finding =>
  makeFinding("not-checked", aboutFlow(name), `could not check ${what}: ${message}`)

/** Leaves out what may pass when the clients stop and the flow drains. A stopped group that the mirror has passed stays as it is. */
export const listLastingFindings = (snapshot: FailoverSnapshot): ReadonlyArray<Finding> => {
  const { groups, offsets } = knownOr(snapshot.groups, { groups: [], offsets: [] })
  const changing = new Set([
    ...groups.filter(({ empty }) => empty !== true).map(({ id }) => id),
    ...offsets.filter(({ isMirrored }) => !isMirrored).map(({ group }) => group)
  ])
  // While both clusters produce, a group would always read a few records again. Only a move has to accept that.
  const twoWay = new Set(offsets.filter(({ hasHome }) => hasHome).map(({ group }) => group))
  const isExpected = ({ code, records, subject }: Finding): boolean =>
    code === "group-rereads" && records !== null && twoWay.has(subject.name)
  return listFindings(snapshot)
    .filter(({ code, subject }) => !isTransient(code) || (subject.kind === "group" && !changing.has(subject.name)))
    .map((finding) => isExpected(finding) ? { ...finding, severity: "note" } : finding)
}

/** Reads how to replace the copies with these findings. Without its source topic, a copy is all that is left, so it stays. */
export const readReplacementsIn = (
  { clusters, config, flow }: FlowReader,
  { inventory, records }: Pick<TopicSnapshot, "inventory" | "records">,
  findings: ReadonlyArray<Finding>
): Effect.Effect<Replacements> => {
  if (!clusters.isKnown) return Effect.succeed(new Map())
  const gone = new Set(toNames(inventory.topics.filter(({ onSource }) => onSource !== "present")))
  const repairable = findings.filter(({ subject }) => !gone.has(subject.name))
  return readReplacements({ clusters: clusters.value, config, flow, records }, inventory.topics, repairable)
}

/** Returns an effect that reads both clusters each time it runs. `translator` is null without an offset map. */
export const makeReadinessCheck = (
  reader: FlowReader,
  translator: Translator | null,
  ledger: DoneLookup
): Effect.Effect<FlowReadiness, WireError> => {
  const standby = new StandbyWatch(reader.target)
  const leftOut = new LeftOutWatch(reader, ledger)
  const refills = new RefillWatch(ledger)
  const strandedGrowth = new StrandedGrowthWatch()
  const checkStandby = Effect.fnUntraced(function*(snapshot: FailoverSnapshot, earlier: Translator["latest"]) {
    const topics = snapshot.pending.filter(isComparable)
    if (topics.length === 0) return []
    const { source } = yield* requireKnown(reader.clusters)
    const refilling = yield* skipAvoidedBrokers(refills.assess(source, snapshot, topics))
    if (translator === null) return [...refilling, ...yield* leftOut.assess(source, snapshot, null)]
    // Unless there are no groups, translating their offsets has just read the map.
    const { latest } = translator
    const current = latest === null || latest === earlier ? yield* skipAvoidedBrokers(translator.read) : latest
    const starts = yield* skipAvoidedBrokers(readStartDifferences({ source, target: reader.target }, snapshot, current))
    const keys = findPurgedKeys(snapshot, starts)
    return [
      ...refilling,
      ...keys.findings,
      ...assessStarts(snapshot, keys.rest),
      ...findStandbyWrites(snapshot, yield* standby.read(current, topics)),
      ...yield* skipAvoidedBrokers(leftOut.assess(source, snapshot, current))
    ]
  }, Effect.catch((error) => Effect.succeed([toUnchecked(reader.flow, "the target's records", error)])))
  return Effect.gen(function*() {
    const earlier = translator?.latest ?? null
    const snapshot = yield* readSnapshot(reader, WHOLE_FLOW)
    const findings = [
      ...listLastingFindings(snapshot),
      ...strandedGrowth.assess(snapshot, yield* Clock.currentTimeMillis),
      ...findPendingCopies(snapshot.access),
      ...findGroupsWithoutSync(snapshot),
      ...recallMishandlingIn(snapshot),
      ...yield* checkStandby(snapshot, earlier)
    ]
    // A warning can last for months, so only `promote` reads how to replace its copy.
    const replacements = yield* readReplacementsIn(reader, snapshot, findings.filter(isDamage))
    const judged = judgeForFlow(reader.flow, addReplacements(replacements, noteConsequences(snapshot, findings)))
    return { snapshot, findings: judged.map((finding) => offerAcceptance(snapshot.file, finding)) }
  })
}
