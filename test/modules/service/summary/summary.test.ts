import { assert, describe, it } from "@effect/vitest"
import { renderStatus } from "../../../../src/cli/statusCommand.ts"
import { aboutTopic } from "../../../../src/flow/findings/finding.ts"
import type { SummaryFacts } from "../../../../src/service/summary/facts.ts"
import { summarizeFlow } from "../../../../src/service/summary/summary.ts"
import { type Flow, partition, status, strayWrite } from "../../../kit/statusDocuments.ts"
import {
  addFindings,
  addProblems,
  block,
  failTask,
  FIVE_CAUSES,
  makeFlowFinding,
  makeGroupAhead,
  makeOutage,
  OUTAGE_MS,
  own,
  pause,
  SOURCE_DOWN,
  WELL
} from "./outages.ts"
import { findBacklog, SIDELINED } from "../../../../src/service/summary/conditions.ts"
import { listReachFindings } from "../../../../src/flow/status/reach.ts"

const edit = (facts: SummaryFacts, changes: Partial<Flow>): SummaryFacts => ({
  ...facts,
  flow: { ...facts.flow, ...changes }
})
const listHeadlines = (facts: SummaryFacts) => summarizeFlow(facts).causes.map(({ headline }) => headline)
const listCommands = (facts: SummaryFacts) =>
  summarizeFlow(facts).nextSteps.filter(({ kind }) => kind === "command").map(({ text }) => text)

const EAST_DOWN = "the source \"east\" is unreachable"
const LAG_UNKNOWN = makeFlowFinding("lag-unknown", "no offsets")
const BLOCKED = edit(WELL, { state: "blocked" })

const RAISE_LIMIT = [{ text: "Raise max.message.bytes" }]
const ONE_BROKER_DOWN = addProblems(
  BLOCKED,
  makeOutage("east", 1),
  block("orders", "cannot be read from the source: refused", { cluster: "source" }),
  block("audit", "offset 7 is 9.07 kB, above max.message.bytes of east.audit", {}, RAISE_LIMIT),
  block("clicks", "offset 1,200 is 12 kB, above max.message.bytes of east.clicks", {}, RAISE_LIMIT)
)

const STALLED_SYNC = addProblems(
  addFindings(WELL, { ...makeFlowFinding("sync-stalled", "the ACLs may be out of date"), cause: { task: "acls" } }),
  failTask("acls", "denied")
)

const stepAside = (isSelf: boolean) => {
  const unreached = [{ end: "source", address: "east-0:9092", cause: "unreachable" } as const]
  const reach = { isReachedElsewhere: isSelf, sidelined: [{ instance: "b", isSelf, unreached }] }
  return own(SIDELINED, listReachFindings(WELL.flow, reach))
}

const CUT_OFF = { ...addProblems(SOURCE_DOWN, stepAside(true)), isReachedElsewhere: true, sidelinedAs: "b" }

