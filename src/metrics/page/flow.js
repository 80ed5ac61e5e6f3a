/** Renders one flow: its summary, state, effective guarantee, totals, plots and partitions. */
import { element, setAttribute, setText, whenChanged } from "./dom.js"
import { makeGroups } from "./groups.js"
import { makeMigration } from "./migration.js"
import { findState } from "./overall.js"
import { makePartitions } from "./partitions.js"
import { makePlot } from "./plot.js"
import { makeProcesses } from "./processes.js"
import { makeSummary } from "./summary.js"
import { brief, bytes, count, hasCurrentLatency, latency, counted, NO_LATENCY, rate, span } from "./format.js"
import { makeAdviceItem } from "./advice.js"

/** @import { StatusInput } from "../status.ts" */
/** @import { AdviceStatus } from "../failoverStatus.ts" */
/** @import { HistoryDocument } from "../history.ts" */
/** @typedef {StatusInput["flows"][number]} Flow */
/** @typedef {{ readonly node: HTMLElement, readonly show: (flow: Flow, wallMs: number) => void, readonly plot: (history: HistoryDocument, wallMs: number) => void }} View */

/** @param {string} state */
const toneOf = (state) =>
  state === "running"
    ? "good"
    : state === "blocked" || state === "failed"
    ? "bad"
    : state === "stopped" || state === "promoted"
    ? "idle"
    : "warn"

/** The maximum number of items in a list. */
const MAX_LISTED = 10

/** @typedef {{ readonly node: HTMLElement, readonly set: (value: string, more: string) => void }} Tile */

/**
 * @param {string} title
 * @returns {Tile}
 */
const makeTile = (title) => {
  const value = element("dd")
  const more = element("dd", { class: "more" })
  return {
    node: element("div", { class: "tile" }, [element("dt", {}, [title]), value, more]),
    set: (text, below) => {
      setText(value, text)
      setText(more, below)
    }
  }
}

/** The totals by label. @type {ReadonlyArray<readonly [string, (totals: Flow["totals"]) => number, "share" | "both"]>} */
const TOTALS = [
  ["Records acquired", (t) => t.recordsAcquired, "share"],
  ["Records acknowledged", (t) => t.recordsAcknowledged, "share"],
  ["Records redelivered", (t) => t.recordsRedelivered, "share"],
  ["Records released", (t) => t.recordsReleased, "share"],
  ["Records rejected", (t) => t.recordsRejected, "share"],
  ["Records repaired", (t) => t.recordsRepaired, "share"],
  ["Transactions aborted", (t) => t.transactionsAborted, "both"],
  ["Transactions fenced", (t) => t.transactionsFenced, "both"],
  ["Records skipped", (t) => t.recordsSkipped - t.loopsPrevented, "both"],
  ["Loops prevented", (t) => t.loopsPrevented, "both"],
  ["Dead-letter records", (t) => t.deadLetters, "both"],
  ["Records deleted before mirroring", (t) => t.sourceGapRecords, "both"]
]

/** @param {"share" | "consumer"} mode */
const makeTotals = (mode) => {
  const lines = TOTALS.filter(([, , only]) => only === "both" || only === mode).map(([title, of]) => {
    const value = element("dd")
    return { title, node: element("div", {}, [element("dt", {}, [title]), value]), value, of }
  })
  const none = element("p", { class: "quiet" })
  return {
    node: element("div", { class: "totals" }, [element("dl", {}, lines.map(({ node }) => node)), none]),
    show: (/** @type {Flow["totals"]} */ totals) => {
      for (const { node, of, value } of lines) {
        setText(value, count(of(totals)))
        node.hidden = of(totals) === 0
      }
      const zero = lines.filter(({ of }) => of(totals) === 0).map(({ title }) => title.toLowerCase())
      none.hidden = zero.length === 0 || zero.length === lines.length
      setText(none, `None since startup: ${zero.join(", ")}.`)
    }
  }
}

/** The summary says why it is weaker than configured. */
const makeGuarantee = () => {
  const name = element("span", { class: "name" })
  const more = element("span")
  return {
    node: element("p", { class: "guarantee" }, ["Effective guarantee: ", name, " ", more]),
    show: (/** @type {Flow["guarantee"]} */ { binding, effective, wanted }) => {
      setText(name, effective ?? "not known yet")
      setAttribute(name, "class", `name ${effective === null ? "" : effective === wanted ? "good" : "warn"}`)
      setText(
        more,
        effective !== wanted
          ? `(configured: ${wanted})`
          : binding === "ledger"
          ? "(ledger: records and their source offsets are committed in one transaction on the target)"
          : binding === "equal-offsets"
          ? "(equal offsets: the target accepts each record only at its source offset)"
          : binding === "kip-1289"
          ? "(KIP-1289: records and acknowledgements are committed in one transaction)"
          : ""
      )
    }
  }
}

