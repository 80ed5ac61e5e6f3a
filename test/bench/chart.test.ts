import { readFileSync } from "node:fs"
import { assert, describe, it } from "vitest"
import { readComparison } from "../../bench/chart/comparison.ts"
import { updateTables } from "../../bench/interruptions/tables.ts"
import { CHART, PERFORMANCE_PAGE, renderChart } from "../../bench/publish.ts"
import { readCell, replaceCell } from "../../bench/publishedTables.ts"

const page = readFileSync(PERFORMANCE_PAGE, "utf8")

describe("the README's chart", () => {
  const OWN_BACKLOG = { row: "backlog", column: "share mode" }

  it("is current (npm run docs)", () => assert.strictEqual(readFileSync(CHART, "utf8"), renderChart(page)))

  it("takes each figure from its cell, and marks the ones in which onceover loses", () => {
    const [backlog] = readComparison(
      replaceCell(page, OWN_BACKLOG, "1.5 MB/s (1.0–2.5), 0.10 s/GB, 0.25 s/GB with brokers, 199 MB")
    )
    assert.deepStrictEqual(backlog?.panels.map(({ groups: [first] }) => [first?.bars[0], first?.isLost]), [
      [{ mirror: "onceover", text: "1.5", value: 1.5, range: [1, 2.5] }, true],
      [{ mirror: "onceover", text: "0.25", value: 0.25, range: null }, false]
    ])
  })

  it("is not drawn without one of its rows", () => {
    assert.throws(() => renderChart(replaceCell(page, OWN_BACKLOG, "-")), /needs figures .* "backlog"/)
  })
})

describe("publishing the interruptions", () => {
  const publish = (delays: Readonly<Record<string, ReadonlyArray<number>>>, olderSource: string | null = null) =>
    updateTables(page, (event, contender) => delays[`${contender} ${event}`] ?? [], olderSource)
  const KILLS = { "consumer kill-leader-process": [61_000, 99_940], "consumer kill-follower-process": [70_000] }

  it("writes the worst delay of a cell's events, and keeps a cell of which an event is missing", () => {
    assert.strictEqual(
      publish({ ...KILLS, "share kill-leader-process": [1] }),
      replaceCell(page, { row: "killed", column: "consumer mode" }, "99.9 s")
    )
  })

  it("writes an older source's delays into its own column", () => {
    const column = "consumer mode, Kafka 3.9"
    assert.strictEqual(publish(KILLS, "3.9.2"), replaceCell(page, { row: "killed", column }, "99.9 s"))
    assert.throws(() => publish(KILLS, "2.8.2"), /no table has/)
  })

  it("compares each mode with the floor of the same broker event", () => {
    const published = publish({
      "floor kill-source-broker": [10_000, 14_000, 12_000],
      "share kill-source-broker": [13_000, 15_000, 12_000],
      "consumer kill-source-broker": [10_500, 14_000, 12_000]
    })
    const cells = ["floor", "share mode", "consumer mode"]
      .map((column) => readCell(published, { row: "killed on the source", column }))
    assert.deepStrictEqual(cells, ["10.0–14.0 s", "+3.0 s", "+0.5 s"])
  })

  it("refuses a run that fills no cell", () => assert.throws(() => publish({}), /--publish needs/))
})
