/**
 * `onceover reverse`: mirrors promoted topics the other way. It checks every flow, closes the old direction, and opens the new
 * one. The closing record holds all that the opening needs, so an interrupted run is finished by running it again.
 */
import { Effect } from "effect"
import { listDirections, oppositeOf, whyIrreversible } from "../../config/reverseFlow.ts"
import type { ResolvedConfig } from "../../config/types.ts"
import { formatCommand } from "../../mirror/commands/commandText.ts"
import { listCurrentCuts } from "../../mirror/commands/cuts.ts"
import type { Direction } from "../../mirror/commands/directions.ts"
import { planStates, readCommands } from "../../mirror/commands/flowCommands.ts"
import { CommandError, nameProcesses, openSender } from "../../mirror/commands/sender.ts"
import { nextState, type StateCommand } from "../../mirror/commands/topicStates.ts"
import { connectFlow } from "../../mirror/connect.ts"
import {
  type ControlRecords,
  DirectionRecord,
  PauseRecord,
  PromotedRecord,
  SourceTopicRecord
} from "../../mirror/control/records.ts"
import { listTopics, pluralize } from "../../util/plural.ts"
import { listStoredTopics, readMirroredTopics } from "../operate/mirroredTopics.ts"
import { refuse, selectFlows, unknownTopicError } from "../operate/selection.ts"
import { drain } from "../promote/drain.ts"
import { handOver } from "../promote/handOver.ts"
import { findActiveProducers, QUIET_PERIOD, readSourceEnds } from "../../mirror/failover/sourceEnds.ts"
import { findCompacted } from "../../mirror/failover/stranded.ts"
import { describeFinding } from "../../mirror/findings/finding.ts"
import { beginRun } from "../operate/commandRun.ts"
import {
  BY_HAND,
  checkForeignRecords,
  checkOpposite,
  checkTopics,
  countStranded,
  type CutTopic,
  type Promotion
} from "./checks.ts"
import { planDirection, prepareDirection } from "./openings.ts"
import type { ReversedFlow, ReverseReport, ReverseRequest, StrandedPartition } from "./report.ts"

const turnOf = (records: ControlRecords, topic: string): number => DirectionRecord.get(records, [topic])?.turn ?? 0

const changedMeanwhile = (topics: ReadonlyArray<string>): CommandError =>
  new CommandError({ what: `another command has changed ${listTopics(topics)} meanwhile` })

