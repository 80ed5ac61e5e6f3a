/**
 * The planned failover of one flow: check that the source's clients have stopped, drain, verify, move the groups, pause.
 * The first step with a problem ends it, so the topics are paused only if the target is complete. A dry run performs every
 * check instead, and writes nothing.
 */
import { Effect } from "effect"
import { hasActiveMembers } from "../../group/groupType.ts"
import { readCommands } from "../../mirror/commands/flowCommands.ts"
import { CommandError } from "../../mirror/commands/sender.ts"
import { connectFlow, type FlowClusters } from "../../mirror/connect.ts"
import { runFlow } from "../../mirror/flow/flow.ts"
import { runService } from "../../mirror/service.ts"
import { isHeartbeats } from "../../mirror/topics/naming.ts"
import { readTopicMapping } from "../../mirror/topics/readMapping.ts"
import { listTopics, pluralize } from "../../util/plural.ts"
import type { VerifiedFlow } from "../verify/report.ts"
import { verifyService } from "../verify/verify.ts"
import { findActiveGroups, findUnmovedGroups, syncPromotedGroups } from "./groups.ts"
import { assertCanPause, pauseTopics } from "./pause.ts"
import { findActiveProducers, readSourceEnds } from "./producers.ts"
import { describeNeverRun, type PreparePromotion, type Promotion } from "./promotion.ts"
import { copySchemas, releaseSubjects } from "./schemas.ts"

/** The shortest time for which the source topics must not grow. */
const QUIET_PERIOD = "2 seconds"

/** MirrorMaker 2's heartbeat topics never stop growing, and no application depends on them. */
const isSelected = ({ flow, request: { topics } }: Promotion, topic: string): boolean =>
  topics !== null
    ? topics.includes(topic)
    : !isHeartbeats(topic, flow.replicationPolicySeparator)

const readTopics = (promotion: Promotion, clusters: FlowClusters) =>
  Effect.scoped(
    Effect.map(readTopicMapping(promotion.config, promotion.flow, clusters), ({ controlLog, found, topics }) => ({
      records: controlLog.cached(),
      all: topics,
      /** Includes recreated topics that wait for the operator, which `verify` reports. */
      names: found.map(({ topic }) => topic.source).filter((name) => isSelected(promotion, name)),
      topics: topics.filter(({ source }) => isSelected(promotion, source))
    }))
  )

/** Runs the flow in this process until it has caught up. Returns what it could not mirror. */
const drain = ({ config, draft, flow, onStep }: Promotion): Effect.Effect<ReadonlyArray<string>> =>
  Effect.suspend(() => {
    onStep("mirroring the remaining records")
    draft.drained = true
    // The flow still sees the file's other flows, to detect loops. A service may be using the port and the instance id.
    const whole = { ...config, instanceId: null }
    return runService(
      { ...whole, http: null, flows: [flow] },
      { untilCaughtUp: true },
      (_, handle) => runFlow(whole, handle)
    )
      .pipe(Effect.match({ onSuccess: () => [], onFailure: ({ message }) => message.split("\n") }))
  })

const verify = (promotion: Promotion): Effect.Effect<VerifiedFlow | null> =>
  Effect.suspend(() => {
    const { config, flow, onStep } = promotion
    onStep("comparing source and target")
    const topics = { test: (topic: string) => isSelected(promotion, topic) }
    const options = { flow: flow.name, topics, from: null, to: null, sample: null }
    return Effect.map(verifyService(config, options, () => {}), ({ flows }) => flows[0] ?? null)
  })

const countBacklog = (verified: VerifiedFlow | null): number =>
  verified?.partitions.reduce((sum, { backlog }) => sum + backlog, 0) ?? 0

