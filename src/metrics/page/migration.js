/** Renders how far a flow's topics and groups have moved, and what holds each one up. */
import { element, setAttribute, setText } from "./dom.js"
import { count, counted } from "./format.js"
import { makeSearchTable } from "./searchTable.js"

/** @import { FailoverStatus } from "../failoverStatus.ts" */
/** @import { Flow } from "./flow.js" */
/** @typedef {ReadonlyArray<{ readonly moved: boolean }>} Items */

const { compare } = new Intl.Collator("en", { numeric: true })

/** @param {Items} items */
const countMoved = (items) => items.filter(({ moved }) => moved).length

/** @param {Items} items @param {string} noun */
const describeMoved = (items, noun) => `${count(countMoved(items))} of ${counted(items.length, noun)}`

/**
 * Adds to each item the findings that hold it up. Items with such findings come first, and those that have moved last.
 * @template {"topic" | "group"} Kind
 * @template {Readonly<Record<Kind, string>> & Items[number]} Item
 * @param {Kind} kind
 * @param {ReadonlyArray<Item>} items
 * @param {FailoverStatus["findings"]} findings
 */
const sortWithFindings = (kind, items, findings) => {
  const open = findings.filter(({ outcome, subject }) => outcome === "stops" && subject.kind === kind)
  const byName = Map.groupBy(open, ({ subject }) => subject.name)
  const rank = (/** @type {Item} */ item) => byName.has(item[kind]) ? 0 : item.moved ? 2 : 1
  return items.toSorted((a, b) => rank(a) - rank(b) || compare(a[kind], b[kind]))
    .map((item) => ({ item, messages: byName.get(item[kind])?.map(({ message }) => message) ?? [] }))
}

/** @param {Flow} flow @param {FailoverStatus} failover */
const listTopicRows = ({ source, target }, { findings, topics }) =>
  sortWithFindings("topic", topics, findings).map(({ item: { moved, readers, state, topic }, messages }) => [
    [topic],
    [moved ? target : source],
    [state],
    [...messages, ...(readers.length === 0 ? [] : [`Still read on ${source} by ${readers.join(", ")}`])]
  ])

/** @param {Flow} flow @param {FailoverStatus} failover */
const listGroupRows = ({ source, target }, { findings, groups }) =>
  sortWithFindings("group", groups, findings).map(({ item: { group, moved, topics }, messages }) => [
    [group],
    [moved ? target : source],
    [topics.join(", ")],
    messages
  ])

/** @param {string} name */
export const makeMigration = (name) => {
  const summary = element("summary")
  const progress = element("progress", { "aria-label": `Moved topics and groups of ${name}` })
  const topics = makeSearchTable("Topics", name, ["Topic", "Cluster", "State", "Held up by"])
  const groups = makeSearchTable("Groups", name, ["Group", "Cluster", "Topics", "Held up by"])
  const hint = element("p", { class: "quiet" }, [
    element("code", {}, ["onceover plan"]),
    " names the clients and prints the next commands."
  ])
  const node = element("div")
  const details = element("details", { class: "migration" }, [summary, progress, hint, topics.node, groups.node])
  let hasOpened = false
  return {
    node,
    show: (/** @type {Flow} */ flow) => {
      const { failover = null, source, target } = flow
      if (failover === null || failover.topics.length === 0 || flow.isFailoverDisabled) return details.remove()
      if (details.parentNode === null) node.append(details)
      const items = [...failover.topics, ...failover.groups]
      const moved = countMoved(items)
      // It opens once, when a move is under way. After that, the user decides.
      if (!hasOpened && moved > 0 && moved < items.length) {
        details.open = true
        hasOpened = true
      }
      const counts = [describeMoved(failover.topics, "topic"), describeMoved(failover.groups, "group")]
      setText(
        summary,
        moved === 0 ? `All clients still use ${source}` : `Clients moved to ${target}: ${counts.join(", ")}`
      )
      setAttribute(progress, "value", String(moved / items.length))
      topics.show(listTopicRows(flow, failover))
      groups.show(listGroupRows(flow, failover))
    }
  }
}
