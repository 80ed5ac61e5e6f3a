import { readFileSync } from "node:fs"
import { join } from "node:path"
import { assert, describe, it } from "vitest"
import { formatTables, replaceGenerated } from "../../bench/report.ts"
import type { Column, Measurement } from "../../bench/results.ts"
import { SHAPES } from "../../bench/shapes.ts"
import { projectRoot } from "../kit/paths.ts"

const backlog = (column: Column, mbPerSecond: number, cpuSecondsPerGb: number, peakMb = 100): Measurement => ({
  shape: "replicas",
  column,
  figures: { mbPerSecond, cpuSecondsPerGb, peakMb, seconds: 5 }
})
const steady = (column: Column, medianMs: number, cores: number): Measurement => ({
  shape: "steady",
  column,
  figures: { medianMs, p99Ms: 200, cores, peakMb: 100 }
})

const linesOf = (...measurements: Array<Measurement>) =>
  formatTables({ conditions: "", failures: [], measurements }, SHAPES).split("\n")
    .filter((line) => !line.includes("---"))

describe("the benchmark's tables", () => {
  it("have the median of the rounds, their range and the highest memory", () => {
    const rounds = [backlog("consumer", 150, 1), backlog("consumer", 900, 2, 120), backlog("consumer", 200, 9)]
    assert.deepStrictEqual(linesOf(...rounds, backlog("mm2", 100, 8, 900)), [
      "|  | consumer mode | MirrorMaker 2, at-least-once |",
      "| backlog | 200 MB/s (150–900), 2.0 s/GB, 120 MB | 100 MB/s, 8.0 s/GB, 900 MB |"
    ])
  })

  it("keep the shapes of one workload apart, and mark what was not measured", () => {
    assert.deepStrictEqual(
      linesOf(backlog("share", 130, 4), { ...backlog("mm2", 50, 8), shape: "far-target" }).slice(1),
      [
        "| backlog | 130 MB/s, 4.0 s/GB, 100 MB | - |",
        "| backlog, target 80 ms away | - | 50 MB/s, 8.0 s/GB, 100 MB |"
      ]
    )
  })

  it("add the brokers' CPU time to the mirror's in each round", () => {
    const rounds = [[1, 30], [2, 10], [3, 20]].map(([own, brokerSecondsPerGb]) => {
      const { figures, ...run } = backlog("share", 100, own)
      return { ...run, figures: { ...figures, brokerSecondsPerGb } }
    })
    assert.strictEqual(
      linesOf(...rounds)[1],
      "| backlog | 100 MB/s (100–100), 2.0 s/GB, 23 s/GB with brokers, 100 MB |"
    )
  })

  it("have the brokers' cost only where it was measured", () => {
    const { figures, ...run } = steady("share", 20, 0.2)
    const brokers = { cores: 0.5, markers: 0.7, targetBytes: 450, internalBytes: 90 }
    assert.deepStrictEqual(linesOf({ ...run, figures: { ...figures, brokers } }, steady("mm2", 9, 0.1)).slice(-2), [
      "|  | share mode |",
      "| brokers under steady load | 0.70 markers, 450 + 90 bytes |"
    ])
  })

  it("have steady load in a table of its own, and a baseline next to its mode", () => {
    const latencies = [steady("equal", 20, 0.2), steady("equal", 30, 0.4)]
    assert.deepStrictEqual(linesOf(...latencies, backlog("baseline share", 100, 4), backlog("share", 110, 2)), [
      "|  | share mode | baseline |",
      "| backlog | 110 MB/s, 2.0 s/GB, 100 MB | 100 MB/s, 4.0 s/GB, 100 MB |",
      "",
      "|  | `offsets: equal` |",
      "| steady load | 25 ms (20–30), p99 200 ms, 0.30 cores, 100 MB |"
    ])
  })
})

describe("publishing", () => {
  it("replaces only the generated part of the page", () => {
    const page = readFileSync(join(projectRoot, "docs/reference/performance.md"), "utf8")
    const published = replaceGenerated(replaceGenerated(page, "FIRST"), "SECOND")
    const [before = "", after = ""] = published.split("\nSECOND\n")
    assert.notInclude(published, "FIRST")
    assert.isTrue(page.startsWith(before) && page.endsWith(after))
    assert.include(after, "\n## ")
  })

  it("rejects a page without the markers", () => {
    assert.throws(() => replaceGenerated("# Performance\n", "table"), /needs the lines/)
  })
})
