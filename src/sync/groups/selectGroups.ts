/** Selects the source groups whose offsets are synced, and lists the end offsets that must be known before reading them. */
import { Effect } from "effect"
import { compilePatterns } from "../../config/pattern.ts"
import type { Cluster } from "../../kafka/wire/cluster.ts"
import type { WireError } from "../../kafka/wire/errors.ts"
import { nowMs } from "../../kafka/wire/retry.ts"
import { fetchOffsetsOfGroups } from "../../kafka/admin/groupOffsets.ts"
import { type Group, type GroupListing, listAllGroups, listReachableGroups } from "../../kafka/admin/groups.ts"
import { listReachableLastStableOffsets } from "../../kafka/admin/listOffsets.ts"
import type { MirroredTopic } from "../../topics/selectTopics.ts"

export interface GroupSelection {
  readonly source: Cluster
  readonly matches: (groupId: string) => boolean
}

export type SourceGroup = Group

/** Applies `groups` and `groups.exclude`. `own` returns the groups that currently belong to onceover itself. */
export const groupFilter = (
  include: ReadonlyArray<string>,
  exclude: ReadonlyArray<string>,
  own: () => ReadonlySet<string>
): (groupId: string) => boolean => {
  const wanted = compilePatterns(include)
  const excluded = compilePatterns(exclude)
  return (groupId) => !own().has(groupId) && wanted?.test(groupId) === true && excluded?.test(groupId) !== true
}

/** Begins the ids of the groups that hold other groups' translated offsets (originOffsets.ts). */
export const KEPT_GROUP_PREFIX = "onceover-kept:"

const selectSynced = ({ matches }: GroupSelection, groups: ReadonlyMap<string, Group>): ReadonlyArray<SourceGroup> =>
  // Connect's workers commit no offsets, so group sync needs no ACLs on their group.
  [...groups.values()].filter(({ id, protocolType }) =>
    protocolType !== "connect" && !id.startsWith(KEPT_GROUP_PREFIX) && matches(id)
  )
    .sort((a, b) => a.id < b.id ? -1 : 1)

/** Lists the groups of a cluster. Only the service goes on without a broker; a command must see every group. */
export const listGroupsForSync = (cluster: Cluster, isBackground: boolean): Effect.Effect<GroupListing, WireError> =>
  isBackground
    ? listReachableGroups(cluster)
    : Effect.map(listAllGroups(cluster), (groups) => ({ groups, unreachable: new Map() }))

/** Lists the source groups whose offsets are synced. */
export const listSourceGroups = (options: GroupSelection): Effect.Effect<ReadonlyArray<SourceGroup>, WireError> =>
  Effect.map(listAllGroups(options.source), (groups) => selectSynced(options, groups))

/** The selected groups that have an offset in one of these topics. Omits groups that the principal may not read. */
export const listConsumingGroups = Effect.fnUntraced(function*(
  options: GroupSelection,
  topics: ReadonlySet<string>
): Effect.fn.Return<ReadonlyArray<SourceGroup>, WireError> {
  const groups = yield* listSourceGroups(options)
  const fetched = yield* fetchOffsetsOfGroups(options.source, groups, false)
  const consuming = new Set<string>()
  for (const [id, found] of fetched) {
    if (!("_tag" in found)) {
      if (found.values().some(({ topic }) => topics.has(topic))) consuming.add(id)
    } else if (found._tag !== "BrokerError" || found.class !== "authorization") return yield* Effect.fail(found)
  }
  return groups.filter(({ id }) => consuming.has(id))
})

/** Offsets by `partitionName`. */
export type LogEndOffsets = ReadonlyMap<string, number>

export interface GroupSnapshot {
  readonly groups: ReadonlyArray<SourceGroup>
  /** The brokers that did not list their groups. `groups` has those that were known before. */
  readonly unreachable: GroupListing["unreachable"]
  /** Last stable offsets, fetched before the groups were listed. Empty if there is no share group. */
  readonly ends: LogEndOffsets
  /**
   * By share group: the source's end offsets from before the group had members. With share.auto.offset.reset=latest,
   * they are a lower bound of where it starts a partition that it has not consumed yet (sharePositions.ts). A group
   * that has always had members is omitted, because a member may have acquired a record before any known end offset.
   */
  readonly since: ReadonlyMap<string, LogEndOffsets>
}