/** Renders the states of the control tasks. The summary has their problems, and the failover check may have their notes. */
const makeControl = () => {
  const [states, adoptions] = [element("p"), element("ul")]
  const node = element("div", { class: "control quiet" }, [states, adoptions])
  const drawAdoptions = whenChanged((/** @type {ReadonlyArray<AdviceStatus>} */ all) =>
    adoptions.replaceChildren(...all.slice(0, MAX_LISTED).map(makeAdviceItem))
  )
  return {
    node,
    show: (/** @type {Flow} */ { control: tasks, failover }) => {
      const shown = new Set(failover?.findings.map(({ message }) => message))
      const labels = tasks.map(({ isUnknown, state, task }) =>
        `${task} ${isUnknown ? "unknown" : state === "elsewhere" ? "by another process" : state}`
      )
      node.hidden = tasks.length === 0
      setText(states, `Control tasks: ${labels.join(", ")}`)
      const adoption = tasks.find(({ state, task }) => task === "new topics" && state === "ok")
      drawAdoptions(adoption?.reasonDetails.filter(({ message }) => !shown.has(message)) ?? [])
    }
  }
}

/**
 * Renders findings that need no attention, folded. The summary has the others.
 * @param {string} noun
 */
const makeNotes = (noun) => {
  const [toggle, list] = [element("summary"), element("ul")]
  const node = element("details", { class: "notes" }, [toggle, list])
  const show = whenChanged((/** @type {ReadonlyArray<AdviceStatus>} */ notes) => {
    node.hidden = notes.length === 0
    setText(toggle, counted(notes.length, noun))
    list.replaceChildren(...notes.map(makeAdviceItem))
  })
  return { node, show }
}

/** Lists what holds the flow back without being an error. @param {Flow} flow @param {HTMLElement} notice */
const showLimits = ({ throttling = [], topics }, notice) => {
  const listInState = (/** @type {string} */ label) => {
    const names = topics.filter(({ state }) => state === label.toLowerCase()).map(({ topic }) => topic)
    const more = names.length > MAX_LISTED ? ` and ${count(names.length - MAX_LISTED)} more` : ""
    return names.length === 0 ? [] : [`${label}: ${names.slice(0, MAX_LISTED).join(", ")}${more}`]
  }
  const lines = [
    ...listInState("Paused"),
    ...listInState("Promoted"),
    ...throttling.flatMap(({ cluster, quota, seconds }) =>
      quota === null ? [] : [`Throttled on ${cluster} by ${quota}, ${span(seconds)} in total`]
    )
  ]
  setText(notice, lines.join("\n"))
}

/** @param {Flow} flow */
const throughput = (flow) => flow.partitions.reduce((sum, p) => sum + p.rate, 0)

/** @param {Flow} flow */
const lagOf = (flow) => {
  const known = flow.partitions.flatMap((p) => p.lag === null ? [] : [p.lag])
  return known.length === 0 || known.length < flow.partitions.length ? null : known.reduce((sum, lag) => sum + lag, 0)
}

/** @param {Flow} flow */
const describeLag = ({ lagSeconds, partitions }) => {
  const unknown = partitions.filter((p) => p.lag === null).length
  if (unknown > 0) return `in ${counted(unknown, "partition")}`
  if (partitions.length === 0) return ""
  if (partitions.every((p) => p.lag === 0)) return "records"
  const age = lagSeconds ? `, the oldest ${latency(lagSeconds)} old` : ""
  return `records, in ${counted(partitions.filter((p) => p.lag).length, "partition")}${age}`
}

/** Returns the latency of the slowest partition that has a current one. @param {Flow} flow */
const latencyOf = (flow) => {
  const known = flow.partitions.filter(hasCurrentLatency).flatMap((p) => p.latencySeconds ?? [])
  return known.length === 0 ? null : Math.max(...known)
}

/**
 * @param {Flow} flow
 * @returns {View}
 */
