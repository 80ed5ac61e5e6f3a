import { readFileSync } from "node:fs"
import { join } from "node:path"
import { assert, describe, it } from "vitest"
import { baselineTable, mainTable, replaceGenerated } from "../../bench/report.ts"
import type { Measurement, Peer } from "../../bench/results.ts"
import type { Variant } from "../../bench/shapes.ts"
import { projectRoot } from "../kit/paths.ts"

const backlog = (peer: Peer, mbPerSecond: number, cpuSecondsPerGb: number, peakMb = 100): Measurement => ({
  workload: "16k-lz4",
  peer,
  variant: "plain",
  figures: { mbPerSecond, cpuSecondsPerGb, peakMb, seconds: 5 }
})
const steady = (peer: Peer, medianMs: number, cores: number): Measurement => ({
  workload: "steady",
  peer,
  variant: "plain",
  figures: { medianMs, p99Ms: 200, cores, peakMb: 100 }
})
const withVariant = (variant: Variant, measurement: Measurement): Measurement => ({ ...measurement, variant })

const rowsOf = (table: typeof mainTable, ...measurements: Array<Measurement>) =>
  table({ conditions: "", failures: [], measurements }).split("\n").slice(2).map((row) => row.slice(2, -2).split(" | "))
const verdictOf = (...measurements: Array<Measurement>) => rowsOf(mainTable, ...measurements)[0]?.at(-1)

describe("the benchmark's table", () => {
  const mm2 = backlog("mm2", 100, 8, 900)

  it("has the median of the rounds, the highest memory, and ratios to MirrorMaker 2", () => {
    const rounds = [backlog("consumer", 150, 1), backlog("consumer", 900, 2, 120), backlog("consumer", 200, 9)]
    assert.deepStrictEqual(rowsOf(mainTable, ...rounds, backlog("share", 130, 4), mm2)[0], [
      "16 KB batches, 12 partitions, lz4",
      "200 MB/s (2.00×), 2.0 s/GB (0.25×), 120 MB",
      "130 MB/s (1.30×), 4.0 s/GB (0.50×), 100 MB",
      "100 MB/s, 8.0 s/GB, 900 MB",
      "≥ 1.3× MB/s, ≤ 0.5× CPU",
      "met"
    ])
  })

  it("names each missed goal", () => {
    assert.strictEqual(
      verdictOf(backlog("consumer", 129, 4.1), backlog("share", 200, 1, 250), mm2),
      "consumer missed throughput, CPU; share missed memory"
    )
    assert.strictEqual(
      verdictOf(steady("consumer", 50, 0.3), steady("share", 61, 0.2)),
      "consumer missed CPU; share missed latency"
    )
    assert.strictEqual(verdictOf(steady("consumer", 100, 0.2), steady("share", 99, 0.2)), "consumer missed latency")
  })

  it("does not call a goal met without both figures", () => {
    assert.strictEqual(verdictOf(backlog("consumer", 200, 1), mm2), "share not compared")
    assert.strictEqual(verdictOf(backlog("consumer", 200, 1)), "consumer not compared; share not compared")
  })

  it("compares each shape of a workload with its own reference", () => {
    const rows = rowsOf(
      mainTable,
      backlog("consumer", 200, 2),
      withVariant("identity", backlog("consumer", 150, 4)),
      mm2,
      withVariant("identity", backlog("mm2", 50, 8)),
      withVariant("exactly-once", backlog("mm2", 40, 10))
    )
    assert.deepStrictEqual(rows.map(([, consumer]) => consumer?.split(",")[0]), [
      "200 MB/s (2.00×)",
      "150 MB/s (3.00×)",
      "200 MB/s (5.00×)"
    ])
  })

  it("compares with a baseline in the same mode", () => {
    const [row] = rowsOf(baselineTable, backlog("share", 110, 2), backlog("baseline-share", 100, 4))
    assert.deepStrictEqual(row?.slice(1), [
      "-",
      "-",
      "110 MB/s (1.10×), 2.0 s/GB (0.50×), 100 MB",
      "100 MB/s, 4.0 s/GB, 100 MB"
    ])
  })
})

describe("publishing", () => {
  it.each(["README.md", "docs/performance.md"])("replaces only the generated part of %s", (name) => {
    const page = readFileSync(join(projectRoot, name), "utf8")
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
