/**
 * The leader's periodic group sync. Each pass lists the source's groups if that is due, syncs their offsets (sync/groups/groupSync.ts),
 * and renews the synced offsets on the target. The renewal also runs if the sync has failed, because it needs only the target.
 */
import { Effect, Result } from "effect"
import { offsetModeOf } from "../config/offsetMode.ts"
import { skipAvoidedBrokers } from "../kafka/wire/avoidedBrokers.ts"
import type { WireError } from "../kafka/wire/errors.ts"
import { groupFilter, type GroupSnapshot, makeGroupRefresh } from "../sync/groups/selectGroups.ts"
import { reportGroups } from "../sync/groups/groupMessages.ts"
import type { GroupOffset } from "../sync/groups/groupOffset.ts"
import { makeGroupPass, type RunGroupPass } from "../sync/groups/groupPass.ts"
import { makeOffsetRenewal, type RenewalScope } from "../sync/groups/offsetRenewal.ts"
import { UnchangedOffsets } from "../sync/groups/unchangedOffsets.ts"
import type { TranslatedFlow } from "./flowTranslator.ts"
import { type GroupSyncOptions, syncGroups } from "../sync/groups/groupSync.ts"
import { LAST_REFRESH, makePermission } from "../topics/permission.ts"
import type { CommandFollower } from "../flow/commands/follower.ts"
import { type ControlTask, mergeReports, NOTHING_TO_REPORT } from "../flow/control/tasks.ts"
import { yieldAfterSlice } from "../util/timeSlices.ts"
import { watchMirrors } from "../sync/groups/internalGroups.ts"
import { nowMs } from "../kafka/wire/retry.ts"
import { listStoredGroups, readStoredGroups } from "../flow/state/groups.ts"
import { listReachableGroups } from "../kafka/admin/groups.ts"
import { hasPartner, planTwoWay } from "../flow/state/homes.ts"
import { expectsPartner, NO_PAIRS, readPairs } from "../topics/twoWayPairs.ts"
import { makeHandOverReader } from "../sync/groups/handOvers.ts"

export interface GroupTaskOptions
  extends TranslatedFlow, Pick<GroupSyncOptions, "findIntact" | "synced" | "translator">
{
  /** onceover's own groups on the source. */
  readonly ownGroups: () => ReadonlySet<string>
  readonly follower: Pick<CommandFollower, "commands" | "withCommands">
  /** Ends a period in which the flow ran without its offset map. Group sync waits for that. */
  readonly endUnmapped: Effect.Effect<void, WireError>
  /** Called after each group sync. */
  readonly onGroups: (rows: ReadonlyArray<GroupOffset>) => void
}

export interface GroupTask extends ControlTask {
  /** Runs one more pass, for the failover check. */
  readonly passGroups: RunGroupPass
}

export const makeGroupTask = (options: GroupTaskOptions): GroupTask => {
  const { clusters, flow, follower, onGroups, topics } = options
  const groups = watchSourceGroups(options)
  const sync = toSyncOptions(options, groups.matches)
  const renew = makeOffsetRenewal(flow.name, clusters.target, follower.withCommands)
  /** Source topics by target topic, including the target topics that transforms chose. */
  const syncedTopics = new Map<string, string>()

  const syncOnce = Effect.gen(function*() {
    const snapshot = yield* groups.refreshIfDue
    yield* options.endUnmapped
    const { rows } = yield* syncGroups(sync, snapshot)
    // Each of these steps takes a while with thousands of groups.
    yield* yieldAfterSlice
    sync.unchanged?.remember(rows)
    for (const { targetTopic, topic } of rows) syncedTopics.set(targetTopic, topic)
    yield* yieldAfterSlice
    onGroups(rows.filter(({ closed }) => closed !== true))
    yield* yieldAfterSlice
    return reportGroups(options.config.path, flow, rows, snapshot.unreachable)
  })

  const readRenewalScope = (): RenewalScope => ({
    isSynced: groups.makeRenewalFilter(),
    sourceTopics: new Map([...syncedTopics, ...topics().map(({ source, target }) => [target, source] as const)])
  })

  const pass = Effect.gen(function*() {
    if (flow.offsets.syncGroups && (yield* storeNewPairs(options))) sync.unchanged?.forget()
    if (sync.topics().length === 0) {
      onGroups([])
      yield* options.synced.withheld.flush()
      return NOTHING_TO_REPORT
    }
    const result = yield* Effect.result(syncOnce)
    // The source may have died, and a forced failover then needs the last translations.
    if (Result.isFailure(result)) yield* options.synced.withheld.flush()
    const unrenewed = flow.offsets.syncGroups ? yield* renew(readRenewalScope) : []
    return mergeReports(yield* Effect.fromResult(result), { changed: 0, findings: unrenewed })
  }).pipe(skipAvoidedBrokers)

  // It shares the translator with group sync, which would wait whenever it waits for a broker.
  const passGroups: RunGroupPass = (request) => {
    const { findIntact, readHandOvers, synced, translator } = sync
    const own = groups.listOfMirrors()
    const opened = { flow, clusters, translator, synced, findIntact, readHandOvers, topics: topics(), own }
    return skipAvoidedBrokers(makeGroupPass(opened)(request))
  }
  return { name: "groups", intervalMs: flow.offsets.syncGroupsIntervalMs, pass, passGroups }
}

