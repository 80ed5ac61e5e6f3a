/** The leader's verdict on whether the flow could fail over. Every process and `promote --force` read it. */
import { Schema } from "effect"
import { findDefinition } from "../../catalog/catalog.ts"
import { FindingStatus, GroupLocation, TopicLocation } from "../../metrics/failoverStatus.ts"
import { type ControlRecords, defineKind, type ValueOf, withFlow } from "../control/recordKind.ts"

const NoKey = Schema.Tuple([])
const { foundAt: _foundAt, remedyLines: _remedyLines, ...findingFields } = FindingStatus.fields

/** The code is any string, because the leader may run a later release. */
const VerdictFinding = Schema.Struct({
  ...findingFields,
  /** Set if an earlier check found it, at this time, and the checks since could not read enough to rule it out. */
  foundAtMs: Schema.optionalKey(Schema.Number)
})
export type VerdictFinding = typeof VerdictFinding.Type

/** []: the findings, the most severe first. */
export const VerdictRecord = defineKind(
  "verdict",
  NoKey,
  Schema.fromJsonString(Schema.Array(VerdictFinding)),
  withFlow("flow")
)

/** []: on which cluster the clients of each topic and group belong. */
export const LocationsRecord = defineKind(
  "locations",
  NoKey,
  Schema.fromJsonString(Schema.Struct({ topics: Schema.Array(TopicLocation), groups: Schema.Array(GroupLocation) })),
  withFlow("flow")
)

/** Its times are on the leader's clock, so a reader only shows them. To judge its age, a process watches it change. */
const LeaderHeartbeat = Schema.Struct({
  atMs: Schema.Number,
  /** False while the stored findings precede this leader or the last command. */
  isCurrent: Schema.Boolean,
  /** When the check that has the stored findings began. */
  checkedAtMs: Schema.NullOr(Schema.Number),
  /** Every group was synced at this time or later. */
  groupsSyncedAtMs: Schema.NullOr(Schema.Number),
  /** The leader has not managed to store a report about some groups, so a group without one need not be ready. */
  hasUnreportedGroups: Schema.optionalKey(Schema.Boolean)
})
export type LeaderHeartbeat = typeof LeaderHeartbeat.Type

/** []: the leader is alive. It is apart from the other two, which are larger and seldom change. */
export const LeaderHeartbeatRecord = defineKind(
  "leader-heartbeat",
  NoKey,
  Schema.fromJsonString(LeaderHeartbeat),
  withFlow("flow")
)

/** The stored format has a warning as a risk, and only the catalog distinguishes the two. */
const encodeSeverity = (finding: VerdictFinding): VerdictFinding =>
  finding.severity === "warning" ? { ...finding, severity: "risk" } : finding

const decodeSeverity = (finding: VerdictFinding): VerdictFinding =>
  finding.severity === "risk" && findDefinition(finding.code)?.severity === "warning"
    ? { ...finding, severity: "warning" }
    : finding

type StoredLocations = ValueOf<typeof LocationsRecord>

export const readStoredVerdict = (records: ControlRecords) => ({
  findHeartbeat: (): LeaderHeartbeat | undefined => LeaderHeartbeatRecord.get(records, []),
  listFindings: (): ReadonlyArray<VerdictFinding> => VerdictRecord.get(records, [])?.map(decodeSeverity) ?? [],
  readLocations: (): StoredLocations => LocationsRecord.get(records, []) ?? { topics: [], groups: [] }
})

export const planVerdict = (findings: ReadonlyArray<VerdictFinding>) =>
  VerdictRecord.make([], findings.map(encodeSeverity))

export const planLocations = (locations: StoredLocations) => LocationsRecord.make([], locations)

export const planLeaderHeartbeat = (heartbeat: LeaderHeartbeat) => LeaderHeartbeatRecord.make([], heartbeat)
