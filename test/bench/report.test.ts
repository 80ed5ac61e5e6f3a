import { readFileSync } from "node:fs"
import { join } from "node:path"
import { assert, describe, it } from "vitest"
import { readPages, replaceComparison } from "../../bench/publish.ts"
import { formatTables, replaceGenerated, TABLES } from "../../bench/report.ts"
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

/** The lines below a table's question. */
const linesOf = (table: keyof typeof TABLES, ...measurements: Array<Measurement>) =>
  formatTables({ conditions: "", failures: [], measurements }, SHAPES).split("### ")
    .find((section) => section.startsWith(TABLES[table].question))
    ?.split("\n").slice(1).filter((line) => line !== "" && !line.includes("---"))

describe("the benchmark's tables", () => {
  it("have the median of the rounds in a cell, and their spread below", () => {
    const rounds = [150, 250, 200].map((mbPerSecond) => backlog("consumer", mbPerSecond, 1))
    assert.deepStrictEqual(linesOf("throughput", ...rounds, backlog("mm2", 100, 8)), [
      "| throughput | consumer mode | MirrorMaker 2, at-least-once |",
      "| 16 KB batches, three replicas | 200 MB/s | 100 MB/s |",
      "The rounds of a cell typically span 50% of its figure, and at most 50%."
    ])
  })

  it("each name the version that was measured", () => {
    const results = { conditions: "", version: "1.2.3", failures: [], measurements: [backlog("share", 130, 4)] }
    const sections = formatTables(results, SHAPES).split("### ").slice(1)
    assert.isNotEmpty(sections)
    for (const section of sections) assert.include(section, "Measured with onceover 1.2.3.")
  })

  it("keep the shapes of one workload apart, and mark what was not measured", () => {
    assert.deepStrictEqual(
      linesOf("ownCpu", backlog("share", 130, 4), { ...backlog("mm2", 50, 8), shape: "far-target" })?.slice(1),
      ["| 16 KB batches, three replicas | 4.0 s/GB | - |", "| target 80 ms away | - | 8.0 s/GB |"]
    )
  })

  it("add the brokers' CPU time to the mirror's in each round", () => {
    const rounds = [[1, 30], [2, 10], [3, 20]].map(([own, brokerSecondsPerGb]) => {
      const { figures, ...run } = backlog("share", 100, own)
      return { ...run, figures: { ...figures, brokerSecondsPerGb } }
    })
    assert.strictEqual(linesOf("allCpu", ...rounds)?.[1], "| 16 KB batches, three replicas | 23 s/GB |")
  })

  it("have the brokers' cost only where it was measured", () => {
    const { figures, ...run } = steady("share", 20, 0.2)
    const brokers = { cores: 0.5, targetBytes: 450, internalBytes: 90 }
    assert.deepStrictEqual(linesOf("bytes", { ...run, figures: { ...figures, brokers } }, steady("mm2", 9, 0.1)), [
      "| stored, on all replicas | share mode |",
      "| 0.5 MB/s, three replicas | 540 bytes |"
    ])
    assert.isUndefined(linesOf("cores", steady("mm2", 9, 0.1)))
  })

  it("keep a backlog apart from a steady load, and have a baseline next to its mode", () => {
    const runs = [steady("equal", 20, 0.2), backlog("baseline share", 100, 4), backlog("share", 110, 2, 120)]
    assert.deepStrictEqual(
      [linesOf("memory", ...runs), linesOf("latency", ...runs)],
      [
        ["| peak memory | share mode | baseline |", "| 16 KB batches, three replicas | 120 MB | 100 MB |"],
        ["| median latency | `offsets: equal` |", "| 0.5 MB/s, three replicas | 20 ms |"]
      ]
    )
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

  it("gives the manual the throughput and the latency, and the other tables to the second page", () => {
    const measurements = [backlog("share", 130, 4), steady("share", 20, 0.2)]
    const { further, manual } = replaceComparison(readPages(), { conditions: "CONDITIONS", failures: [], measurements })
    const listTables = (page: string) =>
      Object.entries(TABLES).flatMap(([name, { question }]) => page.includes(question) ? [name] : [])
    assert.deepStrictEqual(listTables(manual), ["throughput", "latency"])
    assert.deepStrictEqual(listTables(further), ["ownCpu", "memory", "tailLatency"])
    for (const page of [manual, further]) assert.include(page, "CONDITIONS")
  })

  it("rejects a page without the markers", () => {
    assert.throws(() => replaceGenerated("# Performance\n", "table"), /needs the lines/)
  })
})