/**
 * Stores that a flow of another file has begun to mirror a topic back, and returns whether one has. That permits group sync in a topic
 * that others use, and outdates the offsets that it has synced. A failure changes nothing, and the pass reports its cause.
 */
const storeNewPairs = Effect.fnUntraced(function*(options: GroupTaskOptions) {
  const { controlLog, flow, follower, synced, topics } = options
  const unpaired = topics().filter(({ source }) =>
    follower.commands.may("groups", source) && !hasPartner(controlLog.cached(), source)
  )
  const pairs = expectsPartner(flow) ? yield* readPairs(options, unpaired, controlLog.cached()) : NO_PAIRS
  yield* synced.write(
    [...pairs].flatMap(([topic, { obstacle, partner }]) =>
      planTwoWay(controlLog.cached(), topic, { partner, obstacle: obstacle?.reason ?? null })
    )
  )
  return pairs.size > 0
}, Effect.orElseSucceed(() => false))

const listPermittedTopics = ({ controlLog, follower, topics }: GroupTaskOptions) => {
  const may = makePermission(controlLog.cached(), follower.commands)
  return topics().filter((topic) => may("groups", topic, LAST_REFRESH))
}

/**
 * Returns a function that forgets the groups which neither cluster has. While the target has a group's offsets, the flow must know
 * who has committed them. A listing may omit a group whose coordinator is moving, so two in a row must lack it.
 */
const makeGroupExpiry = ({ clusters: { target }, controlLog, synced }: GroupTaskOptions) => {
  let absent: ReadonlySet<string> = new Set()
  return Effect.fnUntraced(function*(onSource: ReadonlySet<string>) {
    const others = listStoredGroups(controlLog.cached()).difference(onSource)
    const onTarget = others.size === 0 ? null : yield* listReachableGroups(target)
    const before = absent
    absent = onTarget?.unreachable.size === 0 ? others.difference(onTarget.groups) : new Set()
    yield* synced.retain({ synced: onSource, gone: absent.intersection(before) })
  })
}

/** Keeps the list of the source's selected groups, without those through which this flow or another one mirrors. */
const watchSourceGroups = (options: GroupTaskOptions) => {
  const { clusters: { source, target }, flow: { offsets: settings }, ownGroups, topics } = options
  const expireGroups = makeGroupExpiry(options)
  const findOtherMirrors = watchMirrors(target, topics)
  let ofOtherMirrors: ReadonlySet<string> = new Set()
  const listOfMirrors = () => ofOtherMirrors.union(ownGroups())
  /** Computed once per refresh, not per group: there may be thousands of groups and of control records. */
  let excluded: ReadonlySet<string> = new Set()
  const matches = groupFilter(settings.groups, settings.groupsExclude, () => excluded)
  const list = makeGroupRefresh({ source, matches, topics: () => listPermittedTopics(options) }, { isBackground: true })
  let last: { readonly snapshot: GroupSnapshot; readonly atMs: number } | null = null

  const refreshIfDue = Effect.gen(function*() {
    const atMs = yield* nowMs
    if (last?.snapshot.unreachable.size === 0 && atMs - last.atMs < settings.refreshGroupsIntervalMs) {
      return last.snapshot
    }
    excluded = listOfMirrors()
    const found = yield* list
    ofOtherMirrors = yield* findOtherMirrors(found.groups)
    last = { snapshot: { ...found, groups: found.groups.filter(({ id }) => !ofOtherMirrors.has(id)) }, atMs }
    if (found.unreachable.size === 0) yield* expireGroups(new Set(found.groups.map(({ id }) => id)))
    return last.snapshot
  })

  /** A group that the source has deleted may expire. A leader that has never reached the source renews all selected groups. */
  const makeRenewalFilter = (): RenewalScope["isSynced"] => {
    const onSource = last && new Set(last.snapshot.groups.map(({ id }) => id))
    const { findLocalVerdict } = readStoredGroups(options.controlLog.cached())
    return ({ id }) => (onSource?.has(id) ?? matches(id)) && findLocalVerdict(id) === undefined
  }
  return { listOfMirrors, makeRenewalFilter, matches, refreshIfDue }
}

const toSyncOptions = (options: GroupTaskOptions, matches: GroupSyncOptions["matches"]): GroupSyncOptions => {
  const { clusters, findIntact, flow, follower, synced, translator } = options
  const settings = flow.offsets
  // A transform may route the next record to a topic in which a group has no offset yet. Offset syncs use each pass's snapshot.
  const needsFullPasses = flow.transforms.length > 0 || settings.offsetSyncs
  return {
    ...clusters,
    translator,
    synced,
    findIntact,
    readHandOvers: makeHandOverReader(options.config, flow, clusters.source),
    hasEqualOffsets: offsetModeOf(flow).keepsOffsets,
    includesMoved: false,
    policy: "background",
    unchanged: needsFullPasses ? undefined : new UnchangedOffsets(clusters.target, () => follower.commands),
    commit: settings.syncGroups,
    topics: () => listPermittedTopics(options),
    withCommands: follower.withCommands,
    matches
  }
}