/** A dead member stays in its group this long (group.share.max.session.timeout.ms), and reads nothing meanwhile. */
const SESSION_MS = 60_000
/** How long the end offsets from before a share group had members are kept. Group sync has used them by then. */
const KEPT_MS = 600_000

interface EndSnapshot {
  readonly atMs: number
  readonly ends: LogEndOffsets
}

/** Tracks, across refreshes, the end offsets at which share groups may have started. */
class ShareGroupHistory {
  /** The last two snapshots of the end offsets, taken at least a session timeout apart, oldest first. */
  #past: ReadonlyArray<EndSnapshot> = []
  /** By share group id: the end offsets from before it had members. `atMs` is when it was last seen empty or absent. */
  #known: ReadonlyMap<string, EndSnapshot> = new Map()
  #active: ReadonlySet<string> = new Set()
  /** Every group seen so far. One that is briefly missing while its coordinator moves is not new. */
  readonly #seen = new Set<string>()

  /** True if end offsets are needed even without a share group, because one may appear. */
  isDue(atMs: number): boolean {
    return atMs - (this.#past.at(-1)?.atMs ?? -Infinity) >= SESSION_MS
  }

  /** Returns end offsets below which no member of the group can have acquired a record, or undefined if none are known. */
  #snapshotFor({ empty, id }: SourceGroup, now: EndSnapshot): EndSnapshot | undefined {
    const known = this.#known.get(id)
    const olderEnds = this.#past[0]?.ends ?? now.ends
    if (empty === true) {
      // Members that have just left may have acquired records up to the current end offsets.
      const hadMembers = this.#active.has(id)
      return { atMs: now.atMs, ends: known?.ends ?? (hadMembers ? olderEnds : now.ends) }
    }
    // The group has members now, so only end offsets from before they joined are a lower bound.
    if (known !== undefined) return now.atMs - known.atMs < KEPT_MS ? known : undefined
    const isNew = this.#past.length > 1 && !this.#seen.has(id)
    return isNew ? { atMs: now.atMs, ends: olderEnds } : undefined
  }

  add(groups: ReadonlyArray<SourceGroup>, now: EndSnapshot, isComplete: boolean): GroupSnapshot["since"] {
    const shares = groups.filter(({ kind }) => kind === "share")
    this.#known = new Map(shares.flatMap((group) => {
      const snapshot = this.#snapshotFor(group, now)
      return snapshot === undefined ? [] : [[group.id, snapshot] as const]
    }))
    this.#active = new Set(shares.flatMap(({ empty, id }) => empty === true ? [] : [id]))
    for (const { id } of shares) this.#seen.add(id)
    // Only a complete listing shows that a group which appears later did not exist yet.
    if (isComplete && this.isDue(now.atMs)) this.#past = [...this.#past.slice(-1), now]
    return new Map([...this.#known].map(([id, { ends }]) => [id, ends]))
  }
}

/** Returns an effect that lists the groups each time it runs, and keeps the history of share groups. */
export const makeGroupRefresh = (
  options: GroupSelection & { readonly topics: () => ReadonlyArray<MirroredTopic> },
  { isBackground } = { isBackground: false }
): Effect.Effect<GroupSnapshot, WireError> => {
  const history = new ShareGroupHistory()
  let hasShareGroups = true
  let known: ReadonlyArray<SourceGroup> = []
  const refresh = Effect.fnUntraced(function*(needsEnds: boolean) {
    const atMs = yield* nowMs
    const hasEnds = needsEnds || history.isDue(atMs)
    const ends: LogEndOffsets = hasEnds
      ? (yield* listReachableLastStableOffsets(options.source, options.topics())).found
      : new Map()
    const { groups, unreachable } = yield* listGroupsForSync(options.source, isBackground)
    const earlier = unreachable.size === 0 ? [] : known.map((group) => [group.id, { ...group, empty: null }] as const)
    known = selectSynced(options, new Map<string, Group>([...earlier, ...groups]))
    return { hasEnds, snapshot: { atMs, ends }, groups: known, unreachable }
  })
  return Effect.gen(function*() {
    const first = yield* refresh(hasShareGroups)
    hasShareGroups = first.groups.some(({ kind }) => kind === "share")
    // The end offsets are valid only if they were fetched before the groups were listed.
    const { groups, snapshot, unreachable } = hasShareGroups && !first.hasEnds ? yield* refresh(true) : first
    return { groups, unreachable, ends: snapshot.ends, since: history.add(groups, snapshot, unreachable.size === 0) }
  })
}
