/** Restates the last status of a service that no longer responds, so that the page promises nothing about the present. */

/** @import { StatusInput } from "../status.ts" */
/** @import { AnswerStatus, SummaryStatus } from "../summaryStatus.ts" */

/** @type {SummaryStatus["nextSteps"]} */
const NEXT_STEPS = [{
  kind: "text",
  text: "Check that this process runs and can be reached, and read the end of its log. " +
    "If it has stopped, only the flow's other processes still mirror records."
}]

/** @param {AnswerStatus} answer @returns {AnswerStatus} */
const recall = ({ verdict }) => ({
  severity: "unknown",
  verdict: "unknown",
  details: [`At the last update: ${verdict}.`]
})

/** @param {StatusInput} status @returns {StatusInput} */
export const markOutdated = (status) => ({
  ...status,
  flows: status.flows.map((flow) => {
    const { failover, loss } = flow.summary
    return {
      ...flow,
      summary: { ...flow.summary, failover: recall(failover), loss: recall(loss), nextSteps: NEXT_STEPS }
    }
  })
})