export const makeFlow = ({ mode, name }) => {
  const route = element("p", { class: "quiet" })
  const state = element("p", { class: "pill" })
  const summary = makeSummary()
  const limits = element("p", { class: "limits quiet" })
  const groups = makeGroups(name)
  const guarantee = makeGuarantee()
  const warnings = makeNotes("warning")
  const notes = makeNotes("note")
  const migration = makeMigration(name)
  const control = makeControl()
  const processes = makeProcesses()
  const tiles = {
    rate: makeTile("Throughput"),
    lag: makeTile("Lag"),
    latency: makeTile("Latency"),
    mirrored: makeTile("Mirrored"),
    transactions: makeTile("Transactions"),
    duplicates: makeTile("Duplicates prevented")
  }
  const records = makePlot({ title: "Throughput", of: name, unit: "records/s", kind: "rate", format: rate })
  const lag = makePlot({ title: "Lag", of: name, unit: "records", kind: "lag", format: count })
  const totals = makeTotals(mode)
  const partitions = makePartitions(name)
  const plots = element("div", { class: "plots" }, [records.node, lag.node])
  const heading = element("h2", {}, [name])
  const node = element("section", { class: "flow", "aria-label": `Flow ${name}` }, [
    element("header", {}, [element("div", {}, [heading, route]), state]),
    summary.node,
    guarantee.node,
    limits,
    control.node,
    warnings.node,
    notes.node,
    element("dl", { class: "tiles" }, Object.values(tiles).map((tile) => tile.node)),
    processes.node,
    migration.node,
    plots,
    totals.node,
    groups.node,
    partitions.node
  ])
  /** The mean size of a record in the history's last step that had any. The history's own rates are of an earlier period. */
  let recordSize = 0
  return {
    node,
    show: (flow, wallMs) => {
      setText(route, `${flow.source} → ${flow.target}, ${flow.mode} group, ${counted(flow.lanes, "lane")}`)
      const shown = findState(flow)
      const duration = shown.since === undefined ? "" : ` for ${span((wallMs - Date.parse(shown.since)) / 1000)}`
      setText(state, shown.state + duration)
      setAttribute(state, "class", `pill ${toneOf(shown.state)}`)
      summary.show(flow, wallMs)
      showLimits(flow, limits)
      groups.show(flow)
      guarantee.show(flow.guarantee)
      warnings.show(flow.summary.warnings ?? [])
      notes.show(flow.summary.notes ?? [])
      migration.show(flow)
      control.show(flow)
      processes.show(flow)
      const t = flow.totals
      const isShared = (flow.processes?.length ?? 0) > 1
      const own = isShared ? " by this process" : ""
      const volume = recordSize > 0 ? `, ${bytes(recordSize * throughput(flow))}/s` : ""
      tiles.rate.set(`${rate(throughput(flow))}/s`, `records${isShared ? ", in all processes" : volume}`)
      tiles.lag.set(brief(lagOf(flow)), describeLag(flow))
      const slowest = latencyOf(flow)
      const isMirroring = throughput(flow) > 0
      if (slowest === null) {
        const unmeasured = isShared ? "no recent record in this process" : "no recent record to measure"
        tiles.latency.set(NO_LATENCY, isMirroring ? unmeasured : "no records are being mirrored")
      } else tiles.latency.set(latency(slowest), `of the last batch mirrored${own}`)
      tiles.mirrored.set(brief(t.recordsMirrored), `records${own}, ${bytes(t.bytesMirrored)}`)
      tiles.transactions.set(brief(t.transactionsCommitted), `committed${own}, ${count(t.transactionsAborted)} aborted`)
      tiles.duplicates.set(brief(t.duplicatesPrevented), `redelivered records skipped${own}`)
      totals.show(t)
      const states = new Map(flow.topics.map((one) => [one.topic, one.state]))
      partitions.show(flow.partitions.map((p) => ({ ...p, topicState: states.get(p.topic) })))
    },
    plot: (history, wallMs) => {
      const found = history.flows.find((flow) => flow.name === name)
      // A flow that never ran has nothing to plot.
      plots.hidden = found === undefined ||
        found.lag.every((n) => n === null) && found.recordsPerSecond.every((n) => !n)
      const last = found?.recordsPerSecond.findLastIndex(Boolean) ?? -1
      recordSize = (found?.bytesPerSecond[last] ?? 0) / (found?.recordsPerSecond[last] ?? 1)
      records.draw({ times: history.times, values: found?.recordsPerSecond ?? history.times.map(() => null), wallMs })
      lag.draw({ times: history.times, values: found?.lag ?? history.times.map(() => null), wallMs })
    }
  }
}
