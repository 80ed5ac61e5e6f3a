/** The kinds of control record of all owners, for tests that look a kind up by its name. */
export { MarkerClientRecord } from "../../src/checks/failover/markerClients.ts"
export { OriginCommitRecord } from "../../src/checks/failover/originMoves.ts"
export { MoveFindingsRecord, PromotionFindingRecord } from "../../src/commands/promote/earlierFindings.ts"
export { AppendTimeRecord } from "../../src/commands/session/send/timestampType.ts"
export { VersionRecord } from "../../src/flow/control/orderedRecords.ts"
export { UnansweredRecord } from "../../src/flow/control/unansweredRequests.ts"
export {
  CopiedAclRecord,
  IdentityRecord,
  ListedNameRecord,
  LoginPrincipalsRecord,
  ProtectionAclRecord,
  RestoredAclsRecord,
  RevokedAclRecord,
  WritableTopicRecord,
  WriteBlockRecord
} from "../../src/flow/state/acls.ts"
export * from "../../src/flow/state/commandRecords.ts"
export { TombstoneCheckRecord, VerifiedPrefixRecord } from "../../src/flow/state/comparisons.ts"
export { ConfirmationRecord, PendingCommandRecord } from "../../src/flow/state/confirmations.ts"
export { EarlierCopiesRecord, EarlierRunsRecord } from "../../src/flow/state/earlierMirror.ts"
export { DivergedRecord, EqualProducerRecord, EqualStartRecord } from "../../src/flow/state/equalLogs.ts"
export {
  AcceptedOffsetsRecord,
  AheadGroupRecord,
  GroupCommitterRecord,
  HandOverRecord,
  LocalGroupRecord,
  SeenHandOversRecord,
  SyncedOffsetsRecord,
  WithheldOffsetsRecord
} from "../../src/flow/state/groups.ts"
export { KeyFingerprintRecord } from "../../src/flow/state/keyFingerprints.ts"
export { DeadLetterStartRecord, SourceEndRecord } from "../../src/flow/state/knownEnds.ts"
export {
  UnmappedEndRecord,
  UnmappedModeRecord,
  UnmappedProcessRecord,
  UnorderedEndRecord,
  UnorderedPeriodRecord
} from "../../src/flow/state/periods.ts"
export {
  CheckedOffsetsRecord,
  CheckingRecord,
  RedeliveredRecord,
  UnreadOffsetsRecord
} from "../../src/flow/state/repair.ts"
export { RaisedRetentionRecord, SeenRetentionRecord } from "../../src/flow/state/retentions.ts"
export { GapBaselineRecord, SourceGapRecord } from "../../src/flow/state/storedGaps.ts"
export { LeaderHeartbeatRecord, LocationsRecord, VerdictRecord } from "../../src/flow/state/storedVerdict.ts"
export * from "../../src/flow/state/topicRecords.ts"
export { ExpiredEndsRecord, ProcessedRecord } from "../../src/flow/state/upgrade.ts"
export { SourceEpochRecord } from "../../src/integrity/truncation/knownLogs.ts"
export { ProcessReportRecord } from "../../src/service/processReports.ts"
export { RunningLanesRecord } from "../../src/service/takeOver.ts"
export { ChangedCopyRecord, ComparedCopyRecord } from "../../src/sync/configs/changedCopies.ts"
export { SourceStorageRecord, TopicCohortRecord } from "../../src/sync/configs/rebuiltSource.ts"
export { SchemaFailureRecord } from "../../src/sync/schemas/flowSchemas.ts"
export { ConfigBaselineRecord } from "../../src/topics/configBaseline.ts"
export { FlowProfileRecord } from "../../src/topics/flowProfile.ts"
export { MaskProofRecord } from "../../src/topics/maskTrial.ts"
export { TopicOriginsRecord } from "../../src/topics/topicOrigins.ts"
