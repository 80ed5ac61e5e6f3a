/** `onceover pause` and `onceover resume`. They need the source only to look up a topic that the flow has not seen yet. */
import { Effect } from "effect"
import { oppositeOf } from "../../config/reverseFlow.ts"
import type { ResolvedConfig, ResolvedFlow } from "../../config/types.ts"
import type { TopicState } from "../../metrics/status.ts"
import { makeCommand } from "../../flow/findings/commandText.ts"
import { planStates, readCommands } from "../../flow/state/flowCommands.ts"
import { CommandError, refuse, type SendResult } from "../../flow/commands/sender.ts"
import { findVersion } from "../../flow/control/orderedRecords.ts"
import type { ControlRecords } from "../../flow/control/recordKind.ts"
import { makeFileFilter } from "../../topics/naming.ts"
import { listTopics } from "../../util/plural.ts"
import { planResumeCuts, type ResumeCuts } from "../session/send/resumeCuts.ts"
import {
  applyInFlows,
  type FlowPlan,
  inFlow,
  selectDirections,
  type Selection,
  unknownTopicError
} from "../selection.ts"
import { hasSelection, listClosedTopics } from "../../flow/state/directions.ts"
import { nextState, toTopicState } from "../../flow/state/topicStates.ts"
import { type Advice, describeFinding } from "../../flow/findings/finding.ts"
import { openSession, openTargetSession, type SendingSession, startSending } from "../session/flowSession.ts"
import { readMapping } from "../session/read/flowParts.ts"
import { allowWrites, blockResumed } from "../session/send/standbyAccess.ts"
import { undoAppendTime } from "../session/send/timestampType.ts"
import { hasPartner } from "../../flow/state/homes.ts"
import { readIdentities } from "../../flow/state/identities.ts"

export interface PauseResult extends SendResult {
  readonly flow: string
  /** The topics that the command named. Null: the whole flow. */
  readonly topics: ReadonlyArray<string> | null
  /** Every topic of the flow that is paused now. */
  readonly pausedTopics: ReadonlyArray<string>
  /** Those of them that are promoted. */
  readonly promotedTopics: ReadonlyArray<string>
  /** What the operator should know about the result. */
  readonly notes: ReadonlyArray<string>
  /** The same, with the remedies as data. */
  readonly noteDetails: ReadonlyArray<Advice>
}

export interface PauseRequest extends Selection {
  /** `resume` only: group sync may move groups past the records of the target's own producers. */
  readonly passOver?: boolean
}

export interface PauseReport {
  readonly command: "pause" | "resume"
  readonly flows: ReadonlyArray<PauseResult>
}

type Command = Pick<PauseReport, "command"> & { readonly passOver: boolean }

const listNameableTopics = (records: ControlRecords): ReadonlySet<string> =>
  new Set([...readIdentities(records).keys(), ...readCommands(records).namedTopics])
    .difference(new Set(listClosedTopics(records)))

const listSourceTopics = (config: ResolvedConfig, flow: ResolvedFlow) =>
  openSession({ config, flow }).pipe(
    Effect.flatMap((session) => readMapping(session)),
    Effect.map(({ topics, unclaimed }) =>
      [...topics, ...unclaimed.map(({ topic }) => topic)].map(({ source }) => source)
    ),
    Effect.scoped
  )

const NO_CUTS: ResumeCuts = { before: [], after: [], withOwnRecords: [] }

const listInState = (records: ControlRecords, states: ReadonlyArray<TopicState>): ReadonlyArray<string> => {
  const { stateOf } = readCommands(records)
  return [...listNameableTopics(records)].filter((topic) => states.includes(toTopicState(stateOf(topic)))).sort()
}

const describeEffects = (
  { path }: ResolvedConfig,
  { name, target }: ResolvedFlow,
  { command, passOver }: Command,
  { promoted, records }: { readonly promoted: ReadonlyArray<string>; readonly records: ControlRecords },
  { withOwnRecords }: ResumeCuts
): ReadonlyArray<Advice> => {
  const notes: Array<Advice> = []
  if (promoted.length > 0) {
    const isTwoWay = promoted.every((topic) => hasPartner(records, topic))
    const message = command === "pause"
      ? `still promoted: ${listTopics(promoted)}`
      : isTwoWay
      ? `no longer promoted, and mirrored both ways again: ${listTopics(promoted)}. Their groups stay on "${target}"`
      : `no longer promoted, and mirrored again: ${listTopics(promoted)}. Stop the producers on "${target}"`
    notes.push({ message, remedies: [] })
  }
  if (passOver) {
    const message =
      `group sync may now move groups past the records that were produced on "${target}". They stay there, so a group that has not yet passed them still reads them. reverse does not copy them`
    notes.push({ message, remedies: [] })
  } else if (withOwnRecords.length > 0) {
    const topics = listTopics(withOwnRecords)
    const resume = makeCommand("resume", path, { flow: name, topic: withOwnRecords, "pass-over": true })
    notes.push({
      message:
        `records were produced to ${topics} on "${target}". A group that has not read them is not moved past them`,
      remedies: [{ text: "To let group sync move the groups past them", command: resume }]
    })
  }
  return notes
}

const openFlow = Effect.fnUntraced(
  function*(config: ResolvedConfig, flow: ResolvedFlow, offersWayBack: boolean = false) {
    const session = yield* startSending(yield* openTargetSession({ config, flow, offersWayBack }))
    const { sender } = session
    const known = new Set([...listNameableTopics(sender.records)].filter(makeFileFilter(config, flow)))
    return { flow, session, sender, known }
  }
)

