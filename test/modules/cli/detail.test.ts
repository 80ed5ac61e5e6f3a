/** Reports fit two screens, and say where the rest is. */
import { assert, it } from "@effect/vitest"
import { parseCommandLine } from "../../../src/cli/commandLine.ts"
import {
  type Detail,
  fitReport,
  layOutReport,
  listNames,
  renderTable,
  type TableLayout
} from "../../../src/cli/detail.ts"
import { renderFindings } from "../../../src/cli/findingLines.ts"
import { indent } from "../../../src/cli/table.ts"
import { aboutFlow, aboutTopic, makeFinding } from "../../../src/flow/findings/finding.ts"
import { judgeFindings } from "../../../src/flow/findings/policy.ts"

const numbers = Array.from({ length: 150 }, (_, n) => 149 - n)

it("shows every kind of finding, the most severe first, and counts the rest of each kind", () => {
  const findings = judgeFindings({ isStrict: false, allowed: [] }, [
    ...numbers.map((n) => makeFinding("not-checked", aboutTopic(`t${n}`), `t${n} was not read`)),
    makeFinding("step-failed", aboutFlow("f"), "west is down")
  ])
  assert.deepStrictEqual(renderFindings(findings, "brief", "own", null), [
    "problem: [step-failed] west is down",
    "risk: [not-checked] t0 was not read",
    "risk: [not-checked] t1 was not read",
    "  and 148 more findings of the kind not-checked (--all lists them)"
  ])
  assert.lengthOf(renderFindings(findings, "full", "own", null), 151)
})

it("starts a brief table with the urgent rows, and counts the others", () => {
  const layout: TableLayout<number> = {
    head: ["topic"],
    toRow: (n) => [`t${n}`],
    urgency: (n) => n === 70 ? 2 : n >= 8 && n < 20 ? 1 : 0,
    describeHealthy: (count) => `${count} are fine`
  }
  assert.strictEqual(
    renderTable(numbers, "brief", layout),
    "topic\nt70\nt8\nt9\nt10\nt11\nand 8 more; 137 are fine (--all lists them)"
  )
  assert.strictEqual(renderTable([2, 1, 70], "brief", layout), "topic\nt70\nt1\nt2")
  assert.deepStrictEqual(renderTable(numbers, "full", layout).split("\n").slice(1), numbers.map((n) => `t${n}`))
})

it("prints the verdict first on a terminal, and last in a pipe", () => {
  assert.strictEqual(layOutReport("Equal.", ["flow"], "brief"), "Equal.\n\nflow\n")
  assert.strictEqual(layOutReport("Equal.", ["flow"], "full"), "flow\n\nEqual.\n")
})

const countRows = (text: string): number =>
  text.trimEnd().split("\n").reduce((rows, line) => rows + Math.max(1, Math.ceil(line.length / 120)), 0)

const names = (count: number, prefix: string) => Array.from({ length: count }, (_, n) => `${prefix}${n}`)

it("prints a report whole in a pipe until it passes two screens, and always with --all", () => {
  const render = (groups: number) => (detail: Detail) =>
    layOutReport("Promoted.", [`moved: ${listNames(names(groups, "g"), detail)}`], detail)
  assert.strictEqual(fitReport(render(1_000), "pipe"), render(1_000)("full"))
  assert.strictEqual(fitReport(render(20_000), "all"), render(20_000)("full"))
  const moved = "moved: g0, g1, g2, g3, g4 and 19,995 more (--all lists them)"
  assert.strictEqual(fitReport(render(20_000), "pipe"), `${moved}\n\nPromoted.\n`)
  assert.strictEqual(fitReport(render(20_000), "terminal"), `Promoted.\n\n${moved}\n`)
})

it("cuts a long remedy before it leaves out another finding, and marks a command that it has cut", () => {
  const commands = names(500, "kafka-acls.sh --topic t").join("\n")
  const findings = [`first\n${indent(commands)}`, `second\n  resume ${names(5_000, "--topic t").join(" ")}`, "third"]
  const text = fitReport((detail) => layOutReport("Done.", [`flow\n${indent(findings.join("\n"))}`], detail), "pipe")
  assert.isAtMost(countRows(text), 100)
  assert.match(text, /^flow\n {2}first\n {4}kafka-acls.sh --topic t0\n/)
  assert.match(text, /\n {4}and \d+ more lines \(--all lists them\)\n/)
  assert.match(text, /\n {2}second\n {4}resume .* \.\.\. \(--all prints the rest\)\n {2}third\n\nDone\.\n$/)
})

it("bounds a report of any shape, and keeps its first line and its verdict", () => {
  const sizes = [1, 3, 12, 70]
  const nest = (count: number, prefix: string, body: string) =>
    names(count, prefix).map((name) => `${name}\n${indent(body)}`)
  for (
    const [flows, findings, steps] of sizes.flatMap((a) => sizes.flatMap((b) => sizes.map((c) => [a, b, c] as const)))
  ) {
    const sections = nest(flows, "flow", nest(findings, "finding", names(steps, "step").join("\n")).join("\n"))
    const full = layOutReport("Done.", sections, "full")
    const text = fitReport(() => full, "pipe")
    const shape = `${flows} flows, ${findings} findings, ${steps} steps`
    assert.isAtMost(countRows(text), 100, shape)
    assert.match(text, /^flow0\n {2}finding0\n {4}step0\n[^]*\nDone\.\n$/, shape)
    assert.strictEqual(text.includes("--all"), text !== full, shape)
  }
})

it.each(["status", "check", "verify", "offsets list", "promote", "reverse", "pause", "resume", "retire"])(
  "%s takes --all",
  (command) => {
    assert.propertyVal(parseCommandLine([...command.split(" "), "file", "--all"]), "all", true)
  }
)