/** The reversal of one direction, `promotion.flow`. Its draft collects the problems. */
const prepareReversal = Effect.fnUntraced(function*(promotion: Promotion, request: ReverseRequest) {
  const { config, draft, flow, isSelected, onStep, onWait } = promotion
  const opposite = oppositeOf(flow)
  const [clusters, oppositeClusters] = [yield* connectFlow(config, flow), yield* connectFlow(config, opposite)]
  const sender = yield* openSender(clusters, flow.name, onWait)
  const oppositeSender = yield* openSender(oppositeClusters, opposite.name, onWait)
  const { stateOf } = readCommands(sender.records)
  const stored = listStoredTopics(flow, sender.records).filter(({ source }) => isSelected(source))
  const promoted = stored.filter(({ source }) => nextState(stateOf(source), "copy stranded") !== null)
  const names = promoted.map(({ source }) => source)
  draft.topics = names
  /** Closed here, but not yet open there. */
  const listUnopened = (): ReadonlyMap<string, Direction> =>
    new Map(
      DirectionRecord.list(sender.records).flatMap(([[topic], direction]) =>
        isSelected(topic) && !direction.isOpen && direction.turn > turnOf(oppositeSender.records, topic)
          ? [[topic, direction]]
          : []
      )
    )
  const result = {
    topics: [...names, ...listUnopened().keys()],
    reversed: false,
    stranded: [] as ReadonlyArray<StrandedPartition>,
    processes: [] as ReadonlyArray<string>
  }
  let topics: ReadonlyArray<CutTopic> = []
  let ends = yield* readSourceEnds(clusters.source, [])

  /** An interrupted command may have left a topic without its cut. */
  const readCuts = Effect.gen(function*() {
    const mirrored = yield* readMirroredTopics(clusters.target, flow, promoted, yield* sender.read)
    const cuts = new Map(listCurrentCuts(sender.records).map((cut) => [cut.topic, cut]))
    const uncut = promoted.filter(({ source }) => !cuts.has(source))
    for (const cut of uncut.flatMap((topic) => mirrored.cutsOf(topic, Infinity))) cuts.set(cut.topic, cut)
    topics = topics.map((topic) => ({ ...topic, cut: cuts.get(topic.source) ?? topic.cut }))
    return { mirrored, cuts }
  })
  const planDirections = Effect.flatMap(readCuts, ({ mirrored }) =>
    Effect.forEach(topics, (topic) =>
      Effect.map(
        planDirection(clusters.target, mirrored, sender.records, topic, ends.high),
        (direction) => DirectionRecord.make([topic.source], direction)
      )))
  const checkProducers = Effect.gen(function*() {
    draft.problems.push(
      ...findActiveProducers(flow.source, ends, yield* readSourceEnds(clusters.source, topics)).map(describeFinding)
    )
  })

  const check = Effect.gen(function*() {
    yield* sender.assertSupported
    const older = (yield* sender.processes)?.filter(({ hasStates }) => !hasStates) ?? []
    if (older.length > 0) {
      draft.problems.push(`an older release runs this flow (${nameProcesses(older)}). Upgrade or stop it`)
    }
    if (names.length === 0) return
    onStep("checking the topics")
    topics = yield* checkTopics(promotion, clusters, sender.records, (yield* readCuts).cuts)
    if (draft.problems.length > 0) return
    ends = yield* readSourceEnds(clusters.source, topics)
    yield* Effect.all([checkOpposite(promotion), Effect.sleep(QUIET_PERIOD)], { concurrency: 2 })
    yield* checkProducers
    if (draft.problems.length > 0) return
    result.stranded = yield* countStranded(promotion, clusters, sender.records, topics, ends.high)
    const stranded = [...new Set(result.stranded.map(({ topic }) => topic))]
    const compacted = stranded.length === 0 || request.stranded === "leave"
      ? []
      : yield* findCompacted([clusters.source, clusters.target], stranded)
    const count = pluralize(result.stranded.reduce((sum, { records }) => sum + records, 0), "stranded record")
    const command = formatCommand("reverse", config.path, { flow: request.flow, topic: request.topics })
    const leave = `To keep them on "${flow.source}" only, where no group reads them, run ${command} --stranded leave`
    if (compacted.length > 0) {
      draft.problems.push(
        `"${flow.source}" has ${count}. They cannot follow the newer ones in ${
          listTopics(compacted)
        }, which may be compacted. ${leave}`
      )
    } else if (stranded.length > 0 && request.stranded === null) {
      draft.problems.push(
        `"${flow.source}" has ${count}, which never reached "${flow.target}". To copy them there, after the newer records, run ${command} --stranded mirror. ${leave}`
      )
    }
    if (draft.problems.length > 0) return
    yield* checkForeignRecords(promotion, names)
    yield* planDirections
  })

  const versionOf = (records: ControlRecords) => names.map((topic) => PromotedRecord.get(records, [topic])).join()
  const planChange =
    (command: StateCommand, changed: ReadonlyArray<string>, expected: string) =>
    (records: ControlRecords, version: number) => {
      const { stateOf: stateNow } = readCommands(records)
      return versionOf(records) === expected && changed.every((topic) => nextState(stateNow(topic), command) !== null)
        ? Effect.succeed(planStates(records, { command, topics: changed, isWholeFlow: false }, version))
        : Effect.fail(changedMeanwhile(changed))
    }
  const checkedAt = versionOf(sender.records)

  const close = Effect.gen(function*() {
    const copied = request.stranded === "mirror" ? [...new Set(result.stranded.map(({ topic }) => topic))] : []
    if (copied.length > 0) {
      yield* Effect.flatMap(sender.order(planChange("copy stranded", copied, checkedAt)), sender.send)
      draft.warnings.push(...(yield* drain(promotion)).map(describeFinding))
    }
    const expected = copied.length > 0 ? versionOf(sender.records) : checkedAt
    const { findings } = yield* handOver(promotion, {
      topics: names,
      isWholeFlow: false,
      target: clusters.target,
      sender,
      beforeStoring: (records) => versionOf(records) === expected ? Effect.void : Effect.fail(changedMeanwhile(names))
    })
    for (const one of findings) draft[one.severity === "problem" ? "problems" : "warnings"].push(describeFinding(one))
    const promotedAt = versionOf(sender.records)
    const directions = yield* planDirections
    if (copied.length > 0) {
      const left = yield* countStranded(promotion, clusters, sender.records, topics, ends.high)
      if (left.length > 0) {
        draft.problems.push(`could not copy all stranded records of ${listTopics(left.map(({ topic }) => topic))}`)
      }
    }
    yield* checkProducers
    if (draft.problems.length > 0) return
    onStep(`stopping the mirroring from "${flow.source}"`)
    const changes = yield* sender.order((records, version) =>
      Effect.map(planChange("close", names, promotedAt)(records, version), (states) => [...states, ...directions])
    )
    const { processes, warnings } = yield* sender.send(changes)
    result.processes = processes
    draft.warnings.push(...warnings)
  })

  const open = Effect.gen(function*() {
    onStep(`opening flow ${opposite.name}`)
    yield* Effect.all([sender.read, oppositeSender.read])
    const unopened = listUnopened()
    if (unopened.size > 0) yield* prepareDirection(opposite, oppositeClusters, oppositeSender, unopened)
    const changes = yield* oppositeSender.order((records, version) => {
      const due = [...unopened].filter(([topic, { turn }]) => turn > turnOf(records, topic))
      // A promotion of the whole flow has paused the topics that appear later. The known ones keep their state.
      const isAllBack = request.topics === null && due.length > 0 && PauseRecord.get(records, []) === true
      const { may } = readCommands(records)
      const stopped = SourceTopicRecord.list(records).map(([[topic]]) => topic)
        .filter((topic) => !unopened.has(topic) && !may("records", topic))
      return Effect.succeed([
        ...isAllBack ? stopped.map((topic) => PauseRecord.make([topic], true)) : [],
        ...planStates(records, { command: "open", topics: due.map(([topic]) => topic), isWholeFlow: false }, version),
        ...due.map(([topic, direction]) => DirectionRecord.make([topic], { ...direction, isOpen: true })),
        ...isAllBack ? [PauseRecord.tombstone([])] : []
      ])
    })
    result.reversed = true
    const { processes } = yield* oppositeSender.send(changes)
    result.processes = [...new Set([...result.processes, ...processes])]
  })

  const apply = Effect.gen(function*() {
    if (names.length > 0) yield* close
    if (draft.problems.length === 0) yield* open
  })
  const others = stored.map(({ source }) => source).filter((topic) => !names.includes(topic))
  return { check, apply, result, others, isReversed: (topic: string) => turnOf(sender.records, topic) > 0 }
})

