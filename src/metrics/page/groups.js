/** Renders the source's consumer groups, and whether each is ready to fail over. */
import { count } from "./format.js"
import { makeSearchTable } from "./searchTable.js"

/** @import { StatusInput } from "../status.ts" */
/** @typedef {NonNullable<StatusInput["flows"][number]["groups"]>} Groups */

const COLUMNS = ["Group", "Ready to fail over", "Records read again", "Partitions"]

/** @param {Groups[number]} group */
const toRow = ({ behindRecords, group, partitions, ready }) => [
  [group],
  [ready ? "yes" : "no"],
  [count(behindRecords)],
  [Object.entries(partitions).map(([state, n]) => `${count(n)} ${state}`).join(", ")]
]

/** @param {string} flow */
export const makeGroups = (flow) => {
  const { node, show } = makeSearchTable("Synced groups", flow, COLUMNS)
  return {
    node,
    show: (/** @type {Groups} */ groups) => {
      const rows = groups.toSorted((a, b) => Number(a.ready) - Number(b.ready)).map(toRow)
      show(rows, `Synced groups: ${count(groups.filter(({ ready }) => ready).length)} of ${groups.length} ready`)
    }
  }
}
