import { assert, describe, it } from "vitest"
import { CATALOG, FINDING_CODES } from "../../../../src/catalog/catalog.ts"
import { renderStatus } from "../../../../src/cli/statusCommand.ts"
import { describeOverall } from "../../../../src/metrics/page/overall.js"
import { reportConditions } from "../../../../src/service/summary/conditions.ts"
import type { SummaryFacts } from "../../../../src/service/summary/facts.ts"
import { summarizeFlow } from "../../../../src/service/summary/summary.ts"
import { FLOW_STATE } from "../../../../src/flow/status/flowState.ts"
import { START } from "../../../../src/topics/flowTopics.ts"
import { makeFlowState } from "../../flow/status/flowStates.ts"
import { NOW_MS, status } from "../../../kit/statusDocuments.ts"
import { addFindings, addProblems, makeFlowFinding, makeGroupAhead, own, WELL } from "./outages.ts"
import { makeBlockage, makeStateReason } from "../../../kit/flowFindings.ts"
import { raisesNoAlert } from "../../../../src/flow/status/problems.ts"

const warnOf = (topic: string, records: number, code = "copy-starts-earlier") => ({
  ...makeFlowFinding(code, `${topic} differs by ${records}`),
  severity: "risk" as const,
  outcome: "reported" as const,
  subject: { kind: "topic" as const, name: topic },
  records,
  remedies: [{ text: "Keep them" }, { text: "Delete them" }]
})

const toDocument = (facts: SummaryFacts) => status({ ...facts.flow, summary: summarizeFlow(facts) })
const render = (facts: SummaryFacts) => renderStatus(toDocument(facts), "brief")

describe("a warning", () => {
  it.each(FINDING_CODES.filter((code) => CATALOG[code].severity === "warning" || raisesNoAlert(code)))(
    "of %s makes no headline",
    (code) => {
      const { severity } = CATALOG[code]
      const facts = addFindings(WELL, { ...warnOf("logs", 7, code), severity })
      assert.match(render(facts), /^Every flow is running\./)
      assert.include(render(facts), `[${code}] logs differs by 7`)
      assert.notMatch(render(facts), /Keep them|Delete them/)
      assert.strictEqual(describeOverall(toDocument(facts)).tone, "good")
      assert.include(summarizeFlow(facts).failover, { severity: "ok", verdict: `ready, with 1 ${severity}` })
    }
  )

  it("is listed once, although a guard's task has it too", () => {
    const finding = warnOf("logs", 7, "weak-durability")
    const facts = addProblems(addFindings(WELL, finding), own({ name: "durability", isTask: true }, [finding]))
    assert.lengthOf(summarizeFlow(facts).warnings ?? [], 1)
    assert.isEmpty(summarizeFlow(facts).causes)
  })

  it("is not folded away behind smaller ones", () => {
    const small = Array.from({ length: 40 }, (_, n) => warnOf(`a-${n}`, n + 1))
    const text = render(addFindings(WELL, ...small, warnOf("z", 3_500, "copy-starts-later")))
    const counts = [...text.matchAll(/differs by (\d+)/g)].map(([, count]) => Number(count))
    assert.deepStrictEqual(counts, [3_500, 40, 39, 38, 37, 36, 35, 34, 33, 32])
    assert.include(text, "and 31 more")
  })

  it("is not folded away behind many of another kind", () => {
    const standing = Array.from({ length: 30 }, (_, n) => warnOf(`a-${n}`, 1_000 + n))
    const weak = Array.from({ length: 30 }, (_, n) => ({ ...warnOf(`b-${n}`, 0, "weak-durability"), records: null }))
    const text = render(addFindings(WELL, ...standing, ...weak, warnOf("z", 3, "records-left-out")))
    assert.include(text, "[weak-durability] b-0 ")
    assert.include(text, "[records-left-out] z differs by 3")
    assert.include(text, "a-29 differs by 1029")
  })

  it("hides no problem", () => {
    const text = render(addFindings(WELL, warnOf("logs", 7), makeGroupAhead("nightly")))
    assert.match(text, /^Flow flow needs attention: [^;]*nightly[^;\n]*\n/)
  })
})

it("a risk that only a strict flow refuses still needs attention", () => {
  assert.match(render(addFindings(WELL, warnOf("logs", 7, "target-topic-missing"))), /^Flow flow needs attention/)
})

it("an old backlog needs attention only if it outlasts the first minute of the process", () => {
  const state = makeFlowState()
  const listBacklogsAt = (wallMs: number) => {
    Object.assign(state.partition("events", 0, "events"), { lag: 9_000, lagSeconds: 600_000, polledAtMs: wallMs })
    reportConditions(state, (command) => [command], wallMs)
    return state.problems.list().filter(({ code }) => code === "flow-lagging")
  }
  assert.isEmpty(listBacklogsAt(7_000))
  assert.lengthOf(listBacklogsAt(61_000), 1)
})

describe("a flow that is starting", () => {
  const startedAgo = (ms: number): SummaryFacts => ({
    ...WELL,
    flow: { ...WELL.flow, state: "starting", since: new Date(NOW_MS - ms).toISOString() }
  })

  it("needs no attention at first, and is not called running", () => {
    const discovering = addProblems(startedAgo(5_000), own(START, [makeBlockage("discovering topics")]))
    assert.match(render(discovering), /^Flow flow is starting\./)
    assert.include(describeOverall(toDocument(startedAgo(5_000))), { text: "starting", tone: "idle" })
  })

  it("needs attention after a minute, or as soon as it reports an obstacle", () => {
    const waiting = addProblems(startedAgo(5_000), own(FLOW_STATE, [makeStateReason("no response")]))
    for (const facts of [startedAgo(61_000), waiting]) {
      assert.match(render(facts), /^Flow flow needs attention: the flow is starting/)
    }
  })
})
