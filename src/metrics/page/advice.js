/** Renders a message with its remedies, in the lines that the terminal shows too. */
import { element } from "./dom.js"

/** @import { AdviceStatus } from "../failoverStatus.ts" */

/** @param {AdviceStatus["remedyLines"][number]} line */
export const makeRemedyLine = ({ kind, text }) =>
  kind === "command" ? element("code", { class: "command" }, [text]) : element("div", {}, [text])

/** @param {AdviceStatus} advice */
export const makeAdviceItem = ({ code, message, remedyLines }) =>
  element("li", {}, [code === undefined ? message : `[${code}] ${message}`, ...remedyLines.map(makeRemedyLine)])
