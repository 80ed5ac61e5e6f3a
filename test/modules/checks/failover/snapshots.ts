/** Failover snapshots from plain data. Unchanged, they describe a flow of "orders" and "refunds" that has no finding. */
import type { Finding } from "../../../../src/flow/findings/finding.ts"
import { toKnown } from "../../../../src/flow/findings/observed.ts"
import { WHOLE_FLOW } from "../../../../src/checks/failover/scope.ts"
import { applyScope } from "../../../../src/checks/failover/snapshot.ts"

const FLOW = {
  name: "flow",
  isFailoverEnabled: true,
  source: "east",
  target: "west",
  enabled: true,
  transforms: [],
  onSourceGap: "fail",
  replicationPolicySeparator: ".",
  topicMapping: new Map(),
  offsets: { mode: "translate", map: true, syncGroups: true }
}
const TOPIC = { partitions: 2, targetPartitions: 2, state: "mirroring", onSource: "present", isStored: true }
export const ADDRESS = { alias: "west", bootstrap: "west:9092", isPlaintext: true }
const NO_GROUPS = {
  groups: [],
  targetGroups: [],
  targetApplications: new Set(),
  offsets: [],
  overtakenOffsets: [],
  originMoves: [],
  staleOffsets: [],
  movedOffsets: new Map(),
  deletedTopicCopies: [],
  differences: { purged: [], configs: new Map(), uncompared: [] },
  isComplete: true,
  targetAddress: ADDRESS
}

/** `offsets`: by topic and partition. */
export const makeGroup = (offsets: Record<string, ReadonlyArray<number>>, changes = {}) => ({
  id: "app",
  kind: "consumer",
  empty: true,
  exclusion: null,
  positions: Object.entries(offsets).flatMap(([topic, all]) =>
    all.map((offset, partition) => ({ topic, partition, offset }))
  ),
  ...changes
})

/** `topics`: changes by topic name. `parts` replace those of the snapshot. */
export const makeSnapshot = (
  { flow = {}, groups = {}, others = [], records = [], scope = {}, topics = {}, ...parts } = {}
) => {
  const inventory = {
    topics: Object.entries({ orders: {}, refunds: {}, ...topics }).map(([name, changes]) => ({
      ...TOPIC,
      source: name,
      target: name,
      ...changes
    })),
    others
  }
  const base = { file: "a.yaml", flow: { ...FLOW, ...flow }, records: new Map(records), inventory }
  return {
    ...applyScope(base, { ...WHOLE_FLOW, ...scope }),
    sourceOutage: null,
    groups: toKnown({ ...NO_GROUPS, ...groups }),
    access: null,
    denials: toKnown(null),
    configs: toKnown({ topics: [] }),
    compacted: toKnown([]),
    stranded: toKnown([]),
    unrecoverable: toKnown([]),
    internalTopics: null,
    unequal: { padded: [], differing: [] },
    ...parts
  }
}

/** Each finding's code, subject and record count, without its wording. */
export const summarize = (findings: ReadonlyArray<Finding>): ReadonlyArray<string> =>
  findings.map(({ code, records, subject }) => [code, subject.name, records ?? []].flat().join(" "))