/** `paused`: the promoted topics that are paused already. */
const drainAndVerify = (promotion: Promotion, { source }: FlowClusters, paused: ReadonlySet<string>) =>
  Effect.gen(function*() {
    const { draft, flow, request: { dryRun } } = promotion
    const canDrain = flow.enabled && paused.size < draft.topics.length
    const isRunning = yield* hasActiveMembers(source, flow.groupId)
    let missed = canDrain && !dryRun && !isRunning ? yield* drain(promotion) : []
    // `verify` waits for a running service.
    let verified = yield* verify(promotion)
    if (canDrain && !dryRun && isRunning && countBacklog(verified) > 0) {
      // The members may belong to a killed process, such as an earlier run of this command.
      missed = yield* drain(promotion)
      verified = yield* verify(promotion)
    }
    draft.verified = verified
    const lagging = new Set(verified?.partitions.flatMap((one) => one.backlog > 0 ? one.sourceTopics : []))
    const stopped = flow.enabled ? lagging.intersection(paused) : lagging
    const backlog = `${pluralize(countBacklog(verified), "record is", "records are")} not mirrored`
    const problems: Array<string> = []
    if (verified?.equal !== true) {
      problems.push(
        `${
          verified?.problem ?? "verify found differences, or could not compare a partition"
        }; repair the target, or accept its state with --force`
      )
    }
    if (stopped.size > 0) {
      const remedy = flow.enabled ? "paused: run resume" : "in a disabled flow: enable it"
      problems.push(`${backlog}, and ${listTopics([...stopped])} ${stopped.size === 1 ? "is" : "are"} ${remedy}`)
    } else if (lagging.size > 0) {
      if (dryRun) draft.warnings.push(`${backlog} yet; promote mirrors them first`)
      else problems.push(`${backlog} in ${listTopics([...lagging])}: run the flow, and fix what its status reports`)
    }
    // The drain also covers topics that are not promoted, so its errors alone prevent nothing.
    if (problems.length > 0) draft.problems.push(...problems, ...missed)
    else draft.warnings.push(...missed)
  })

const promote = (promotion: Promotion, clusters: FlowClusters, paused: ReadonlySet<string>) =>
  Effect.gen(function*() {
    const { draft, flow, onStep, request: { dryRun } } = promotion
    const mustStop = (): boolean => draft.problems.length > 0 && !dryRun
    // Topics are listed each time, because a producer may create a topic or a partition.
    const readEnds = Effect.flatMap(readTopics(promotion, clusters), ({ topics }) =>
      readSourceEnds(clusters.source, topics))

    onStep(`checking that the clients of "${flow.source}" have stopped`)
    yield* assertCanPause(promotion, clusters)
    const ends = yield* readEnds
    const [before] = yield* Effect.all([syncPromotedGroups(promotion, false), Effect.sleep(QUIET_PERIOD)], {
      concurrency: 2
    })
    const checkProducers = Effect.map(readEnds, (now) =>
      void draft.problems.push(...findActiveProducers(flow.source, ends, now)))
    if (!dryRun) {
      yield* checkProducers
      draft.problems.push(...findActiveGroups(flow.source, before))
    }
    if (mustStop()) {
      return
    }

    const { all } = yield* readTopics(promotion, clusters)
    yield* copySchemas(promotion, clusters, all, paused)
    if (mustStop()) {
      return
    }
    yield* drainAndVerify(promotion, clusters, paused)
    if (mustStop()) {
      return yield* checkProducers
    }

    onStep(dryRun ? "translating group offsets" : "moving the groups")
    const moved = yield* syncPromotedGroups(promotion, !dryRun)
    draft.offsets = moved.rows
    draft.groups = moved.groups.map(({ id, kind }) => ({ id, kind }))
    draft.warnings.push(...moved.warnings)
    draft.problems.push(...findActiveGroups(flow.source, moved, before))
    // Offsets in a backlog may have no translation until it is drained.
    const unmoved = countBacklog(draft.verified) > 0 ? draft.warnings : draft.problems
    unmoved.push(...findUnmovedGroups(moved))
    yield* checkProducers
    if (!dryRun && draft.problems.length === 0) {
      yield* pauseTopics(promotion, clusters)
      yield* releaseSubjects(
        promotion,
        all.filter(({ source }) =>
          isSelected(promotion, source)
        )
      )
    }
  })

export const preparePlanned: PreparePromotion = (promotion) =>
  Effect.gen(function*() {
    const { config, draft, flow } = promotion
    const clusters = yield* Effect.mapError(connectFlow(config, flow), (error) =>
      error._tag === "ClusterUnusable" && error.end === "source"
        ? new CommandError({ what: `${error.message}. If the source is down, use promote --force` })
        : error)
    const { names, records } = yield* readTopics(promotion, clusters)
    draft.topics = names
    const commands = readCommands(records)
    const paused = new Set(names.filter((topic) =>
      commands.isPaused(topic)
    ))
    draft.paused = names.length > 0 && paused.size === names.length
    // A first start is the job of `run`, which may have to import MirrorMaker 2's offsets.
    return records.size === 0
      ? Effect.fail(new CommandError({ what: describeNeverRun(flow) }))
      : promote(promotion, clusters, paused)
  })
