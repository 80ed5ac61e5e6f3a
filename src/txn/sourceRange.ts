/** An inclusive range of offsets of a source partition. It may contain gaps. */
import type { TopicPartition } from "../kafka/wire/partitionName.ts"

export interface SourceRange extends TopicPartition {
  /** A recreated topic has a new id and counts as a different source. */
  readonly topicId: string
  readonly first: number
  readonly last: number
}
