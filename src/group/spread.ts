/**
 * How much of one partition a fetch asks for. A Produce request takes one batch of each partition, so an answer that is filled by
 * a single partition is as many requests as it has batches; where several are behind, each gets a part of it. Pure.
 */

/** The batch at which a broker cuts a partition's part is sent in vain, about half of it. */
const LEAST_BATCHES = 8
/** Each partition of a transaction costs an entry and a marker, and small batches are joined up to about this size. */
const LEAST_BYTES = 1024 * 1024

/**
 * Bytes to ask for next of a partition that has just given `bytes` with so many whole `batches`; Infinity: as the settings say.
 *
 * @param shareBytes the room of an answer, shared among the partitions that are behind
 */
export const spreadBytes = (shareBytes: number, bytes: number, batches: number): number =>
  batches === 0 ? Infinity : Math.ceil(Math.max(shareBytes, LEAST_BYTES, LEAST_BATCHES * bytes / batches))
