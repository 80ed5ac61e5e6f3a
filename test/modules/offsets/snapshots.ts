/** Translation snapshots from plain data, for one partition that is mirrored from "t" to "east.t". */
import type { ResumeRequest } from "../../../src/offsets/bounds.ts"
import { indexCopies } from "../../../src/offsets/copyIndex.ts"
import { OffsetMap } from "../../../src/offsets/offsetMap.ts"
import { UNRESTORED } from "../../../src/offsets/restoreRuns.ts"
import { type Run, sourceEndOf } from "../../../src/offsets/run.ts"
import type { TranslationSnapshot } from "../../../src/offsets/snapshot.ts"
import { rangeSet } from "../../../src/util/offsetRanges.ts"
import { readPeriods } from "../../../src/flow/state/periods.ts"

export const TOPIC = { source: "t", sourceId: "AAAAAAAAAAAAAAAAAAAAAQ", target: "east.t", partitions: 1 }
export const TARGET_NAME = "east.t-0"
const TARGET = { topic: "east.t", partition: 0 }
const END = 1_000_000

export const requestAt = (position: number): ResumeRequest => ({ topic: TOPIC, partition: 0, position, target: TARGET })

export const atTarget = (offset: number): ReadonlyMap<string, number> => new Map([[TARGET_NAME, offset]])

export const makeMap = (...runs: ReadonlyArray<Run>): OffsetMap => {
  const map = new OffsetMap("east")
  const done = rangeSet(runs.map((run) => ({ first: run.source, last: sourceEndOf(run) - 1 })))
  map.add({
    clusterId: "east",
    sources: [{ topicId: TOPIC.sourceId, partition: 0, done, targets: [{ ...TARGET, runs }] }]
  })
  return map
}

export const makeSnapshot = (map: OffsetMap, changes: Partial<TranslationSnapshot> = {}): TranslationSnapshot => {
  const { records = new Map<string, string>() } = changes
  return {
    rule: "transactions",
    transactional: true,
    records,
    map,
    isMapComplete: true,
    copies: indexCopies(map, records),
    origins: new Map(),
    sourceStarts: new Map(),
    target: { requested: new Set(), topics: new Map(), starts: new Map(), ends: atTarget(END), unreachable: new Map() },
    floors: { stable: atTarget(END), samples: new Map() },
    periodsOf: ({ partition, topic }) => readPeriods(records, topic)(partition),
    copiedBack: () => null,
    pairs: new Map(),
    frontiers: new Map(),
    restored: UNRESTORED,
    tails: atTarget(END),
    unorderedCopies: new Map(),
    truncated: new Set(),
    openCuts: new Map(),
    cutTopics: new Set(),
    isTwoWay: () => false,
    isShared: () => false,
    ...changes
  }
}

/** The number of runs in all partitions of the map. */
export const countRuns = (map: OffsetMap): number =>
  [...map.sources].flatMap(({ targets }) => [...targets.values()]).reduce((sum, { runs }) => sum + runs.size, 0)
