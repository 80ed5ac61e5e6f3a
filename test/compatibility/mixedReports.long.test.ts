/** During a rolling upgrade, processes of the previous release and of this one read each other's reports. This runs the code of both. */
import { execFileSync } from "node:child_process"
import { rmSync } from "node:fs"
import { join } from "node:path"
import { afterAll, assert, beforeAll, it } from "vitest"
import { aboutFlow, aboutTopic, makeFinding } from "../../src/flow/findings/finding.ts"
import { makeWorkFolder, projectRoot } from "../kit/paths.ts"
import { COMMITS, PREVIOUS_RELEASE } from "../kit/releases.ts"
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
const releases = {}

beforeAll(async () => {
  const archive = join(folder, "release.tar")
  execFileSync("git", ["archive", "--output", archive, COMMITS[PREVIOUS_RELEASE], "src", "package.json"], {
    cwd: projectRoot
  })
  execFileSync("tar", ["-xf", archive, "-C", folder])
  releases.previous = await load(folder)
  releases.current = await load(projectRoot)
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
  const reported = release.listReportedProblems(report, "flow", "b")
  const problems = [...own, ...release.selectPeerProblems(own, { problems: reported })]
  return release.summarizeFlow({ ...WELL, flow: { ...WELL.flow, state: "blocked" }, problems })
}

it.each([["previous", "current"], ["current", "previous"]])(
  "the %s release shows what the %s one reports",
  (...names) => {
    const [reader, writer] = names.map((name) => releases[name])
    const state = makeState(writer)
    const conflict = makeFinding("config-conflict", aboutTopic("logs"), "it differs")
    state.problems.report({ name: "refresh" }, [makeFinding("flow-blocked", aboutFlow("flow"), "no metadata")])
    state.problems.report({ name: "acls", isTask: true }, [makeFinding("task-failed", aboutFlow("flow"), "denied")])
    state.problems.report({ name: "settings", isTask: true }, [conflict])
    for (const own of [[], makeState(reader).blocks]) {
      const { causes, failover } = summarize(reader, write(writer, state), own)
      assert.deepStrictEqual(causes.map(({ code, headline }) => [code, headline]), [
        ["flow-blocked", "the flow is blocked in instance b"],
        ["partition-blocked", "1 partition is blocked (orders-0)"],
        ["task-failed", `the task "acls" has a problem`],
        ["config-conflict", "the clusters disagree on a config of topic logs"]
      ])
      assert.strictEqual(failover.verdict, "NOT ready: 1 partition is blocked")
      assert.strictEqual(causes[1].remedyLines.at(-1).text, "onceover skip")
    }
  }
)
