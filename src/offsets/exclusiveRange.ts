/** From which target offset on the offset map lists every copy, so that any other record there is foreign. Pure. */
import { findPassedOver } from "../flow/state/cuts.ts"
import { findOpenings } from "../flow/state/directions.ts"
import type { ControlRecords } from "../flow/control/recordKind.ts"
import type { MirroredTopic } from "../topics/selectTopics.ts"
import { listStoredRoutes } from "../flow/state/routes.ts"
import { type OffsetMap, targetMapOf } from "./offsetMap.ts"
import { findSourceMap } from "./snapshot.ts"
import { readPeriods } from "../flow/state/periods.ts"

/** Returns a function from a topic and the id of its copy to a function from a partition to that offset, which may be Infinity. */
export const findExclusiveStarts = (map: OffsetMap, records: ControlRecords) => {
  const routes = Map.groupBy(listStoredRoutes(records, ["target", "routed"]), ({ target }) => target)
  return (topic: MirroredTopic, copyId: string) => {
    const openings = findOpenings(records, topic, copyId)
    const passedOver = findPassedOver(records, { name: topic.target, id: copyId })
    const hasPredecessor = openings === null &&
      routes.get(topic.target)?.some(({ sourceId }) => sourceId !== topic.sourceId) === true
    const periodsOf = readPeriods(records, topic)
    /** The map may lack the copies from a period with a weaker guarantee, and those of an earlier topic of the same name. */
    const findStartOfMap = (partition: number): number => {
      const { unmapped, unordered } = periodsOf(partition)
      const periodEnd = Math.max(unmapped, unordered)
      if (periodEnd === 0 && !hasPredecessor) return 0
      const copies = targetMapOf(findSourceMap(map, { topic, partition }), topic.target, partition)
      return copies?.runs.from(periodEnd)?.offset ?? Infinity
    }
    return (partition: number): number =>
      Math.max(openings?.[partition]?.targetOffset ?? 0, passedOver[partition] ?? 0, findStartOfMap(partition))
  }
}
