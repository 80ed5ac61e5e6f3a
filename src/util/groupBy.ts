/** The items that have the same key, in the order of each group's first item. */
export const groupBy = <A>(items: Iterable<A>, toKey: (item: A) => unknown): Array<[A, ...Array<A>]> =>
  [...Map.groupBy(items, toKey).values()] as Array<[A, ...Array<A>]>

/** Like `groupBy`, for a key of several values. */
export const groupByFields = <A>(items: Iterable<A>, select: (item: A) => unknown) =>
  groupBy(items, (item) => JSON.stringify(select(item)))
