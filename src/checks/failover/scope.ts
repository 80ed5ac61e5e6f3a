/** What a failover covers. Pure. */
import type { ResolvedFlow } from "../../config/types.ts"
import { isHeartbeatTopic } from "../../flow/heartbeatTopics.ts"

export interface FailoverScope {
  /** The source topics that move. Null: all of the flow. */
  readonly topics: ReadonlySet<string> | null
  /** The regular expression that has selected some of `topics`. It also selects those that the source hides. */
  readonly topicPattern?: string | undefined
  /** The groups that move in all their topics, also in those that go on being mirrored. */
  readonly groups: ReadonlySet<string>
  /** The source topics that those groups read. They are checked like the topics that move. */
  readonly readTopics?: ReadonlySet<string>
  /** The groups that the command names, but that were moved earlier. */
  readonly movedGroups?: ReadonlySet<string>
  /** The file's other flows move too. */
  readonly hasOtherFlows: boolean
  /** `reverse` is about to open this direction for `topics`. No client moves, so groups, access and gaps are left out. */
  readonly isOpening?: boolean
  /** The command is about to commit the offsets, so the snapshot shows whether the target would accept them. */
  readonly validatesCommits?: boolean
  /** The command has compared the keys of compacted topics, and reports the result itself. */
  readonly areKeysCompared?: boolean
  /** The command has compared the records of the topics that clients will use, and reports the result itself. */
  readonly areRecordsCompared?: boolean
  /** The topics that count as promoted earlier, where their stored state does not decide that. */
  readonly promoted?: ReadonlySet<string>
}

export const WHOLE_FLOW: FailoverScope = { topics: null, groups: new Set(), hasOtherFlows: true }

/** MirrorMaker 2's heartbeat topics never stop growing, and no application depends on them. */
export const isInScope = (flow: ResolvedFlow, { topics }: FailoverScope, topic: string): boolean =>
  topics?.has(topic) ?? !isHeartbeatTopic(flow, topic)
