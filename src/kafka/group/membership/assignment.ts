/** A member's partition assignment (KIP-848). */

/** Partitions by topic id. */
export type Assignment = ReadonlyMap<string, ReadonlyArray<number>>

/** Compares assignments. The order of partitions matters. */
export const sameAssignment = (a: Assignment, b: Assignment): boolean =>
  a.size === b.size && [...a].every(([topicId, partitions]) => partitions.join() === b.get(topicId)?.join())

/** Partitions as a heartbeat lists them. */
export const topicsOf = (entries: Iterable<{ readonly topicId: string; readonly partition: number }>) =>
  [...Map.groupBy(entries, ({ topicId }) => topicId)].map(([topicId, of]) => ({
    topicId,
    partitions: of.map(({ partition }) => partition)
  }))
