/** The request and the result of `onceover reverse`. The result is the JSON document of --json. */
import type { JudgedFinding } from "../../flow/findings/policy.ts"
import type { TopicPartition } from "../../kafka/wire/partitionName.ts"
import type { Selection } from "../selection.ts"

export const STRANDED_POLICIES = ["mirror", "leave"] as const

export interface ReverseRequest extends Selection {
  /** What happens to the records that only the old source has. Null: refuse if there are any. */
  readonly stranded: (typeof STRANDED_POLICIES)[number] | null
  /** The codes of the findings that do not stop the command. */
  readonly allow?: ReadonlyArray<string>
  readonly dryRun: boolean
}

export interface StrandedPartition extends TopicPartition {
  /** The old source's first offset that was not mirrored. */
  readonly offset: number
  readonly records: number
}

/** The direction that the command opens. */
export interface ReversedFlow {
  readonly name: string
  readonly source: string
  readonly target: string
  readonly topics: ReadonlyArray<string>
  /** The topics that were created on the source since the promotion. They are mirrored too. */
  readonly adoptedTopics: ReadonlyArray<string>
  /** The topics are mirrored in this direction now. */
  readonly reversed: boolean
  /** An earlier command has opened this direction, and this one changes nothing. */
  readonly repeated: boolean
  readonly stranded: ReadonlyArray<StrandedPartition>
  /** The running processes that have confirmed the change. */
  readonly processes: ReadonlyArray<string>
  readonly findingDetails: ReadonlyArray<JudgedFinding>
}

export interface ReverseReport extends Pick<ReverseRequest, "dryRun" | "stranded"> {
  /** No flow has a problem. This decides the exit code. */
  readonly ok: boolean
  /** The command that fails back. */
  readonly next: ReadonlyArray<string>
  readonly flows: ReadonlyArray<ReversedFlow>
}
