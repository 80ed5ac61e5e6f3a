/** Prints the demo's figures, and whether the binding kept its promise. */
import { type Comparison, describeComparison } from "../../test/kit/compare.ts"
import type { FlowState } from "../../test/kit/onceover.ts"
import { MODEL_NOTICE } from "./clusters.ts"
import { formatCount } from "./context.ts"
import type { KillReport } from "./kills.ts"
import type { TransactionCounts } from "./rollback.ts"
import type { Variant } from "./variant.ts"

/** What became of the KIP-1289 transaction that a killed worker left open. */
export interface Rollback {
  readonly open: TransactionCounts
  readonly rolledBack: TransactionCounts
  readonly redelivered: number
  readonly copiedOnce: number
}

export interface DemoResult {
  readonly variant: Variant
  /** The client that has read the source and the target. */
  readonly auditor: string
  readonly produced: number
  /** Source records in an aborted transaction. */
  readonly abortedRecords: number
  readonly comparison: Comparison
  readonly guarantee: FlowState["guarantee"]
  readonly kills: ReadonlyArray<KillReport>
  readonly abortedTransactions: number
  readonly duplicatesPrevented: number
  readonly rollback: Rollback | null
}

type Row = readonly [name: string, value: number | string, remark?: string]

const listRows = (result: DemoResult): ReadonlyArray<Row> => {
  const { comparison, guarantee, kills } = result
  const withheld = kills.flatMap(({ withheldAcknowledgements }) => withheldAcknowledgements ?? [])
  return [
    ["records on the source", comparison.source],
    ["  and in an aborted transaction", result.abortedRecords],
    ["mirrored", comparison.target],
    ["lost", comparison.lost.length],
    ["duplicated", comparison.doubled.length],
    ["altered or misplaced", comparison.altered.length + comparison.misplaced.length],
    ["aborted on the source, yet mirrored", comparison.foreign.length],
    ["workers killed (SIGKILL)", kills.length, kills.map(({ moment }) => moment).join("; ")],
    ["transactions aborted on the target", result.abortedTransactions, "counted from abort markers"],
    ...withheld.map((
      records
    ): Row => ["acknowledgements withheld", records, "records that were already on the target"]),
    ["duplicates prevented", result.duplicatesPrevented, "redelivered records that the workers skipped"],
    ["effective guarantee", guarantee.effective ?? "unknown"],
    ["binding", guarantee.binding ?? "unknown"]
  ]
}

const listRollbackRows = ({ copiedOnce, open, redelivered, rolledBack }: Rollback): ReadonlyArray<Row> => [
  ["copies written", open.copies],
  ["  rolled back", rolledBack.copies, "an abort marker follows them in the log"],
  ["acknowledgements pending", open.acknowledgements],
  ["  rolled back", rolledBack.acknowledgements, "the share group made the records available again"],
  ["records redelivered and acknowledged", redelivered],
  ["  with exactly one committed copy", copiedOnce, "counted by the audit"]
]

const formatTable = (rows: ReadonlyArray<Row>): string => {
  const cells = rows.map(([name, value, remark = ""]) => ({
    name,
    value: typeof value === "number" ? formatCount(value) : value,
    remark
  }))
  const nameWidth = Math.max(...cells.map(({ name }) => name.length))
  const valueWidth = Math.max(...cells.map(({ value }) => value.length))
  return cells
    .map(({ name, remark, value }) => `  ${name.padEnd(nameWidth)}  ${value.padStart(valueWidth)}  ${remark}`.trimEnd())
    .join("\n")
}

const isWhole = ({ copiedOnce, open, redelivered, rolledBack }: Rollback): boolean =>
  [open.copies, rolledBack.copies, rolledBack.acknowledgements, redelivered, copiedOnce]
    .every((count) => count === open.acknowledgements)

/** Null if the binding kept its promise. */
const findFailure = ({ comparison, guarantee, produced, rollback, variant }: DemoResult): string | null => {
  // Apache Kafka lacks KIP-1289. Any other fallback is a fault, and must not lower the bar.
  const mayFallBack = variant.binding === "kip-1289" && variant.kafka === "broker"
  if (guarantee.binding !== variant.binding && !(mayFallBack && guarantee.binding === "at-least-once")) {
    return `the workers used the binding ${guarantee.binding}, not ${variant.binding}`
  }
  if (comparison.source !== produced) {
    return `the audit found ${formatCount(comparison.source)} of ${formatCount(produced)} records on the source`
  }
  const { altered, doubled, foreign, lost, misplaced } = comparison
  const forbidden = [lost, altered, misplaced, foreign, guarantee.binding === "at-least-once" ? [] : doubled]
  if (forbidden.some((records) => records.length > 0)) return describeComparison(comparison)
  if (rollback !== null && !isWhole(rollback)) {
    return "the killed worker's transaction was not rolled back and repeated whole"
  }
  return null
}

const describeSuccess = ({ comparison: { doubled }, guarantee }: DemoResult): string =>
  guarantee.binding === "at-least-once"
    ? `no record is lost. At-least-once allows duplicates, and the target has ${formatCount(doubled.length)}`
    : "every record is on the target exactly once"

/** Returns whether the binding kept its promise. */
export const printSummary = (print: (text: string) => void, result: DemoResult): boolean => {
  const { auditor, guarantee, rollback } = result
  print(`\nAudit by ${auditor}, read_committed:\n\n${formatTable(listRows(result))}`)
  if (rollback !== null) {
    print(`\nThe killed worker's transaction, from the broker's state:\n\n${formatTable(listRollbackRows(rollback))}`)
    print(`\n${MODEL_NOTICE}`)
  }
  if (guarantee.effective !== guarantee.wanted) {
    print(`\nThe flow fell back from ${guarantee.wanted} to ${guarantee.effective}, because:`)
    for (const reason of guarantee.reasons) print(`  - ${reason}`)
  }
  const failure = findFailure(result)
  print(failure === null ? `\nPASSED: ${describeSuccess(result)}.` : `\nFAILED: ${failure}`)
  return failure === null
}
