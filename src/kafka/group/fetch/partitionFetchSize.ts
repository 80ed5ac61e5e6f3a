/**
 * Chooses the per-partition fetch size. A Produce request carries one batch per partition, so a response filled by one partition
 * needs a request per batch. When several partitions lag, each therefore gets a share of the response. Pure.
 */

/**
 * A fetch has room for at least this many batches, because the broker cuts the last one at the limit and wastes half a batch
 * on average.
 */
const MIN_BATCHES = 8
/**
 * The smallest fetch size, and a partition's first: each partition in a transaction costs a ledger entry and a marker, and
 * small batches are merged up to about this size.
 */
export const MIN_PARTITION_FETCH_BYTES = 1024 * 1024

/** Batches count as uniform if the largest is within this factor of the mean, as is typical of producers under load. */
const UNIFORM_RATIO = 17 / 16
/** For uniform batches the limit is a whole number of batches, with this margin in case the next ones are slightly larger. */
const SIZE_MARGIN = 65 / 64
/** Room for two batches, so that one still fits if the next ones are much larger. */
const MIN_UNIFORM_BATCHES = 2

/**
 * The next fetch size for a partition that just returned `batches`. Infinity means the configured maximum.
 *
 * @param shareBytes the response's byte limit divided by the number of lagging partitions
 */
export const nextPartitionFetchBytes = (
  shareBytes: number,
  batches: ReadonlyArray<{ readonly sizeInBytes: number }>
): number => {
  if (batches.length === 0) return Infinity
  let bytes = 0
  let largest = 0
  for (const { sizeInBytes } of batches) {
    bytes += sizeInBytes
    largest = Math.max(largest, sizeInBytes)
  }
  const mean = bytes / batches.length
  if (largest > UNIFORM_RATIO * mean) {
    return Math.ceil(Math.max(shareBytes, MIN_PARTITION_FETCH_BYTES, MIN_BATCHES * mean))
  }
  const each = Math.ceil(largest * SIZE_MARGIN)
  return each *
    Math.max(MIN_UNIFORM_BATCHES, Math.ceil(MIN_PARTITION_FETCH_BYTES / each), Math.floor(shareBytes / each))
}
