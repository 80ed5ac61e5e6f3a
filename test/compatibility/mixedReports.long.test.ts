/** During a rolling upgrade, processes of 0.12.0 and of this release read each other's reports. This runs 0.12.0's own code. */
import { execFileSync } from "node:child_process"
import { rmSync } from "node:fs"
import { join } from "node:path"
import { afterAll, assert, beforeAll, it } from "vitest"
import { aboutFlow, aboutTopic, makeFinding } from "../../src/flow/findings/finding.ts"
import { makeWorkFolder, projectRoot } from "../kit/paths.ts"
import { COMMITS } from "../kit/releases.ts"
import { WELL } from "../modules/service/summary/outages.ts"

const MODULES = [
  "flow/status/flowState",
  "service/processReports",
  "service/summary/processReport",
  "service/summary/summary",
  "service/summary/wholeFlow"
]

const load = async (root: string) =>
  Object.assign({}, ...await Promise.all(MODULES.map((name) => import(join(root, "src", `${name}.ts`)))))

const folder = makeWorkFolder("reports")
let earlier, current

beforeAll(async () => {
  const archive = join(folder, "release.tar")
  execFileSync("git", ["archive", "--output", archive, COMMITS["0.12.0"], "src", "package.json"], { cwd: projectRoot })
  execFileSync("tar", ["-xf", archive, "-C", folder])
  earlier = await load(folder)
  current = await load(projectRoot)
})
afterAll(() => rmSync(folder, { recursive: true }))

const SKIP = { text: "To leave the record out", command: ["onceover", "skip"] }

const makeState = (release) => {
  const options = { name: "flow", source: "east", target: "west", mode: "share", lanes: 1, wanted: "exactly-once" }
  const state = new release.FlowState({ ...options, wallMs: 0 })
  state.block(state.partition("orders", 0, "orders"), "too large", { cause: { errorCode: 10 }, remedies: [SKIP] })
  return state
}

const write = (release, state) =>
  new Map([release.ProcessReportRecord.make(["b"], release.makeReport(state, [], Number.MAX_SAFE_INTEGER))])

/** The summary of a process that is blocked in the same partition as its peer, or that has no problem of its own. */
const summarize = (release, records, own = []) => {
  const report = release.ProcessReportRecord.get(records, ["b"])
  const reported = release.listReportedProblems(report, ...release === current ? ["flow", "b"] : ["b"])
  const problems = [...own, ...release.selectPeerProblems(own, { problems: reported })]
  return release.summarizeFlow({ ...WELL, flow: { ...WELL.flow, state: "blocked" }, problems })
}

const assertTrue = (summary, lastHeadline: string) => {
  assert.deepStrictEqual(summary.causes.map(({ headline }) => headline), [
    "the flow is blocked in instance b",
    "1 partition is blocked (orders-0)",
    `the task "acls" has a problem`,
    lastHeadline
  ])
  assert.strictEqual(summary.failover.verdict, "NOT ready: 1 partition is blocked")
  assert.strictEqual(summary.causes[1].remedyLines.at(-1).text, "onceover skip")
}

it("0.12.0 shows what this release reports, also under a code that it does not know", () => {
  const state = makeState(current)
  const open = makeFinding("source-transaction-open", aboutTopic("logs"), "it is open", { partition: 1 })
  state.problems.report({ name: "refresh" }, [makeFinding("flow-blocked", aboutFlow("flow"), "no metadata")])
  state.problems.report({ name: "acls", isTask: true }, [makeFinding("task-failed", aboutFlow("flow"), "denied")])
  state.problems.report({ name: "transactions", isTask: true }, [open])
  for (const own of [[], makeState(earlier).blocks]) {
    assertTrue(summarize(earlier, write(current, state), own), `the task "transactions" has a problem (logs-1)`)
  }
})

it("this release shows what 0.12.0 reports, and gives each problem a code", () => {
  const state = makeState(earlier)
  const conflict = { code: "config-conflict", subject: aboutTopic("logs"), message: "it differs" }
  state.problems.report({ name: "refresh", shownAs: "stall" }, [{ message: "no metadata" }])
  state.problems.report({ name: "acls", shownAs: "task" }, [{ message: "denied" }])
  state.problems.report({ name: "settings", shownAs: "task" }, [conflict])
  for (const own of [[], makeState(current).blocks]) {
    const summary = summarize(current, write(earlier, state), own)
    assertTrue(summary, "the clusters disagree on a config of topic logs")
    const codes = ["flow-blocked", "partition-blocked", "task-failed", "config-conflict"]
    assert.deepStrictEqual(
      summary.causes.map(({ code, evidence }) => [code, evidence.code]),
      codes.map((one) => [one, one])
    )
  }
})
