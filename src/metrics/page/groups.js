/** Renders the source's consumer groups, and whether each is ready to fail over. */
import { count } from "./format.js"
import { makeSearchTable } from "./searchTable.js"

/** @import { StatusInput } from "../status.ts" */
/** @typedef {StatusInput["flows"][number]} Flow */
/**
 * `isOutOfDate`: its offsets were all synced, but too long ago for its figures to hold.
 * @typedef {Flow["groups"][number] & { readonly isOutOfDate: boolean }} JudgedGroup
 */

const COLUMNS = ["Group", "Ready to fail over", "Records read again", "Partitions"]

/** @param {JudgedGroup} group */
const formatRereads = ({ behindBelow, behindRecords, isBehindUnknown, isOutOfDate, partitions }) => {
  if (behindBelow !== undefined) return `under ${count(behindBelow)}`
  if (isBehindUnknown === true || Object.keys(partitions).length === 0) return "unknown"
  return isOutOfDate ? `was ${count(behindRecords)}` : count(behindRecords)
}

/** @param {JudgedGroup} group */
const formatReadiness = ({ behindRecords, isOutOfDate, isUnknown, ready }) => {
  if (ready) return behindRecords > 0 ? "yes, but it rereads" : "yes"
  return isUnknown ? "unknown" : isOutOfDate ? "out of date" : "no"
}

/** @param {JudgedGroup} group */
const formatPartitions = ({ behindBelow, partitions }) =>
  behindBelow === undefined
    ? Object.entries(partitions).map(([state, n]) => `${count(n)} ${state}`).join(", ")
    : "all synced"

/** @param {ReadonlyArray<JudgedGroup>} groups */
const describeGroups = (groups) => {
  if (groups.every(({ isUnknown }) => isUnknown)) return `Synced groups: ${count(groups.length)}, readiness unknown`
  const rereading = groups.filter(({ behindRecords }) => behindRecords > 0).length
  const caveat = rereading === 0 ? "" : `, ${count(rereading)} would read records again`
  return `Synced groups: ${count(groups.filter(({ ready }) => ready).length)} of ${groups.length} ready${caveat}`
}

/** @param {JudgedGroup} group */
const toRow = (group) => [
  [group.group],
  [formatReadiness(group)],
  [formatRereads(group)],
  [formatPartitions(group)]
]

/**
 * A group's `ready` covers only its offsets, and a finding about the group can still stop `promote`.
 * @param {Flow} flow
 * @returns {ReadonlyArray<JudgedGroup>}
 */
const judgeGroups = ({ failover, groups }) => {
  const stopping = (failover?.findings ?? []).filter(({ outcome }) => outcome === "stops")
  const held = new Set(stopping.flatMap(({ subject }) => subject.kind === "group" ? [subject.name] : []))
  return groups.map((one) => ({
    ...one,
    ready: one.ready && !held.has(one.group),
    isOutOfDate: !one.ready && Object.keys(one.partitions).join() === "synced"
  }))
}

/** @param {string} flow */
export const makeGroups = (flow) => {
  const { node, show } = makeSearchTable("Synced groups", flow, COLUMNS)
  return {
    node,
    show: (/** @type {Flow} */ status) => {
      const groups = judgeGroups(status)
      const rows = groups.toSorted((a, b) => Number(a.ready) - Number(b.ready) || b.behindRecords - a.behindRecords)
        .map(toRow)
      const marked = groups.filter(({ behindRecords, isUnknown, ready }) => behindRecords > 0 || !(ready || isUnknown))
      show(rows, describeGroups(groups), new Set(marked.map(({ group }) => group)))
    }
  }
}
