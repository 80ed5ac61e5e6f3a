/** The table of many flows, in `status` and on the page. */
import { assert, it } from "vitest"
import { Effect } from "effect"
import { fitReport } from "../../../src/cli/detail.ts"
import { renderStatus, selectFlow } from "../../../src/cli/statusCommand.ts"
import { listRows } from "../../../src/metrics/page/flowRows.js"
import { describeOverall } from "../../../src/metrics/page/overall.js"
import { addSummaries, NOW_MS, SHOPS, status } from "../../kit/statusDocuments.ts"

const { flows } = addSummaries(SHOPS)
const WORST_FIRST = ["sales-42", "prices-17", "sales-17", "prices-64", "sales-64", "sales-88", "prices-1"]

const render = (shown: typeof flows) => fitReport((detail) => renderStatus(status(...shown), detail), "terminal")
const listNames = (text: string) => text.match(/^(sales|prices)-\d+(?= .* ago)/gm) ?? []

it("status opens with the worst flows, gives the first one's details, and counts the rest", () => {
  const text = render(flows)
  assert.match(text, /^2 of 200 flows need attention\. The worst cause: 1 partition is blocked \(sales-0\)\.\n/)
  assert.include(text, "\n\"shop-17\", \"shop-64\" are offline.\n")
  assert.deepStrictEqual(listNames(text).slice(0, WORST_FIRST.length), WORST_FIRST)
  assert.match(text, /^sales-88 +running +12,000 +4 min +2 s ago +the flow is more than a minute behind/m)
  assert.match(text, /^sales-17 +offline +was 3 +unknown +45 min ago +"shop-17" is offline$/m)
  assert.include(text, "and 160 more flows")
  assert.include(text, "offset 7 is too large")
  assert.notMatch(text, /failover|more lines/)
})

it("status has a row for each of 80 flows, and no table for three", () => {
  assert.lengthOf(listNames(render(flows.slice(0, 80))), 80)
  assert.lengthOf(listNames(render(flows.slice(0, 4))), 4)
  assert.isEmpty(listNames(render(flows.slice(0, 3))))
})

it("the page has the same order, and filters by every word", () => {
  const list = (filter: string) => listRows(flows, NOW_MS, filter).map(({ name }) => name)
  assert.deepStrictEqual(list("").slice(0, WORST_FIRST.length), WORST_FIRST)
  assert.deepStrictEqual(list(" OFFLINE sales"), ["sales-17", "sales-64"])
})

it("the filter has an exact match first, even if other matches are worse", () => {
  assert.strictEqual(listRows(flows, NOW_MS, "sales-4")[0]?.name, "sales-4")
  assert.deepStrictEqual(listRows(flows, NOW_MS, "SHOP-1").slice(0, 2).map(({ name }) => name), ["prices-1", "sales-1"])
})

it.each([
  ["paused", ["paused", "promoted"]],
  ["partly paused", ["paused", "mirroring"]],
  ["running", ["promoted", "mirroring"]]
])("a flow is shown as %s if its topics are %j", (expected, states) => {
  const flow = { ...flows[0], topics: states.map((state, n) => ({ topic: `topic-${n}`, state })) }
  assert.strictEqual(listRows([flow], NOW_MS, "")[0]?.state, expected)
  assert.match(render([flow]), new RegExp(`^ {2}state +${expected}`, "m"))
})

it("the page's headline names the offline sites before a warning", () => {
  const { text } = describeOverall(status(...flows.filter(({ name }) => name !== "sales-42")))
  assert.strictEqual(text, "2 sites are offline; 1 of 199 flows needs attention")
})

it("--flow keeps one flow, also in the JSON, and suggests a name for an unknown one", () => {
  const fetched = { status: addSummaries(SHOPS), text: JSON.stringify(SHOPS) }
  const selected = Effect.runSync(selectFlow("sales-1")(fetched))
  for (const document of [selected.status, JSON.parse(selected.text)]) {
    assert.deepStrictEqual(document.flows.map(({ name }) => name), ["sales-1"])
  }
  assert.match(Effect.runSync(Effect.flip(selectFlow("sale-77")(fetched))).message, /no flow "sale-77".*sales-77/)
})
