import { assert, it } from "@effect/vitest"
import { CATALOG, FINDING_CODES } from "../../../../src/catalog/catalog.ts"
import { UsageError } from "../../../../src/cli/arguments.ts"
import { parseCommandLine } from "../../../../src/cli/commandLine.ts"
import { renderFindings } from "../../../../src/cli/findingLines.ts"
import { makeCommand } from "../../../../src/flow/findings/commandText.ts"
import { aboutFlow, aboutGroup, aboutTopic, makeFinding } from "../../../../src/flow/findings/finding.ts"
import { groupFindings, makeHeadline, mergeRemedies } from "../../../../src/flow/findings/grouping.ts"
import { judgeFindings } from "../../../../src/flow/findings/policy.ts"

const ALIASES = { source: "east", target: "west" }

const report = (topic: string, ...commands: ReadonlyArray<string>) =>
  makeFinding("topic-stranded", aboutTopic(topic), `${topic} is late`, {
    remedies: commands.map((command) => ({ text: `To ${command}`, command: makeCommand(command, "/f", { topic }) }))
  })

it.each(["pause", "promote", "resume", "reverse"])("one %s command names every topic of a cause", (command) => {
  // The last two names could be taken for other words of the command.
  const topics = ["orders", "-odd", command]
  const commands = groupFindings(topics.map((topic) => report(topic, command))).flatMap(mergeRemedies)
  assert.lengthOf(commands, 1)
  const line = parseCommandLine(commands[0]!.command!.slice(1))
  assert.notInstanceOf(line, UsageError)
  assert.deepNestedInclude(line, { "request.topics": topics })
})

it("moves several groups with one command, unless that overrides their findings", () => {
  const listCommands = (allow: ReadonlyArray<string>) =>
    groupFindings(["a", "b"].map((group) =>
      makeFinding("group-split", aboutGroup(group), "", {
        remedies: [{ text: "To move", command: makeCommand("promote", "/f", { group, allow }) }]
      })
    )).flatMap(mergeRemedies).map(({ command }) => command?.join(" "))
  assert.deepStrictEqual(listCommands([]), ["onceover promote /f --group a --group b"])
  assert.lengthOf(listCommands(["group-ahead"]), 2)
})

it("keeps findings apart if their remedies differ, or their command takes one topic", () => {
  assert.lengthOf(groupFindings([report("a", "resume"), report("b", "promote")]), 2)
  assert.lengthOf(groupFindings([report("a", "replay"), report("b", "replay")]), 2)
})

it("prints the remedies once, and only the safest for all topics", () => {
  const findings = judgeFindings(
    { isStrict: true, allowed: [] },
    ["a", "b"].map((topic) => report(topic, "resume", "reverse"))
  )
  assert.deepStrictEqual(renderFindings(findings, "brief", "own", ALIASES), [
    "risk: [topic-stranded] a is late",
    "risk: [topic-stranded] b is late",
    "  Option 1: To resume, run:",
    "    onceover resume /f --topic a --topic b",
    "  Option 2: To reverse, run:",
    "    onceover reverse /f --topic TOPIC",
    "  To go on all the same, add --allow topic-stranded"
  ])
})

it("gives no total if one count is unknown", () => {
  const toFinding = (topic: string, records: number | null) =>
    makeFinding("records-past-cut", aboutTopic(topic), "", { records })
  const headlines = [5, null].map((records) => makeHeadline([toFinding("a", 1_000), toFinding("b", records)], ALIASES))
  assert.deepStrictEqual(headlines, [
    `"east" has 1,005 records of topics a and b that never reached "west"`,
    `"east" has records of topics a and b that never reached "west"`
  ])
})

it("has a headline of one sentence for every code, and uses the message of a later release's code", () => {
  for (const code of FINDING_CODES.filter((one) => CATALOG[one].severity !== "note")) {
    assert.match(makeHeadline([makeFinding(code, aboutFlow("f"), "")], ALIASES), /^(?!.*(\. |`)).{15,}[^.]$/, code)
  }
  assert.strictEqual(
    makeHeadline([{ ...makeFinding("backlog", aboutFlow("f"), "it is new"), code: "new" }], ALIASES),
    "it is new"
  )
})

it.each([
  [["nightly"], "ahead", `group nightly is ahead on "west"`],
  [["a", "b"], "active", `groups a and b are in use on "west"`],
  [["a", "b", "c", "d"], undefined, `groups a, b and 2 more are ahead or in use on "west"`]
])("names %j in the headline", (groups, groupState, expected) => {
  const findings = groups.map((id) => makeFinding("group-not-ready", aboutGroup(id), "", { cause: { groupState } }))
  assert.strictEqual(makeHeadline(findings, ALIASES), expected)
})

const differ = (code: "copies-deleted" | "copy-starts-earlier" | "copy-starts-later", topic: string, records: number) =>
  makeFinding(code, aboutTopic(topic), `${topic} differs by ${records}`, {
    records,
    remedies: [{ text: "To replay", command: makeCommand("replay", "/f", { topic }) }]
  })

const renderBriefly = (findings: ReadonlyArray<ReturnType<typeof differ>>) =>
  renderFindings(judgeFindings({ isStrict: true, allowed: [] }, findings), "brief", "own", ALIASES)

it("gives each standing difference one line, the largest first", () => {
  const small = Array.from({ length: 20 }, (_, n) => differ("copy-starts-earlier", `a-${n}`, n + 1))
  const lines = renderBriefly([...small, differ("copy-starts-later", "z", 3_500)])
  assert.deepStrictEqual(
    [...lines.slice(0, 2), ...lines.slice(10)],
    [
      "warning: [copy-starts-later] z differs by 3500",
      "warning: [copy-starts-earlier] a-19 differs by 20",
      "  and 11 more that are no larger (--all lists them)"
    ]
  )
})

it("shows the largest loss first", () => {
  const [first] = renderBriefly([3, 2, 1, 900].map((records, n) => differ("copies-deleted", `t${n}`, records)))
  assert.include(first, "t3 differs by 900")
})

it("shows a finding with too many records to count before those with a few", () => {
  const findings = [3, 2, 1, null].map((records, n) =>
    makeFinding("unread-deleted", aboutGroup(`g${n}`), `group g${n} would skip records`, { records })
  )
  assert.include(renderBriefly(findings)[0], "g3")
})
