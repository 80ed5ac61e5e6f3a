/**
 * The first index from `low` on for which `holds` is true, or `high`. It must be true for all later indexes too.
 *
 * `holds` is given `items` and `value`, so that a hot path can pass a constant function, and allocate no closure.
 */
export const findFirstIndex = <Items, Value>(
  items: Items,
  low: number,
  high: number,
  value: Value,
  holds: (items: Items, index: number, value: Value) => boolean
): number => {
  while (low < high) {
    const middle = (low + high) >>> 1
    if (holds(items, middle, value)) high = middle
    else low = middle + 1
  }
  return low
}