const unblockResumed = (session: SendingSession, isSelected: (topic: string) => boolean) => {
  const { flow, sender } = session
  const { may } = readCommands(sender.records)
  return Effect.mapError(
    allowWrites(session, "source", (topic) => isSelected(topic) && may("acls", topic)),
    ({ message }) =>
      new CommandError({
        what:
          `the topics are resumed, but applications still cannot write to them on "${flow.source}": ${message}. Run resume again`
      })
  )
}

/** `own`: the flow's topics that the command names. Null: the whole flow. */
const planPause = Effect.fnUntraced(function*(
  config: ResolvedConfig,
  { flow, sender, session }: Effect.Success<ReturnType<typeof openFlow>>,
  own: ReadonlyArray<string> | null,
  { command, passOver }: Command
) {
  const isInFile = makeFileFilter(config, flow)
  const isSelected = (topic: string): boolean => own?.includes(topic) ?? isInFile(topic)
  const planCuts = (records: ControlRecords) =>
    command === "pause"
      ? Effect.succeed(NO_CUTS)
      : planResumeCuts(session, records, { isSelected, named: own ?? [], passOver })
  let cuts: ResumeCuts = yield* planCuts(sender.records)
  let promoted: ReadonlyArray<string> = []
  // Commands take consecutive versions. This one gets the next version unless another command is stored first.
  const expectedVersion = findVersion(sender.records).version + 1
  const apply = Effect.gen(function*() {
    const findings = command === "resume" ? yield* blockResumed(session, isSelected) : []
    if (command === "resume") yield* undoAppendTime(session, isSelected)
    const changes = yield* sender.order(Effect.fnUntraced(function*(records, version) {
      const { stateOf } = readCommands(records)
      const refused = own?.find((topic) => nextState(stateOf(topic), command) === null)
      if (refused !== undefined) return yield* refuse(`another command has reversed ${refused} meanwhile`)
      const isPlanOutdated = version !== expectedVersion
      if (isPlanOutdated) cuts = yield* planCuts(records)
      promoted = listInState(records, ["promoted"]).filter(isSelected)
      yield* sender.write(cuts.before)
      const unselected = own === null ? [...listNameableTopics(records)].filter((topic) => !isInFile(topic)) : []
      return planStates(records, { command, topics: own ?? [], isWholeFlow: own === null, unselected }, version)
    }))
    const sent = yield* sender.send([...changes, ...cuts.after])
    if (command === "resume") yield* unblockResumed(session, isSelected)
    const noteDetails = [
      ...describeEffects(config, flow, { command, passOver }, { promoted, records: sender.records }, cuts),
      ...findings
    ]
    return {
      flow: flow.name,
      topics: own,
      ...sent,
      pausedTopics: listInState(sender.records, ["paused", "promoted"]).filter(isInFile),
      promotedTopics: listInState(sender.records, ["promoted"]).filter(isInFile),
      notes: noteDetails.map(describeFinding),
      noteDetails
    }
  })
  return { flow, apply }
})

/** New topics may belong to a direction that has no topic now. Its target may be down, so a failure is only a note. */
const coverNewTopics = (config: ResolvedConfig, flow: ResolvedFlow, request: Command, result: PauseResult) =>
  openFlow(config, oppositeOf(flow)).pipe(
    Effect.flatMap((opened) => planPause(config, opened, null, request)),
    Effect.flatMap(({ apply }) => apply),
    Effect.match({
      onSuccess: (other): ReadonlyArray<PauseResult> => [result, other],
      onFailure: ({ message }) => {
        const note = `the command does not cover new topics on "${flow.target}" yet: ${message}. Run it again later`
        return [{ ...result, notes: [...result.notes, note] }]
      }
    })
  )

/** Checks every flow before it changes one. */
export const setPaused = Effect.fnUntraced(function*(
  config: ResolvedConfig,
  command: PauseReport["command"],
  { flow: name, passOver = false, topics }: PauseRequest
) {
  const offersWayBack = command === "resume"
  const flows = yield* selectDirections(config, name, topics ?? undefined, { offersWayBack })
  const opened = yield* Effect.forEach(flows, (flow) => inFlow(flow, openFlow(config, flow, offersWayBack)), {
    concurrency: "unbounded"
  })
  const findUnknown = () => topics?.find((topic) => opened.every(({ known }) => !known.has(topic)))
  if (findUnknown() !== undefined) {
    for (const { flow, known } of opened) {
      for (const topic of yield* inFlow(flow, listSourceTopics(config, flow))) known.add(topic)
    }
  }
  const unknown = findUnknown()
  if (unknown !== undefined) return yield* unknownTopicError(flows, unknown)
  const plans: Array<FlowPlan<PauseResult>> = []
  for (const one of opened) {
    const own = topics?.filter((topic) => one.known.has(topic)) ?? null
    if (own?.length !== 0) plans.push(yield* inFlow(one.flow, planPause(config, one, own, { command, passOver })))
  }
  const lacksNewTopics = ({ flow, sender }: typeof opened[number]): boolean =>
    topics === null && !(flow.reverses !== undefined && flow.name === name) && !hasSelection(flow, sender.records) &&
    flows.every((other) => other.name !== oppositeOf(flow).name)
  const results = yield* Effect.forEach(yield* applyInFlows(plans), (result) => {
    const one = opened.find((other) => other.flow.name === result.flow && lacksNewTopics(other))
    return one === undefined
      ? Effect.succeed([result])
      : coverNewTopics(config, one.flow, { command, passOver }, result)
  })
  return { command, flows: results.flat() } satisfies PauseReport
}, Effect.scoped)