/** Fails, before it changes anything, if there is nothing to reverse. Other problems are in the report. */
export const reverseService = (
  config: ResolvedConfig,
  request: ReverseRequest,
  onProgress: (line: string) => void = () => {}
): Effect.Effect<ReverseReport, { readonly message: string }> =>
  Effect.scoped(Effect.gen(function*() {
    const { dryRun, stranded, topics } = request
    const selected = selectFlows(config, request.flow).map((flow) => flow.reverses ?? flow)
    const directions = selected.flatMap((flow) => flow.replicationPolicy === "identity" ? listDirections(flow) : [])
    const [first] = selected
    if (directions.length === 0 && first !== undefined) {
      return yield* refuse(`flow ${first.name} cannot be reversed, because ${whyIrreversible(first)}. ${BY_HAND}`)
    }
    const all = yield* Effect.forEach(
      directions,
      Effect.fnUntraced(function*(flow) {
        const draft: Promotion["draft"] = { topics: [], problems: [], warnings: [] }
        const { watch, ...promotion } = { ...beginRun(config, flow, onProgress), draft }
        const run = <R>(work: Effect.Effect<void, { readonly message: string }, R>) =>
          Effect.catch(
            watch(work),
            ({ message }) => Effect.sync(() => void draft.problems.push(...message.split("\n")))
          )
        const whole = { ...promotion, isSelected: (topic: string) => topics?.includes(topic) ?? true }
        return { flow, run, draft: promotion.draft, ...yield* watch(prepareReversal(whole, request)) }
      })
    )
    const known = new Set(all.flatMap(({ others, result }) => [...others, ...result.topics]))
    const [unknown] = new Set(topics).difference(known)
    if (unknown !== undefined) return yield* unknownTopicError(selected, unknown)
    const affected = all.filter(({ result }) => result.topics.length > 0)
    const unpromoted = all.flatMap(({ isReversed, others }) => others.filter((topic) => !isReversed(topic)))
    const repeated = affected.length > 0 ? [] : all.filter(({ isReversed, others }) => others.some(isReversed))
    if (affected.length + repeated.length === 0 || (topics !== null && unpromoted.length > 0)) {
      return yield* refuse(
        `only promoted topics can be reversed${
          unpromoted.length === 0 ? "" : `, not ${listTopics(unpromoted)}`
        }. Run promote first`
      )
    }
    for (const { check, run } of affected) yield* run(check)
    if (!dryRun && affected.every(({ draft }) => draft.problems.length === 0)) {
      for (const { apply, run } of affected) yield* run(apply)
    }
    const flows = [
      ...affected.map(({ draft: { problems, warnings }, flow, result }) => ({
        flow: oppositeOf(flow),
        ...result,
        repeated: false,
        problems,
        warnings
      })),
      ...repeated.map(({ flow, isReversed, others, result }) => ({
        flow,
        ...result,
        topics: others.filter(isReversed),
        reversed: true,
        repeated: true,
        problems: [],
        warnings: []
      }))
    ].map(({ flow: { name, source, target }, ...rest }): ReversedFlow => ({ name, source, target, ...rest }))
    const next = [...new Set(flows.map(({ target }) => target))]
      .map((to) => formatCommand("promote", config.path, { flow: request.flow, topic: topics, to }))
    const ok = flows.every(({ problems }) => problems.length === 0)
    return { ok, dryRun, stranded, next, flows }
  }))
