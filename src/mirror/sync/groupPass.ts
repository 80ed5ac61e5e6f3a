/** One pass of group sync on request, whose result says what each group would read on the target. */
import { Effect } from "effect"
import type { ResolvedFlow } from "../../config/types.ts"
import type { WireError } from "../../wire/errors.ts"
import type { FlowClusters } from "../connect.ts"
import type { Translator } from "../offsets/translator.ts"
import type { MirroredTopic } from "../topics/selectTopics.ts"
import { type GroupOffset, syncGroups } from "./groupSync.ts"
import { groupFilter, makeGroupRefresh, type SourceGroup } from "./selectGroups.ts"

export { type OffsetRow, toRow } from "./offsetRow.ts"

export interface OpenFlow {
  readonly flow: ResolvedFlow
  readonly clusters: FlowClusters
  readonly topics: ReadonlyArray<MirroredTopic>
  readonly translator: Translator
  /** The source groups that belong to onceover itself. */
  readonly own: ReadonlySet<string>
}

export interface AssessedOffset extends GroupOffset {
  /** How many records the group reads again on the target. */
  readonly readAgain: number
  /** The source has records after the group's offset that the group will not read on the target. */
  readonly missesRecords: boolean
  /** How many those are. Null if they could not be counted. */
  readonly missedRecords: number | null
  /** The group's offset on the target is past this many records that it has not read on the source. */
  readonly ahead: { readonly records: number; readonly writer: "onceover" | "unknown" } | null
  /** The commit metadata may refer to source offsets, which differ on the target. */
  readonly hasUnsafeMetadata: boolean
}

export interface GroupPassRequest {
  /** Source topics. */
  readonly topics: ReadonlySet<string>
  /** Null: the groups that `groups` and `groups.exclude` select. */
  readonly groups: ReadonlySet<string> | null
  readonly commit: boolean
}

export interface GroupPassResult {
  /** The selected groups of the source, including those without an offset in the topics. */
  readonly groups: ReadonlyArray<SourceGroup>
  /** A group that the principal may not describe has one entry, with `closed` set. */
  readonly offsets: ReadonlyArray<AssessedOffset>
  /** The source groups that belong to onceover itself. */
  readonly own: ReadonlySet<string>
}

export type RunGroupPass = (request: GroupPassRequest) => Effect.Effect<GroupPassResult, WireError>

const CONCURRENCY = 8

const assessOffset = Effect.fnUntraced(function*({ topics, translator }: OpenFlow, row: GroupOffset) {
  const topic = topics.find(({ source }) => source === row.topic)
  const { partition, position, targetCurrent, targetPartition, targetPosition, targetTopic } = row
  const plain = { ...row, readAgain: 0, missesRecords: false, missedRecords: 0, ahead: null, hasUnsafeMetadata: false }
  if (topic === undefined || position === null) return plain
  const missesRecords = yield* translator.missesRecords(topic, partition, position)
  const moves = row.state !== "active" && !row.firstOffset && targetPosition !== null
  const at = {
    topic: targetTopic,
    partition: targetPartition,
    offset: Math.max(targetPosition ?? 0, targetCurrent ?? 0)
  }
  const readAgain = moves ? translator.countRereads(topic, partition, position, at) : 0
  return { ...plain, readAgain, missesRecords, missedRecords: missesRecords ? null : 0 }
})

export const makeGroupPass = (opened: OpenFlow): RunGroupPass =>
  Effect.fnUntraced(function*({ commit, groups, topics }) {
    const { clusters, flow, own, translator } = opened
    const selected = opened.topics.filter(({ source }) => topics.has(source))
    const isSelected = groupFilter(flow.offsets.groups, flow.offsets.groupsExclude, () => own)
    const matches = (id: string) => groups?.has(id) ?? isSelected(id)
    const sync = { ...clusters, translator, topics: () => selected, matches, shown: true }
    const listing = yield* makeGroupRefresh(sync)
    const rows = yield* syncGroups(sync, listing, commit)
    const offsets = yield* Effect.forEach(rows, (row) => assessOffset(opened, row), { concurrency: CONCURRENCY })
    return { groups: listing.groups, offsets, own }
  })
