/** The table of many flows, in `status` and on the page. */
import { assert, it } from "vitest"
import { Effect } from "effect"
import { fitReport } from "../../../src/cli/detail.ts"
import { renderStatus, selectFlow } from "../../../src/cli/statusCommand.ts"
import { listRows } from "../../../src/metrics/page/flowRows.js"
import { addSummaries, NOW_MS, SHOPS, status } from "../../kit/statusDocuments.ts"

const { flows } = addSummaries(SHOPS)
const WORST_FIRST = ["sales-42", "sales-88", "prices-17", "sales-17", "prices-64", "sales-64", "prices-1"]

const render = (shown: typeof flows) => fitReport((detail) => renderStatus(status(...shown), detail), "terminal")
const listNames = (text: string) => text.match(/^(sales|prices)-\d+(?= .* ago)/gm) ?? []

it("status opens with the worst flows, gives the first one's details, and counts the rest", () => {
  const text = render(flows)
  assert.match(text, /^2 of 200 flows need attention\.\n"shop-17", "shop-64" are offline\./)
  assert.deepStrictEqual(listNames(text).slice(0, WORST_FIRST.length), WORST_FIRST)
  assert.match(text, /^sales-88 +running +12,000 +4 min +2 s ago +the flow is more than a minute behind/m)
  assert.match(text, /^sales-17 +offline +was 3 +\? +45 min ago +"shop-17" is offline$/m)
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

it("--flow keeps one flow, also in the JSON, and suggests a name for an unknown one", () => {
  const fetched = { status: addSummaries(SHOPS), text: JSON.stringify(SHOPS) }
  const selected = Effect.runSync(selectFlow("sales-1")(fetched))
  for (const document of [selected.status, JSON.parse(selected.text)]) {
    assert.deepStrictEqual(document.flows.map(({ name }) => name), ["sales-1"])
  }
  assert.match(Effect.runSync(Effect.flip(selectFlow("sale-77")(fetched))).message, /no flow "sale-77".*sales-77/)
})
