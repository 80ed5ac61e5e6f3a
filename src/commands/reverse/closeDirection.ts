/** Copies the stranded records, and closes the old direction. Its last records hold all that the opening needs. */
import { Effect } from "effect"
import type { CutTopic } from "../session/read/reversalInventory.ts"
import { listCurrentCuts, planCut } from "../../flow/state/cuts.ts"
import { planStates, readCommands } from "../../flow/state/flowCommands.ts"
import { CommandError } from "../../flow/commands/sender.ts"
import { nextState, type StateCommand } from "../../flow/state/topicStates.ts"
import type { ControlRecord, ControlRecords } from "../../flow/control/recordKind.ts"
import { countStranded } from "../../checks/failover/stranded.ts"
import { aboutFlow, makeFinding } from "../../flow/findings/finding.ts"
import { listTopics } from "../../util/plural.ts"
import { checkProducers } from "./checks.ts"
import type { ReversalPlan } from "./plan.ts"
import type { Reversal, ReversalStage } from "./reversal.ts"
import { readMirroredTopics } from "../session/read/mirroredTopics.ts"
import { readDirections } from "../session/read/openings.ts"
import { drain } from "../session/send/drain.ts"
import { handOver } from "../session/send/handOver.ts"
import type { Direction } from "../../flow/state/commandRecords.ts"
import { planPreexistingTopics } from "../../flow/state/ownership.ts"
import { getLastTurn, getSelectionTurn, planClosing, planSelectionMove } from "../../flow/state/directions.ts"
import { readHistory } from "../../flow/state/topicHistory.ts"
import { findPreexistingTopics } from "../../flow/state/upgrade.ts"

const failIfAny = (changed: ReadonlyArray<string>): Effect.Effect<void, CommandError> =>
  changed.length === 0
    ? Effect.void
    : Effect.fail(new CommandError({ what: `another command has changed ${listTopics(changed)} meanwhile` }))

/** Returns a check that fails if another command has changed one of the topics since `before`. */
const watchTopics = (before: ControlRecords, topics: ReadonlyArray<string>) => {
  const describe = (records: ControlRecords): ReadonlyArray<string> => {
    const history = readHistory(records)
    return topics.map((name) => history.topic(name)).map(({ promotedAt, state, turn }) =>
      [state, promotedAt, turn].join()
    )
  }
  const expected = describe(before)
  return (records: ControlRecords) => {
    const found = describe(records)
    return failIfAny(topics.filter((_, n) => found[n] !== expected[n]))
  }
}

const planChange = (records: ControlRecords, command: StateCommand, topics: ReadonlyArray<string>, version: number) => {
  const { stateOf } = readCommands(records)
  return Effect.as(
    failIfAny(topics.filter((topic) => nextState(stateOf(topic), command) === null)),
    planStates(records, { command, topics, isWholeFlow: false }, version)
  )
}

/** Mirrors the stranded records of `copied`, and then makes sure that every topic is fenced and has its last cut. */
const finishCopying = Effect.fnUntraced(
  function*(reversal: Reversal, plan: ReversalPlan, copied: ReadonlyArray<string>) {
    const { sender } = reversal
    const topics = plan.continued.map(({ source }) => source)
    if (topics.length === 0) return { findings: [], errors: [] }
    const assertChecked = watchTopics(plan.inventory.records, topics)
    const options = { topics, isWholeFlow: false }
    if (copied.length === 0) {
      return {
        findings: (yield* handOver(reversal.session, { ...options, beforeStoring: assertChecked })).findings,
        errors: []
      }
    }
    const changes = yield* sender.order((records, version) =>
      Effect.andThen(assertChecked(records), planChange(records, "copy stranded", copied, version))
    )
    const beforeStoring = watchTopics(sender.records, topics)
    yield* sender.send(changes)
    const errors = yield* drain(reversal)
    return { findings: (yield* handOver(reversal.session, { ...options, beforeStoring })).findings, errors }
  }
)

const checkCopied = Effect.fnUntraced(
  function*({ clusters, flow, sender }: Reversal, topics: ReadonlyArray<CutTopic>) {
    const left = (yield* countStranded(clusters.source, topics, sender.records)).filter(({ records }) => records > 0)
    const names = [...new Set(left.map(({ topic }) => topic))]
    const message = `could not copy all stranded records of ${listTopics(names)}`
    return names.length === 0 ? [] : [makeFinding("step-failed", aboutFlow(flow.name), message)]
  }
)

