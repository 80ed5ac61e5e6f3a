/** Renders the processes of a flow, each with a link to its own page. */
import { element, whenChanged } from "./dom.js"
import { counted } from "./format.js"

/** @import { Flow } from "./flow.js" */

/** @param {NonNullable<Flow["processes"]>[number]} process */
const makeItem = ({ host, instance, isSelf, url }) => {
  const name = `${instance ?? "a process"} on ${host}${isSelf ? " (this process)" : ""}`
  // The address comes from another process, so no other scheme becomes a link.
  if (url?.startsWith("http://") !== true) return element("li", {}, [name])
  return element("li", {}, [`${name}: `, element("a", { href: `${url}/` }, [url])])
}

/** @param {Flow["processes"]} processes */
const describe = (processes) => {
  if (processes === null) return [element("p", {}, ["It is unknown whether other processes run this flow."])]
  if (processes.length < 2) return []
  const scope = "Latency and the totals are this process's own. The rest describes the whole flow."
  return [
    element("p", {}, [`${counted(processes.length, "process", "processes")} run this flow. ${scope}`]),
    element("ul", {}, processes.map(makeItem))
  ]
}

export const makeProcesses = () => {
  const node = element("div", { class: "processes quiet" })
  const draw = whenChanged((/** @type {Pick<Flow, "processes">} */ { processes }) =>
    node.replaceChildren(...describe(processes))
  )
  return { node, show: (/** @type {Flow} */ { processes }) => draw({ processes }) }
}
