/** `import-mm2` as a process, and the report of `verify`. */
import { assert, describe, it } from "@effect/vitest"
import { existsSync, mkdtempSync, readFileSync, rmSync, statSync, writeFileSync } from "node:fs"
import { tmpdir } from "node:os"
import { join } from "node:path"
import { afterAll, beforeAll } from "vitest"
import { parse } from "yaml"
import { renderVerify } from "../../../src/cli/verifyCommand.ts"
import { writeImport } from "../../../src/cli/outputFile.ts"
import { emptyReport, type VerifiedPartition } from "../../../src/commands/verify/report.ts"
import { runCli } from "../../kit/cli.ts"
import { BASE } from "../../kit/mm2File.ts"

let folder = ""
beforeAll(() => {
  folder = mkdtempSync(join(tmpdir(), "onceover-import-"))
})
afterAll(() => rmSync(folder, { recursive: true, force: true }))

const file = (name: string, text: string): string => {
  writeFileSync(join(folder, name), text)
  return join(folder, name)
}

describe("onceover import-mm2", () => {
  it("prints a configuration that loads, or exits with 2 and the reasons if a setting is invalid", async () => {
    const right = file("mm2.properties", `${BASE}tasks.max = 3\n`)
    const wrong = file("wrong.properties", `${BASE}tasks.max = many\n`)
    const foreign = file("foreign.properties", `${BASE}topic.filter.class = com.example.Mine\n`)
    const [good, bad, java, ours] = await Promise.all(
      [right, wrong, foreign, file("flows.yaml", "clusters: {}\n")].map((path) => runCli(["import-mm2", path]))
    )
    assert.deepStrictEqual([good?.code, good?.err], [0, ""])
    assert.strictEqual((parse(good?.out ?? "") as { flows: [{ "tasks.max": number }] }).flows[0]["tasks.max"], 3)
    for (
      const [end, says] of [
        [bad, /:5: tasks\.max is "many"/],
        [java, /:5: .*loads no Java classes/],
        [ours, /is not a MirrorMaker 2 file/]
      ] as const
    ) {
      assert.deepStrictEqual([end?.code, end?.out], [2, ""])
      assert.match(end?.err ?? "", says)
    }
  })

  it("--out never overwrites a different file, and restricts one with secrets to its owner", () => {
    const path = join(folder, "out.yaml")
    assert.isNull(writeImport(path, { yaml: "a: 1\n", secrets: true }))
    assert.strictEqual(statSync(path).mode & 0o777, 0o600)
    assert.isNull(writeImport(path, { yaml: "a: 1\n", secrets: true }))
    assert.match(writeImport(path, { yaml: "a: 2\n", secrets: true }) ?? "", /already exists/)
    assert.strictEqual(readFileSync(path, "utf8"), "a: 1\n")
    assert.match(writeImport(join(folder, "none", "x.yaml"), { yaml: "", secrets: false }) ?? "", /cannot be written/)
    assert.isFalse(existsSync(join(folder, "none")))
  })
})

describe("onceover verify", () => {
  it("prints each partition, the offsets that differ, and the totals", () => {
    const partition: VerifiedPartition = {
      sourceTopics: ["t"],
      targetTopic: "east.t",
      partition: 0,
      source: { from: 0, to: 20, records: 20 },
      target: { from: 0, to: 19, records: 19 },
      equal: false,
      lost: 19,
      doubled: 1,
      altered: 1,
      foreign: 0,
      stale: 1,
      backlog: 0,
      staleKeys: [{ key: "k", sourceOffset: 7, targetOffset: 4 }],
      diverted: [{ kind: "deadLettered", sourceTopic: "t", sourceOffset: 12 }],
      explained: { ...emptyReport([], "t", 0).explained, removedOnSource: 2, deadLettered: 1 },
      differences: [
        ...[0, 1, 2, 9, ...Array.from({ length: 11 }, (_, n) => 20 + 2 * n)].map((sourceOffset) =>
          ({ kind: "lost", sourceOffset, targetOffset: null, parts: [] }) as const
        ),
        { kind: "doubled", sourceOffset: null, targetOffset: 18, parts: [] },
        { kind: "altered", sourceOffset: 15, targetOffset: 3, parts: ["value"] }
      ],
      notes: ["a note"],
      problem: null
    }
    const flow = {
      name: "f",
      source: "east",
      target: "west",
      equal: false,
      leftOut: 0,
      warnings: ["a warning"],
      notes: [],
      problem: null,
      partitions: [partition]
    }
    const text = renderVerify({ equal: false, flows: [flow] })
    for (
      const line of [
        /^f {2}east -> west {2}is different$/m,
        /^ {2}t-0 .* 20 .* 19 .* 19 .* 1 .* 1 .* 0 {2}DIFFERENT$/m,
        /^ {4}lost {8}source offsets 0 to 2$/m,
        /^ {4}lost {8}source offset 9$/m,
        /^ {4}duplicated {2}target offset 18$/m,
        /^ {4}altered {5}source offset 15, target offset 3: value$/m,
        /^ {4}and 7 more/m,
        /^ {4}a note$/m,
        /^ {2}warning: a warning$/m,
        /^ {4}2 records on the target only \(deleted or compacted on the source\)$/m,
        /^ {4}stale {7}key "k" has a different last value: source offset 7, target offset 4$/m,
        /^ {4}1 record in the dead-letter topic: source offset 12$/m,
        /^NOT equal\. 20 records: 19 lost, 1 duplicated, 1 altered, 0 foreign, 1 stale key\. Left out: 2 records of t that only one cluster has deleted or compacted; 1 record of t in the dead-letter topic\. See 1 warning above\.$/m
      ]
    ) assert.match(text, line)
    assert.notMatch(text, /source offset 36$/m)

    const stalled = { ...emptyReport([], "t", 0), equal: true, backlog: 1_200 }
    const behind = { ...flow, equal: true, partitions: [stalled], leftOut: 1_200 }
    assert.match(
      renderVerify({ equal: false, limitedBy: ["--sample"], flows: [behind] }),
      /^NOT caught up\. .* 1,200 records are not mirrored yet; .* Limited by --sample\./m
    )

    const unseen = { ...flow, partitions: [], problem: "nothing listens there" }
    assert.match(renderVerify({ equal: false, flows: [unseen] }), /^Not all could be compared\. 0 records/m)
  })
})