describe("a flow's summary", () => {
  it("has one headline for a source outage, and status shows the problem, the records at risk and how to fail over within 24 lines", () => {
    const summary = summarizeFlow(SOURCE_DOWN)
    assert.deepStrictEqual(listHeadlines(SOURCE_DOWN), [EAST_DOWN])
    for (const detail of ["brief", "full"] as const) {
      const text = renderStatus(status({ ...SOURCE_DOWN.flow, summary }), detail)
      const screen = text.split("\n").slice(0, 24).join("\n")
      assert.include(screen, `problem    ${EAST_DOWN}, since 2026-01-01 01:02:35 UTC (4 min ago)\n`)
      assert.match(screen, /at risk +41 records in 1 partition when last known.*\n.*01:02:35 UTC \(4 min ago\)/)
      assert.include(screen, "failover   yes, with --force")
      assert.match(screen, /^ +onceover promote \/etc\/onceover.yaml --to west --force --dry-run$/m)
      assert.match(text, /state\n +topic-299-0 .* was 41 /)
      assert.strictEqual(text.includes("150 partitions are blocked"), detail === "full")
    }
  })

  it("has status print the verdict, the loss, a short line that names each cause's subject, and then every remedy", () => {
    const text = renderStatus(status({ ...FIVE_CAUSES.flow, summary: summarizeFlow(FIVE_CAUSES) }), "brief")
    const [, opening = ""] = text.split("\n\n")
    assert.match(
      opening,
      /^.*\n  failover   NOT ready[^]*\n  at risk [^]*(\n  problem .{10,80}){4}\n  risk .{10,80}$/
    )
    for (const name of ["nightly", "billing", "topic-3", "topic-7", "topic-9", "topic-12"]) {
      assert.include(opening, name)
    }
    for (
      const step of ["--group nightly", "--group billing", "Stop their producer", "on purpose", "--topic topic-12"]
    ) {
      assert.lengthOf(text.split(step), 2, step)
    }
  })

  it("gives the steps for six groups of one cause, and counts the others", () => {
    const facts = addFindings(WELL, ...Array.from({ length: 40 }, (_, n) => makeGroupAhead(`g${n}`)))
    assert.lengthOf(listCommands(facts), 6)
    assert.include(summarizeFlow(facts).nextSteps.at(-1)?.text, "34 more")
  })

  it("keeps the problems from before an outage apart from it, with their own times", () => {
    const foundAt = new Date(OUTAGE_MS - 600_000).toISOString()
    const { causes, failover } = summarizeFlow(addProblems(
      addFindings(SOURCE_DOWN, { ...strayWrite("topic-1"), foundAt }),
      failTask("settings", "rejected", OUTAGE_MS - 3_600_000)
    ))
    assert.deepStrictEqual(causes.slice(1).map(({ headline, since }) => [headline, since]), [
      [`a client has written to topic topic-1 on the standby "west"`, foundAt],
      ["the task \"settings\" has a problem", new Date(OUTAGE_MS - 3_600_000).toISOString()]
    ])
    assert.strictEqual(failover.verdict, "only with --force, and despite 1 finding")
  })

  it("does not advise a failover to a target that is down, even if the source is down too", () => {
    for (const others of [[], makeOutage("east", 3)]) {
      const facts = addProblems(WELL, makeOutage("west", 3), others)
      assert.strictEqual(summarizeFlow(facts).failover.verdict, "NOT ready: \"west\" cannot be used")
      assert.deepStrictEqual(listCommands(facts), ["onceover check /etc/onceover.yaml"])
    }
  })

  it("offers --force only for a source that is down, and not for one that responds or that another process reaches", () => {
    const rejected = addFindings(WELL, { ...LAG_UNKNOWN, cause: { cluster: "source", errorCode: 15 } })
    const unread = addFindings(WELL, LAG_UNKNOWN)
    const withOutage = (down: number, failure?: string) => addProblems(unread, makeOutage("east", down, failure))
    const offersForce = (facts: SummaryFacts) => JSON.stringify(summarizeFlow(facts)).includes("--force")
    assert.isFalse([rejected, unread, withOutage(2), withOutage(3, "login"), CUT_OFF].some(offersForce))
    assert.isTrue([withOutage(3), withOutage(3, "silent")].every(offersForce))
    assert.deepStrictEqual(listHeadlines(rejected), [`"east" does not report its offsets, so the lag is unknown`])
  })

  it("blames the process that cannot reach a cluster, there and in the others", () => {
    assert.deepStrictEqual(listHeadlines(CUT_OFF), [
      "this process cannot use the source \"east\", although another process can"
    ])
    assert.deepStrictEqual(listHeadlines({ ...CUT_OFF, isReachedElsewhere: false }), [EAST_DOWN])
    assert.include(summarizeFlow(CUT_OFF).nextSteps[0]?.text, "from instance b")
    assert.deepStrictEqual(listHeadlines(addProblems(WELL, stepAside(false))), ["instance b has stepped aside"])
  })

  it("claims neither an outage nor a working target in a process that has stepped aside without the target", () => {
    const outage = addProblems(WELL, makeOutage("west", 3))
    const isolated = { ...addProblems(outage, stepAside(true)), sidelinedAs: "b" }
    assert.deepStrictEqual([outage, isolated].flatMap(listHeadlines), [
      "the target \"west\" is unreachable",
      "this process cannot use the target \"west\", and cannot determine whether another process can"
    ])
    const { failover, nextSteps } = summarizeFlow(isolated)
    assert.strictEqual(failover.verdict, "unknown in this process")
    assert.include(nextSteps[0]?.text, "the status of another process")
    assert.deepStrictEqual(listCommands(isolated), ["onceover check /etc/onceover.yaml"])
  })

  it("blames one broker only for the failures of its cluster", () => {
    assert.deepStrictEqual(listHeadlines(ONE_BROKER_DOWN), [
      "1 of 3 brokers of the source \"east\" cannot be used",
      "2 partitions are blocked (audit-0, clicks-0)"
    ])
  })

  it("does not blame an outage for a request that a broker has denied", () => {
    const denied = block("late", "denied", { cluster: "source", errorCode: 29 })
    assert.deepStrictEqual(listHeadlines(addProblems(SOURCE_DOWN, denied)), [
      EAST_DOWN,
      "1 partition is blocked (late-0)"
    ])
  })

  describe("if the mirror has no access to a topic", () => {
    const stall = (topic: string, cause: object = { process: "b" }) => ({
      ...makeFlowFinding("partition-stalled", "nothing was mirrored"),
      subject: aboutTopic(topic),
      cause,
      remedies: [{ text: "Check the log" }]
    })
    const deny = (pattern: string, code = "mirror-denied") => ({
      ...makeFlowFinding(code, "a DENY"),
      subject: aboutTopic(pattern),
      remedies: [{ text: "To remove it", command: ["kafka-acls.sh", "--remove"] }]
    })
    const refuse = (topic: string, cluster = "target") =>
      addProblems(BLOCKED, block(topic, "denied", { cluster, errorCode: 29 }))
    const DENIED = "a DENY keeps the mirror from topic logs"
    const describeStall = (topic: string) => `records of topic ${topic} are not reaching "west"`

    it.each([
      ["the process cannot write it", refuse("logs"), deny("logs")],
      ["the process cannot read it", refuse("logs", "source"), deny("logs")],
      ["the DENY has a prefix", refuse("logs"), deny("log*")],
      ["the DENY hides it", refuse("logs", "source"), deny("logs", "source-topic-hidden")],
      ["the DENY hides its copy", refuse("logs"), deny("logs", "target-topic-missing")],
      ["other processes have its partitions", WELL, deny("logs")],
      ["other processes have its partitions, and the DENY is for every topic", WELL, deny("*")]
    ])("the DENY has the only headline, and the next step removes it (%s)", (_case, before, denial) => {
      const facts = addFindings(before, stall("logs"), denial)
      assert.deepStrictEqual(summarizeFlow(facts).causes.map(({ evidence }) => evidence?.code), [denial.code])
      assert.deepStrictEqual(listCommands(facts), ["kafka-acls.sh --remove"])
    })

    it.each([
      [
        "another topic lacks an ALLOW",
        addFindings(refuse("audit"), stall("logs"), deny("logs")),
        ["1 partition is blocked (audit-0)", DENIED]
      ],
      [
        "a record is too large",
        addFindings(addProblems(BLOCKED, block("logs", "too large")), stall("logs"), deny("logs")),
        ["1 partition is blocked (logs-0)", DENIED]
      ],
      [
        "the topic is paused",
        addFindings(
          addProblems(WELL, pause("logs")),
          stall("logs"),
          deny("logs")
        ),
        ["1 topic is paused (logs)", DENIED]
      ],
      [
        "the stall's process has stepped aside",
        addFindings(addProblems(WELL, stepAside(false)), stall("logs"), deny("logs")),
        ["instance b has stepped aside", DENIED]
      ],
      [
        "a transaction is open",
        addFindings(WELL, stall("logs", { task: "transactions" }), deny("logs")),
        [describeStall("logs"), DENIED]
      ],
      [
        "a check has only failed",
        addFindings(WELL, stall("logs"), deny("logs", "not-checked")),
        [describeStall("logs"), "a part of the flow could not be checked"]
      ],
      [
        "an earlier stall has the same process",
        addFindings(WELL, stall("audit"), stall("logs"), deny("logs")),
        [describeStall("audit"), DENIED]
      ],
      [
        "a later stall has the same process",
        addFindings(WELL, stall("logs"), stall("audit"), deny("logs")),
        [DENIED, describeStall("audit")]
      ]
    ])("another cause keeps its headline and its place (%s)", (_case, facts, headlines) => {
      assert.deepStrictEqual(listHeadlines(facts), headlines)
      assert.strictEqual(listCommands(facts).includes("kafka-acls.sh --remove"), headlines[0] === DENIED)
    })
  })

  it("lists a finding under the one that explains it only if their topic is the same", () => {
    const gap = { ...makeFlowFinding("source-gap", "offsets are gone"), subject: aboutTopic("orders") }
    const countCauses = (blocked: string) =>
      listHeadlines(addFindings(addProblems(BLOCKED, block(blocked, "stuck")), gap)).length
    assert.deepStrictEqual([countCauses("orders"), countCauses("audit")], [1, 2])
  })

  it("shows a stalled sync once, although both its task and the failover check report it", () => {
    assert.lengthOf(listHeadlines(STALLED_SYNC), 1)
  })

  it("is the same if every message is replaced by random text", () => {
    // The words of real messages, which would mislead any code that reads them.
    const words = ["east-0:9092", "west-1:9092", ", because ", ": ", "refused", "denied", "orders", "7"]
    let seed = 1
    const pick = () => words[(seed = seed * 48_271 % 2_147_483_647) % words.length]
    const replaceTexts = <A>(value: A, makeText: () => string): A =>
      JSON.parse(JSON.stringify(value, (key, one) => key === "message" || (key === "reason" && one) ? makeText() : one))
    const diagnose = (facts: SummaryFacts) => replaceTexts(summarizeFlow(facts), () => "")
    for (const facts of [SOURCE_DOWN, ONE_BROKER_DOWN, STALLED_SYNC, CUT_OFF]) {
      for (let round = 0; round < 10; round++) {
        const { flow, problems } = replaceTexts(facts, () => Array.from({ length: 1 + round % 4 }, pick).join(""))
        assert.deepStrictEqual(diagnose({ ...facts, flow, problems }), diagnose(facts))
      }
    }
  })

  it("names a backlog and its worst partitions, but not the lag of a flow that keeps up", () => {
    const lagBy = (lagSeconds: number) => {
      const partitions = [5, 9_000].map((lag, n) => partition("orders", n, { lag, lagSeconds }))
      const backlog = own({ name: "conditions" }, findBacklog("flow", partitions, []))
      return addProblems(edit(WELL, { secondsAtRisk: lagSeconds, partitions }), backlog)
    }
    assert.isEmpty(listHeadlines(lagBy(2)))
    const { causes: [backlog], loss } = summarizeFlow(lagBy(720))
    assert.strictEqual(backlog?.headline, "the flow is more than a minute behind (orders)")
    assert.include(backlog?.evidence?.message, "orders-1 (9,000), orders-0 (5)")
    assert.deepInclude(loss, { severity: "warning", verdict: "9,005 records in 2 partitions, the oldest 12 min old" })
  })

  it("never shows an unknown loss or an unchecked failover as good", () => {
    const starting = edit(WELL, { state: "starting", failover: null, partitions: [] })
    const unpolled = edit(WELL, { failover: null, partitions: [partition("orders", 0, { lag: null })] })
    for (const facts of [starting, unpolled, addProblems(starting, makeOutage("east", 3))]) {
      const { failover, loss } = summarizeFlow(facts)
      assert.deepStrictEqual([loss.severity, failover.severity], ["unknown", "unknown"])
    }
  })
})
