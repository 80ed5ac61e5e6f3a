import { readFileSync } from "node:fs"
import { assert, describe, it } from "vitest"
import { readComparison } from "../../bench/chart/comparison.ts"
import { updateTables } from "../../bench/interruptions/tables.ts"
import { CHART, joinPages, readPages, renderChart } from "../../bench/publish.ts"
import { readCell, replaceCell } from "../../bench/publishedTables.ts"

const page = joinPages(readPages())

describe("the README's chart", () => {
  const OWN_BACKLOG = { table: "throughput", row: "16 KB batches, three replicas", column: "share mode" }

  it("is current (npm run docs)", () => assert.strictEqual(readFileSync(CHART, "utf8"), renderChart(page)))

  it("takes each figure from its cell, and marks the ones in which onceover loses", () => {
    const slow = replaceCell(page, OWN_BACKLOG, "1.5 MB/s")
    const [backlog] = readComparison(replaceCell(slow, { ...OWN_BACKLOG, table: "CPU time with brokers" }, "0.25 s/GB"))
    assert.deepStrictEqual(backlog?.panels.map(({ rows: [first] }) => first?.[0]), [
      { mirror: "onceover", text: "1.5", value: 1.5, isLost: true },
      { mirror: "onceover", text: "0.25", value: 0.25, isLost: false }
    ])
  })

  it("compares each bar with the one of MirrorMaker 2 that has the same guarantee", () => {
    const fastPeer = replaceCell(page, { ...OWN_BACKLOG, column: "MirrorMaker 2, at-least-once" }, "9000 MB/s")
    const [backlog] = readComparison(replaceCell(fastPeer, OWN_BACKLOG, "8000 MB/s"))
    const lost = backlog?.panels[0]?.rows[0]?.filter(({ isLost }) => isLost)
    assert.deepStrictEqual(lost?.map(({ mirror }) => mirror), ["at-least-once"])
  })

  it("is not drawn without one of its rows", () => {
    assert.throws(
      () => renderChart(replaceCell(page, OWN_BACKLOG, "-")),
      /needs figures .* "16 KB batches, three replicas"/
    )
  })
})

describe("publishing the interruptions", () => {
  const publish = (delays: Readonly<Record<string, ReadonlyArray<number>>>) =>
    updateTables(page, (event, contender) => delays[`${contender} ${event}`] ?? [])

  it("writes the median of a process event, and keeps a cell that has too few rounds", () => {
    assert.strictEqual(
      publish({ "consumer kill-leader-process": [61_000, 99_940, 70_040], "share kill-leader-process": [1, 2] }),
      replaceCell(page, { table: "the leader is", row: "killed", column: "consumer mode" }, "70.0 s")
    )
  })

  it("writes the longest delay of a broker event", () => {
    const published = publish({ "floor kill-source-broker": [10_000, 94_000, 12_000] })
    const address = { table: "a broker is", row: "killed on the source", column: "plain clients" }
    assert.strictEqual(readCell(published, address), "94.0 s")
  })

  it("refuses a run that fills no cell", () => assert.throws(() => publish({}), /--publish needs/))
})
