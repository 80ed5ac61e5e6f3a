/**
 * Budgets and thresholds that are constants in src. A seed draws tiny ones, so that a short history reaches the compaction,
 * merging and expiry that take a service days. Patches make the constants variables in memory, so src has no test switches.
 */
import type { Dice } from "../simulation/dice.ts"
import type { Patch } from "./hooks.ts"

/** Values by the names in `BUDGETS`. An absent budget keeps the value that it has in src. */
export type Budgets = Readonly<Record<string, unknown>>

/**
 * The constant must be declared on one line, and be read when it is used rather than when its module is loaded. A budget without
 * values is not drawn, and only a theme sets it.
 */
type Budget = readonly [file: string, constant: string, values: ReadonlyArray<unknown>]

const BUDGETS: Readonly<Record<string, Budget>> = {
  ledgerSnapshot: [
    "txn/ledger/snapshots.ts",
    "SNAPSHOT_LIMITS",
    [{ entries: 1, bytes: 1e6 }, { entries: 4, bytes: 1e6 }, { entries: 2000, bytes: 200 }]
  ],
  snapshotRanges: ["txn/ledger/snapshots.ts", "RANGES_PER_RECORD", [1, 3]],
  controlFetch: ["flow/control/controlLog.ts", "CONTROL_FETCH", [{ maxWaitMs: 250, maxBytes: 2000 }]],
  offsetsPerCommit: ["kafka/admin/chunkRequests.ts", "OFFSETS_PER_COMMIT", [1, 2]],
  aclsPerRequest: ["sync/acls/aclRequests.ts", "ACLS_PER_REQUEST", [1, 2]],
  standbyRanges: ["checks/failover/standbyWrites.ts", "REMEMBERED_RANGES", [1, 2]],
  scannedRanges: ["offsets/recordScanner.ts", "REMEMBERED_RANGES", [1, 2]],
  compactionBytes: ["offsets/compaction.ts", "COMPACT_AFTER_BYTES", [1, 100, 500]],
  compactionCheckMs: ["service/offsetTasks.ts", "COMPACTION_CHECK_MS", [1000, 3000]],
  runs: ["offsets/merging.ts", "MAX_RUNS", [1, 3, 8]],
  maxRunsPerTarget: ["offsets/merging.ts", "MAX_RUNS_PER_TARGET", [1, 2, 4]],
  minRunsPerTarget: ["offsets/merging.ts", "MIN_RUNS_PER_TARGET", [1]],
  lagPerMergedOffset: ["offsets/merging.ts", "LAG_PER_MERGED_OFFSET", [0, 0, 1]],
  minRunsPerMerge: ["offsets/merging.ts", "MIN_RUNS_PER_MERGE", [2]],
  maxRunsPerMerge: ["offsets/merging.ts", "MAX_RUNS_PER_MERGE", [2, 4]],
  historyCacheBytes: ["offsets/historyTopic.ts", "CACHE_BYTES", [0, 200]],
  unencodedRuns: ["offsets/runTable.ts", "NEWEST", [1, 2]],
  runsPerPiece: ["offsets/splitRecords.ts", "MAX_ITEMS", [1, 3]],
  controlCache: ["flow/control/recordKind.ts", "MAX_CACHED_CHARACTERS", [500]],
  recordExpiryMs: ["sync/configs/expiredRecords.ts", "EXPIRY_MS", [1000, 10_000]],
  fullLagPoll: ["progress/lag/lagWatch.ts", "POLLS_PER_FULL_POLL", [3, 1000]],
  skippedRefreshMs: ["topics/sharedRefresh.ts", "MAX_SKIPPED_MS", [12_000, 60_000]],
  fullGroupPassMs: ["sync/groups/unchangedOffsets.ts", "FULL_PASS_MS", [15_000, 60_000]],
  groupsPerBatch: ["sync/groups/groupCommit.ts", "GROUPS_PER_BATCH", [1, 2]],
  offsetRenewalMs: ["sync/groups/offsetRenewal.ts", "MAX_INTERVAL_MS", [20_000, 60_000]],
  internalGroupsMs: ["sync/groups/internalGroups.ts", "REFRESH_MS", [20_000]],
  writeProbeMs: ["checks/failover/readiness/readinessWatch.ts", "PROBE_INTERVAL_MS", [20_000]],
  endSamples: ["offsets/lowerBounds.ts", "MAX_SAMPLES", [4, 8]],
  shareTransactionRecords: ["mirror/shareLimits.ts", "SHARE_TRANSACTION_RECORDS", [3, 8]],
  retentionFloorBytes: ["topics/retentionFloor.ts", "FLOOR_BYTES", []]
}

/** Most budgets are tiny together, because one threshold often lies behind another. */
export const drawBudgets = (dice: Dice): Budgets =>
  Object.fromEntries(
    Object.entries(BUDGETS).filter(([, [, , values]]) => values.length > 0 && dice.chance(0.9)).map((
      [name, [, , values]]
    ) => [name, dice.pick(values)])
  )

export const BUDGET_PATCHES: ReadonlyArray<Patch> = Object.entries(BUDGETS).map(([name, [file, constant]]) => ({
  file,
  find: new RegExp(`const (${constant}\\b.*)`),
  replace: [
    "let $1",
    `import { registerBudget as register_${name} } from "${import.meta.url}"`,
    `register_${name}("${name}", ${constant}, (value) => ${constant} = value)`
  ].join("; ")
}))

let current: Budgets = {}
const updates: Array<() => void> = []

/** A patched module calls this when it is loaded. */
export const registerBudget = (name: string, usual: unknown, assign: (value: unknown) => void): void => {
  const update = () => assign(current[name] ?? usual)
  updates.push(update)
  update()
}

/** The budgets apply to every history that runs from now on. */
export const applyBudgets = (budgets: Budgets): void => {
  const unknown = Object.keys(budgets).find((name) => !(name in BUDGETS))
  if (unknown !== undefined) throw new Error(`budgets.ts has no budget ${unknown}. Update the script.`)
  current = budgets
  for (const update of updates) update()
}
