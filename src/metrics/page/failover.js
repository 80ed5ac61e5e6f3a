/** Renders whether a flow could fail over now, and the findings. */
import { element, setAttribute, setText } from "./dom.js"
import { counted, latency, span } from "./format.js"
import { makeAdviceItem } from "./advice.js"

/** @import { FailoverStatus } from "../failoverStatus.ts" */
/** @import { Flow } from "./flow.js" */
/** @typedef {FailoverStatus["findings"]} Findings */

const SHOWN_PER_CODE = 2

/** @param {FailoverStatus} failover */
export const countOpenFindings = ({ findings }) => findings.filter(({ severity }) => severity !== "note").length

/** @param {FailoverStatus} failover */
const judge = (failover) => {
  const open = countOpenFindings(failover)
  const isDone = failover.topics.length > 0 && failover.topics.every(({ moved }) => moved)
  const isPlanned = !failover.findings.some(({ code }) => code === "failover-unplanned")
  const unobstructed = isPlanned ? "ready" : "not planned"
  const state = isDone ? "done" : failover.ready ? unobstructed : "not ready"
  if (open === 0) return { text: state, tone: isPlanned ? "good" : "" }
  return { text: `${state}, ${counted(open, "finding")}`, tone: failover.ready ? "warn" : "bad" }
}

/** @param {Flow} flow */
const describeLoss = ({ secondsAtRisk = null, source }) => {
  if (secondsAtRisk === null) return ""
  const loss = secondsAtRisk === 0 ? "no records" : `the records of the last ${latency(secondsAtRisk)}`
  return `An outage of ${source} would now lose ${loss} in the mirrored topics.`
}

/** A note has no banner that names its code. @param {Findings[number]} finding */
const makeItem = ({ code, message, remedyLines = [], severity }) =>
  makeAdviceItem({ ...severity === "note" && { code }, message, remedyLines })

/** @param {Findings} findings */
const makeList = (findings) => element("ul", {}, findings.map(makeItem))

/** @param {string} noun @param {Findings} findings */
const makeCollapsed = (noun, findings) =>
  findings.length === 0
    ? []
    : [element("details", {}, [element("summary", {}, [counted(findings.length, noun)]), makeList(findings)])]

/** One banner for each code. Notes are collapsed. @param {Findings} findings */
const makeBanners = (findings) => {
  const byCode = Map.groupBy(findings.filter(({ severity }) => severity !== "note"), ({ code }) => code)
  const banners = [...byCode].map(([code, ofCode]) =>
    element("div", { class: `banner ${ofCode[0]?.outcome === "stops" ? "bad" : "warn"}` }, [
      element("p", {}, [element("strong", {}, [code])]),
      makeList(ofCode.slice(0, SHOWN_PER_CODE)),
      ...makeCollapsed("more finding", ofCode.slice(SHOWN_PER_CODE))
    ])
  )
  return [...banners, ...makeCollapsed("note", findings.filter(({ severity }) => severity === "note"))]
}

export const makeFailover = () => {
  const [label, verdict, loss] = [element("span"), element("strong"), element("span")]
  const age = element("span", { class: "quiet" })
  const banners = element("div")
  const line = element("p", {}, [label, verdict, ". ", loss, " ", age])
  const node = element("div", { class: "failover" }, [line, banners])
  let drawn = ""
  return {
    node,
    show: (/** @type {Flow} */ flow, /** @type {number} */ nowMs) => {
      const { failover } = flow
      node.hidden = failover === undefined
      if (failover === undefined) return
      const { text, tone } = failover === null
        ? { text: "not checked yet", tone: "" }
        : judge(failover)
      setText(label, `Failover to ${flow.target}: `)
      setText(verdict, text)
      setAttribute(verdict, "class", tone)
      setText(loss, describeLoss(flow))
      setText(age, failover === null ? "" : `Checked ${span((nowMs - Date.parse(failover.at)) / 1000)} ago.`)
      // Replacing unchanged findings would reset the selection of a user who is copying a command.
      const findings = failover?.findings ?? []
      const current = JSON.stringify(findings)
      if (current !== drawn) banners.replaceChildren(...makeBanners(findings))
      drawn = current
    }
  }
}
