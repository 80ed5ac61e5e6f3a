/** What one process knows about the other processes of its flow. service/processReports.ts keeps it up to date. */
import type { GroupStatus, ProcessStatus } from "../../metrics/status.ts"
import type { LeftOutTopic } from "./leftOut.ts"
import type { OpenFinding } from "./problems.ts"
import type { FailingTransform } from "./transformCalls.ts"

export type ProcessAddress = Omit<typeof ProcessStatus.Type, "isSelf">

/** A finding that another process has reported. */
export type PeerFinding = OpenFinding & { readonly instance: string }

/** The leader's groups that are not ready, or would read many records again. */
export interface NotableGroups {
  readonly listed: ReadonlyArray<typeof GroupStatus.Type>
  /** Each other group would read fewer records again. Null if not all of those are known to be ready. */
  readonly behindBelow: number | null
}

export interface FlowPeers {
  /** This process first. Null if they are unknown, as while the target is down. */
  readonly processes: ReadonlyArray<ProcessAddress> | null
  readonly problems: ReadonlyArray<PeerFinding>
  readonly leftOut: ReadonlyArray<LeftOutTopic>
  /** One entry for each process in which a transform keeps failing. */
  readonly failingTransforms: ReadonlyArray<FailingTransform>
  /** Null unless the leader is another process, and is known to report them. */
  readonly groups: NotableGroups | null
  /** The groups that were synced when the control topic was last read. */
  readonly groupNames: ReadonlyArray<string>
}

export const UNKNOWN_PEERS: FlowPeers = {
  processes: null,
  problems: [],
  leftOut: [],
  failingTransforms: [],
  groups: null,
  groupNames: []
}

export const hasPeers = ({ processes }: FlowPeers): boolean => (processes?.length ?? 0) > 1
