/** Renders a flow's first screen: whether a failover would work, what it would lose, and a line for each cause that opens to its remedy. */
import { makeAdviceItem, makeRemedyLine } from "./advice.js"
import { element, setAttribute, setChildren, setText, whenChanged } from "./dom.js"
import { counted, moment } from "./format.js"
import { TONES } from "./overall.js"

/** @import { AnswerStatus, CauseStatus, SummaryStatus } from "../summaryStatus.ts" */
/** @import { Flow } from "./overall.js" */

const SHOWN_SYMPTOMS = 50

/** Leaves a quoted name as it is. @param {string} text */
const capitalize = (text) => text.charAt(0).toUpperCase() + text.slice(1)

const makeSteps = () => {
  const node = element("div", { class: "steps" })
  const show = whenChanged((/** @type {SummaryStatus["nextSteps"]} */ lines) =>
    node.replaceChildren(...lines.map(makeRemedyLine))
  )
  return { node, show }
}

/** @param {boolean} isOpen */
const makeCause = (isOpen) => {
  const marker = element("span", { role: "img" })
  const headline = element("strong")
  const since = element("p", { class: "quiet" })
  const evidence = element("ul", { class: "evidence" })
  const steps = makeSteps()
  const symptoms = element("ul")
  const toggle = element("summary")
  const folded = element("details", {}, [toggle, symptoms])
  const node = element("details", { class: "cause" }, [
    element("summary", {}, [marker, headline]),
    element("div", {}, [since, evidence, steps.node, folded])
  ])
  node.open = isOpen
  const drawEvidence = whenChanged((/** @type {CauseStatus["evidence"]} */ advice) => {
    evidence.hidden = advice === null
    evidence.replaceChildren(...advice === null ? [] : [makeAdviceItem({ ...advice, remedyLines: [] })])
  })
  const drawSymptoms = whenChanged((/** @type {CauseStatus["symptoms"]} */ all) => {
    const rest = all.length - SHOWN_SYMPTOMS
    folded.hidden = all.length === 0
    setText(toggle, counted(all.length, "more symptom"))
    symptoms.replaceChildren(
      ...all.slice(0, SHOWN_SYMPTOMS).map(makeAdviceItem),
      ...rest > 0 ? [element("li", {}, [`and ${rest} more, which onceover status --all lists`])] : []
    )
  })
  return {
    node,
    show: (/** @type {CauseStatus} */ cause, /** @type {number} */ wallMs) => {
      setAttribute(marker, "class", `marker ${TONES[cause.severity]}`)
      setAttribute(marker, "aria-label", cause.severity)
      setText(headline, capitalize(cause.headline))
      const older = cause.mayBeOlder ? " or earlier" : ""
      setText(since, `Since ${moment(Date.parse(cause.since), wallMs)}${older}`)
      drawEvidence(cause.evidence)
      steps.show(cause.remedyLines)
      drawSymptoms(cause.symptoms)
    }
  }
}

/** A headline changes with its counts, so a cause is recognized by its code or its onset. @param {CauseStatus} cause */
const identify = ({ evidence, since }) => evidence?.code ?? since

const makeCauses = () => {
  const node = element("div")
  /** Reused, so that a cause stays open while others come and go. @type {Map<string, ReturnType<typeof makeCause>>} */
  let views = new Map()
  return {
    node,
    show: (/** @type {SummaryStatus["causes"]} */ causes, /** @type {number} */ wallMs) => {
      views = new Map(causes.map((cause) => {
        const alike = causes.filter((one) => identify(one) === identify(cause))
        const key = `${identify(cause)} ${alike.indexOf(cause)}`
        const view = views.get(key) ?? makeCause(causes.length === 1)
        view.show(cause, wallMs)
        return [key, view]
      }))
      setChildren(node, [...views.values()].map((view) => view.node))
    }
  }
}

const makeAnswer = () => {
  const [heading, verdict, details] = [element("h3"), element("p"), element("p", { class: "details" })]
  return {
    node: element("div", { class: "answer" }, [heading, verdict, details]),
    show: (/** @type {string} */ question, /** @type {AnswerStatus} */ answer) => {
      setText(heading, question)
      setAttribute(verdict, "class", `headline ${TONES[answer.severity]}`)
      setText(verdict, capitalize(answer.verdict))
      setText(details, answer.details.join("\n"))
    }
  }
}

export const makeSummary = () => {
  const causes = makeCauses()
  const failover = makeAnswer()
  const loss = makeAnswer()
  const steps = makeSteps()
  const answers = element("div", { class: "answers" })
  const node = element("div", { class: "summary" }, [answers, causes.node, steps.node])
  return {
    node,
    show: (/** @type {Flow} */ { isFailoverDisabled = false, summary }, /** @type {number} */ wallMs) => {
      causes.show(summary.causes, wallMs)
      const question = summary.isPromoted ? "What is at risk?" : "What would it lose?"
      loss.show(isFailoverDisabled ? "What is not mirrored yet?" : question, summary.loss)
      failover.show("Would a failover work?", summary.failover)
      setChildren(answers, isFailoverDisabled ? [loss.node] : [failover.node, loss.node])
      steps.show(summary.causes.length === 0 ? summary.nextSteps : [])
    }
  }
}