/** Closes the topics that have no cut to continue at, and the selection. Pure. */
const planOtherClosings = (
  { dropped, fresh, inventory, movesSelection }: ReversalPlan
): ReadonlyArray<ControlRecord> => {
  const close = (topic: string, fields: Pick<Direction, "isDropped" | "turn">) =>
    planClosing(topic, {
      isOpen: false,
      topicId: inventory.onTarget.get(topic)?.id ?? "",
      targetId: "",
      partitions: [],
      ...fields
    })
  const turn = Math.max(getSelectionTurn(inventory.records), getSelectionTurn(inventory.oppositeRecords)) + 1
  return [
    ...fresh.map((topic) => close(topic, { turn: getLastTurn(inventory, topic) + 1 })),
    ...dropped.map((topic) => close(topic, { turn: getLastTurn(inventory, topic), isDropped: true })),
    ...movesSelection ? [planSelectionMove(turn, false)] : []
  ]
}

/** An earlier release did not store the target's own topics at the promotion, so all that it has now count. */
const storeMissingPreexistingTopics = Effect.fnUntraced(function*({ clusters: { target }, flow, sender }: Reversal) {
  if (flow.reverses !== undefined || findPreexistingTopics(sender.records) !== null) return
  yield* sender.write([planPreexistingTopics(sender.records, yield* target.retrying(target.allTopics))])
})

/** `promote --topic` leaves a deleted topic without a cut. The flow's copies of it would then pass for records of clients. */
const cutDeletedTopics = Effect.fnUntraced(
  function*(reversal: Reversal, { dropped, inventory }: ReversalPlan, version: number) {
    const { sender, session } = reversal
    const { cuts, onSource, stored } = inventory
    const uncut = stored.filter(({ source }) => !onSource.has(source) && !cuts.has(source) && dropped.includes(source))
    if (uncut.length === 0) return
    const { cutsOf } = yield* readMirroredTopics(session.target, session.flow, uncut, sender.records)
    yield* sender.write(uncut.flatMap((topic) => cutsOf(topic, version)).map(planCut))
  }
)

/** The direction is closed unless a finding is a problem. */
export const closeDirection: ReversalStage = Effect.fnUntraced(function*(reversal, { stranded = [], unshared }) {
  const { flow, plan, request, sender, session } = reversal
  const names = plan.continued.map(({ source }) => source)
  const copied = request.stranded === "mirror" ? [...new Set(stranded.map(({ topic }) => topic))] : []
  const ofCopying = yield* finishCopying(reversal, plan, copied)
  const assertCutsUnchanged = watchTopics(sender.records, names)
  const cuts = new Map(listCurrentCuts(sender.records).map((cut) => [cut.topic, cut]))
  const topics = plan.continued.map((topic) => ({ ...topic, cut: cuts.get(topic.source) ?? topic.cut }))
  const directions = yield* readDirections(session.reader, plan.inventory, topics, yield* sender.read, unshared)
  const uncopied = yield* checkCopied(reversal, topics.filter(({ source }) => copied.includes(source)))
  const findings = [
    ...ofCopying.findings,
    ...uncopied,
    // The drain also names each topic that it was not meant to copy, so its errors only explain a failure.
    ...uncopied.length === 0 ? [] : ofCopying.errors,
    ...yield* checkProducers(reversal, plan)
  ]
  if (findings.some(({ severity }) => severity === "problem")) return { findings }

  reversal.onStep(`stopping the mirroring from "${flow.source}"`)
  yield* storeMissingPreexistingTopics(reversal)
  const assertOthersUnchanged = watchTopics(plan.inventory.records, [...plan.fresh, ...plan.dropped])
  const changes = yield* sender.order(Effect.fnUntraced(function*(records, version) {
    yield* assertCutsUnchanged(records)
    yield* assertOthersUnchanged(records)
    yield* cutDeletedTopics(reversal, plan, version)
    return [
      ...yield* planChange(records, "close", names, version),
      ...[...directions].map(([topic, direction]) => planClosing(topic, direction)),
      ...planOtherClosings(plan)
    ]
  }))
  const { processes, warnings } = yield* sender.send(changes)
  const unconfirmed = warnings.map((warning) => makeFinding("not-fenced", aboutFlow(flow.name), warning))
  return { findings: [...findings, ...unconfirmed], processes }
})
