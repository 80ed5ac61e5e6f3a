/**
 * The metadata string that is committed with each offset. It holds:
 * - the topic id, so that a recreated topic is detected even if the offset is within its range;
 * - with auto.offset.reset latest, the partition count when the group started, so that a partition that is added later
 *   is read from its beginning;
 * - whether the committed offsets are the only record of progress, that is, the member ran without a ledger.
 */
import { isTopicId } from "../wire/topicId.ts"

export interface CommitMetadata {
  /** Null if unknown: the broker has no topic ids, or another client committed the offset. */
  readonly topicId: string | null
  readonly partitions: number | null
  /** The member that committed tracks its progress nowhere else (see GroupConsumerOptions.withoutLedger). */
  readonly withoutLedger: boolean
}

export const writeCommitMetadata = ({ withoutLedger, partitions, topicId }: CommitMetadata): string =>
  [
    ...(topicId === null || !isTopicId(topicId) ? [] : [`topic.id=${topicId}`]),
    ...(partitions === null ? [] : [`partitions=${partitions}`]),
    ...(withoutLedger ? ["alone"] : [])
  ].join(" ")

/**
 * Metadata of other clients parses as unknown. The librdkafka add-on commits the C string's terminating NUL too. It
 * strips the NUL when it reads offsets, but a direct OffsetFetch returns it.
 */
export const parseCommitMetadata = (metadata: string): CommitMetadata => {
  const text = metadata.endsWith("\0") ? metadata.slice(0, -1) : metadata
  const topicId = /(?:^| )topic\.id=([\w-]{22})(?: |$)/.exec(text)?.[1] ?? null
  const partitions = /(?:^| )partitions=(\d{1,9})(?: |$)/.exec(text)?.[1]
  return {
    topicId,
    partitions: partitions === undefined ? null : Number(partitions),
    withoutLedger: /(?:^| )alone(?: |$)/.test(text)
  }
}
