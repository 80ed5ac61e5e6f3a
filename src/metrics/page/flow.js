/** Renders one flow: state, effective guarantee, totals, plots and partitions. */
import { element, setAttribute, setChildren, setText } from "./dom.js"
import { makeFailover } from "./failover.js"
import { makeGroups } from "./groups.js"
import { makeMigration } from "./migration.js"
import { makePartitions } from "./partitions.js"
import { makePlot } from "./plot.js"
import { brief, bytes, count, latency, counted, rate, span } from "./format.js"
import { makeAdviceItem, makeRemedyLine } from "./advice.js"

/** @import { StatusInput } from "../status.ts" */
/** @import { HistoryDocument } from "../history.ts" */
/** @typedef {StatusInput["flows"][number]} Flow */
/** @typedef {{ readonly node: HTMLElement, readonly show: (flow: Flow, nowMs: number) => void, readonly plot: (history: HistoryDocument, nowMs: number) => void }} View */

/** @param {string} state */
export const toneOf = (state) =>
  state === "running"
    ? "good"
    : state === "blocked" || state === "failed"
    ? "bad"
    : state === "stopped"
    ? "idle"
    : "warn"

/** The maximum number of blocked partitions that the banner lists. */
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
  ["Records skipped", (t) => t.recordsSkipped - (t.loopsPrevented ?? 0), "both"],
  ["Loops prevented", (t) => t.loopsPrevented ?? 0, "both"],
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

const makeGuarantee = () => {
  const name = element("span", { class: "name" })
  const more = element("span")
  const reasons = element("ul")
  return {
    node: element("div", { class: "guarantee" }, [
      element("p", {}, ["Effective guarantee: ", name, " ", more]),
      reasons
    ]),
    show: (/** @type {Flow["guarantee"]} */ { binding, effective, reasons: why, wanted }) => {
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
      // The reasons for rejected bindings matter only if the effective guarantee differs from the configured one.
      reasons.replaceChildren(...(effective === wanted ? [] : why).map((reason) => element("li", {}, [reason])))
    }
  }
}

/** @param {NonNullable<Flow["control"]>[number]} task */
const listReasons = ({ reasonDetails, reasons }) =>
  reasonDetails ?? reasons.map((message) => ({ message, remedyLines: [] }))

/** Renders the control tasks. Their problems do not stop mirroring, but the operator should see them. */
const makeControl = () => {
  const node = element("div", { class: "control" })
  let drawn = ""
  return {
    node,
    show: (/** @type {NonNullable<Flow["control"]>} */ tasks) => {
      const labels = tasks.map(({ state, task }) => `${task} ${state === "elsewhere" ? "by another process" : state}`)
      const problems = tasks.filter(({ reasons, state }) => state === "problem" && reasons.length > 0)
      const adoptions = tasks.filter(({ state, task }) => task === "new topics" && state === "ok").flatMap(listReasons)
      node.hidden = tasks.length === 0
      // Replacing unchanged messages would reset the selection of a user who is copying a command.
      const current = JSON.stringify([labels, adoptions, problems.map(listReasons)])
      if (current === drawn) return
      drawn = current
      node.replaceChildren(
        element("p", { class: "quiet" }, [`Control tasks: ${labels.join(", ")}`]),
        element("ul", { class: "quiet" }, adoptions.slice(0, MAX_LISTED).map(makeAdviceItem)),
        ...problems.map((problem) =>
          element("div", { class: "banner warn" }, [
            element("p", {}, [element("strong", {}, [problem.task])]),
            element("ul", {}, listReasons(problem).map(makeAdviceItem))
          ])
        )
      )
    }
  }
}

/** Lists what holds the flow back without being an error. @param {Flow} flow @param {HTMLElement} notice */
const showLimits = ({ throttling = [], topics = [] }, notice) => {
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
  notice.hidden = lines.length === 0
  setAttribute(notice, "class", notice.hidden ? "" : "banner warn")
  notice.replaceChildren(...lines.map((line) => element("p", {}, [line])))
}

/** @param {Flow} flow */
const throughput = (flow) => flow.partitions.reduce((sum, p) => sum + p.rate, 0)

/** @param {Flow} flow */
const lagOf = (flow) => {
  const known = flow.partitions.flatMap((p) => p.lag === null ? [] : [p.lag])
  return known.length === 0 || known.length < flow.partitions.length ? null : known.reduce((sum, lag) => sum + lag, 0)
}

/** Returns the latency of the slowest active partition. @param {Flow} flow */
const latencyOf = (flow) => {
  const moving = flow.partitions.filter((p) => p.rate > 0)
  const known = (moving.length > 0 ? moving : flow.partitions).flatMap((p) => p.latencySeconds ?? [])
  return known.length === 0 ? null : Math.max(...known)
}

