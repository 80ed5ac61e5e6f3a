/** Merges consecutive chunks of a partition from several responses, so that their batches can be combined downstream. */
import type { BatchView } from "../../wire/batch/recordBatch.ts"
import type { Fetched } from "../consumerState.ts"

interface MergedChunk {
  chunk: Fetched
  /** The combined batches, or null until a second chunk is appended. */
  batches: Array<BatchView> | null
}

const follows = (chunk: Fetched, before: Fetched): boolean =>
  chunk.first === before.next && chunk.gap === null && before.gap === null

const append = (merged: MergedChunk, chunk: Fetched): void => {
  const { chunk: before } = merged
  merged.batches ??= [...before.batches]
  for (const batch of chunk.batches) merged.batches.push(batch)
  merged.chunk = {
    ...chunk,
    first: before.first,
    bytes: before.bytes + chunk.bytes,
    abortedRecords: before.abortedRecords + chunk.abortedRecords,
    leases: [...before.leases ?? [], ...chunk.leases ?? []]
  }
}

/** Merges each partition's contiguous fetch results into one, which takes the list position of the first. Pure. */
export const mergeChunks = (chunks: ReadonlyArray<Fetched>): ReadonlyArray<Fetched> => {
  const all: Array<MergedChunk> = []
  /** Each partition's latest entry in `all`, keyed by generation: no two partitions share a generation number. */
  const newest = new Map<number, MergedChunk>()
  for (const chunk of chunks) {
    const before = newest.get(chunk.generation)
    if (before !== undefined && follows(chunk, before.chunk)) {
      append(before, chunk)
      continue
    }
    const merged: MergedChunk = { chunk, batches: null }
    newest.set(chunk.generation, merged)
    all.push(merged)
  }
  return all.map(({ batches, chunk }) => batches === null ? chunk : { ...chunk, batches })
}
