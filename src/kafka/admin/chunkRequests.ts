/**
 * Splits work into requests that a broker accepts. A controller rejects a request that would write more than 10,000
 * metadata records (one per topic, partition, config or ACL). A group coordinator writes a commit as one batch, and
 * fails with UNKNOWN_SERVER_ERROR above a megabyte.
 */

/** Well below the limit: the controller writes nothing else while it writes a request. */
const MAX_RECORDS = 2_000
/** Offsets per commit. Each takes about 130 bytes, more with long names. */
export const OFFSETS_PER_COMMIT = 1_000

/** Keeps the order. An item that exceeds the limit by itself gets its own chunk. `recordsOf` must return at least 1. */
export const splitIntoChunks = <A>(
  items: ReadonlyArray<A>,
  recordsOf: (item: A) => number,
  limit = MAX_RECORDS
): ReadonlyArray<ReadonlyArray<A>> => {
  const chunks: Array<ReadonlyArray<A>> = []
  let chunk: Array<A> = []
  let size = 0
  for (const item of items) {
    const records = recordsOf(item)
    if (chunk.length > 0 && size + records > limit) {
      chunks.push(chunk)
      chunk = []
      size = 0
    }
    chunk.push(item)
    size += records
  }
  if (chunk.length > 0) chunks.push(chunk)
  return chunks
}