/** @param {Flow} flow @param {HTMLElement} banner */
const showBanner = (flow, banner) => {
  const blocked = flow.partitions.filter((p) => p.state !== "running")
  banner.hidden = flow.reason === null && blocked.length === 0
  if (banner.hidden) return banner.replaceChildren()
  setAttribute(banner, "class", `banner ${toneOf(flow.state) === "warn" && blocked.length === 0 ? "warn" : "bad"}`)
  const lines = blocked.slice(0, MAX_LISTED).map((p) =>
    element("li", {}, [
      element("strong", {}, [`${p.topic}-${p.partition}`]),
      `: ${p.reasonDetail?.message ?? p.reason ?? p.state}`,
      ...p.reasonDetail?.remedyLines.map(makeRemedyLine) ?? []
    ])
  )
  if (blocked.length > MAX_LISTED) {
    lines.push(element("li", {}, [`and ${counted(blocked.length - MAX_LISTED, "more partition")}`]))
  }
  const listed = blocked.length > 0 && flow.state === "blocked"
  const content = element("div", {}, [
    ...(flow.reason !== null && !listed ? [element("p", {}, [flow.reason])] : []),
    ...(blocked.length > 0
      ? [element("p", {}, [`${counted(blocked.length, "partition")} blocked:`]), element("ul", {}, lines)]
      : [])
  ])
  // An unchanged banner keeps the selection of a user who is copying a command.
  if (content.textContent !== banner.textContent) banner.replaceChildren(...content.children)
}

/**
 * @param {Flow} flow
 * @returns {View}
 */
export const makeFlow = ({ mode, name }) => {
  const route = element("p", { class: "quiet" })
  const state = element("p", { class: "pill" })
  const banner = element("div", { class: "banner" })
  const limits = element("div")
  const groups = makeGroups(name)
  const guarantee = makeGuarantee()
  const failover = makeFailover()
  const migration = makeMigration(name)
  const control = makeControl()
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
    banner,
    limits,
    guarantee.node,
    failover.node,
    control.node,
    element("dl", { class: "tiles" }, Object.values(tiles).map((tile) => tile.node)),
    migration.node,
    plots,
    totals.node,
    groups.node,
    partitions.node
  ])
  let bytesPerSecond = ""
  return {
    node,
    show: (flow, nowMs) => {
      setText(route, `${flow.source} → ${flow.target}, ${flow.mode} group, ${counted(flow.lanes, "lane")}`)
      setText(state, `${flow.state} for ${span((nowMs - Date.parse(flow.since)) / 1000)}`)
      setAttribute(state, "class", `pill ${toneOf(flow.state)}`)
      showBanner(flow, banner)
      showLimits(flow, limits)
      groups.show(flow)
      guarantee.show(flow.guarantee)
      failover.show(flow, nowMs)
      migration.show(flow)
      control.show(flow.control ?? [])
      const t = flow.totals
      const lagging = flow.partitions.filter((p) => p.lag !== null && p.lag > 0).length
      tiles.rate.set(`${rate(throughput(flow))}/s`, bytesPerSecond)
      const age = flow.lagSeconds ? `, the oldest ${latency(flow.lagSeconds)} old` : ""
      tiles.lag.set(brief(lagOf(flow)), `records, in ${counted(lagging, "partition")}${age}`)
      tiles.latency.set(latency(latencyOf(flow)), "of the last mirrored batch")
      tiles.mirrored.set(brief(t.recordsMirrored), `records, ${bytes(t.bytesMirrored)}`)
      tiles.transactions.set(brief(t.transactionsCommitted), `committed, ${count(t.transactionsAborted)} aborted`)
      tiles.duplicates.set(brief(t.duplicatesPrevented), "redelivered records skipped")
      totals.show(t)
      const states = new Map(flow.topics?.map((one) => [one.topic, one.state]))
      partitions.show(flow.partitions.map((p) => ({ ...p, topicState: states.get(p.topic) })))
    },
    plot: (history, nowMs) => {
      const found = history.flows.find((flow) => flow.name === name)
      // A flow that never ran has nothing to plot.
      plots.hidden = found === undefined ||
        found.lag.every((n) => n === null) && found.recordsPerSecond.every((n) => !n)
      const last = found?.bytesPerSecond.findLast((n) => n !== null)
      bytesPerSecond = last === undefined || last === null ? "" : `${bytes(last)}/s`
      records.draw({ times: history.times, values: found?.recordsPerSecond ?? history.times.map(() => null), nowMs })
      lag.draw({ times: history.times, values: found?.lag ?? history.times.map(() => null), nowMs })
    }
  }
}

/** @param {HTMLElement} main @param {ReadonlyArray<View>} views */
export const showFlows = (main, views) => setChildren(main, views.map((view) => view.node))
