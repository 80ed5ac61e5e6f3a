/** The facts about a flow of 300 topics, of which this process reads every second one. */
import type { FailoverStatus } from "../../../../src/metrics/failoverStatus.ts"
import { toOptionWords } from "../../../../src/flow/findings/commandText.ts"
import { aboutFlow, aboutGroup, aboutTopic, type Finding, makeFinding } from "../../../../src/flow/findings/finding.ts"
import { makeBrokerOwner } from "../../../../src/flow/status/brokerProblems.ts"
import { FAILOVER_CHECK, toFailoverProblem } from "../../../../src/flow/status/flowState.ts"
import type { OpenFinding } from "../../../../src/flow/status/problems.ts"
import { findPauses } from "../../../../src/service/summary/conditions.ts"
import type { SummaryFacts } from "../../../../src/service/summary/facts.ts"
import { flow, NOW_MS, partition, strayWrite } from "../../../kit/statusDocuments.ts"
import { makeBlockage, makeFailure } from "../../../kit/flowFindings.ts"

const TOPICS = Array.from({ length: 300 }, (_, n) => `topic-${n}`)

export const OUTAGE_MS = NOW_MS - 240_000

/** By default, the problems began shortly after the outage. */
export const own = (
  owner: OpenFinding["owner"],
  findings: ReadonlyArray<Omit<OpenFinding, "owner" | "sinceMs">>,
  sinceMs = OUTAGE_MS + 20_000
): ReadonlyArray<OpenFinding> => findings.map((finding) => ({ ...finding, owner, sinceMs }))

export const failTask = (name: string, message: string, sinceMs?: number) =>
  own({ name, isTask: true }, [makeFailure(message)], sinceMs)

export const pause = (topic: string) => own({ name: "conditions" }, findPauses([topic], WELL.makeCommand))

/** `down` of the cluster's three brokers cannot be used. */
export const makeOutage = (cluster: string, down: number, failure = "unreachable") => {
  const findings = Array.from({ length: down }, (_, n) => `${cluster}-${n}:9092`).map((broker) =>
    makeFinding("broker-unusable", aboutFlow("flow"), `${broker}: refused`, { cause: { broker, failure } })
  )
  return own(makeBrokerOwner(cluster), findings, OUTAGE_MS)
}

export const block = (
  topic: string,
  message: string,
  cause: Finding["cause"] = {},
  remedies: Finding["remedies"] = []
) =>
  own({ name: "partitions" }, [
    makeFinding("partition-blocked", aboutTopic(topic), message, { partition: 0, cause, remedies })
  ])

export const addProblems = (facts: SummaryFacts, ...problems: ReadonlyArray<ReadonlyArray<OpenFinding>>) => ({
  ...facts,
  problems: [...facts.problems, ...problems.flat()]
})

/** Adds findings to the failover check, and to the problems. */
export const addFindings = (facts: SummaryFacts, ...added: FailoverStatus["findings"]): SummaryFacts => {
  const findings = [...facts.flow.failover?.findings ?? [], ...added]
  const flow = { ...facts.flow, failover: { ...READY, ready: false, findings } }
  return addProblems({ ...facts, flow }, own(FAILOVER_CHECK, added.map(toFailoverProblem)))
}

export const makeFlowFinding = (code: string, message: string): FailoverStatus["findings"][number] => ({
  ...strayWrite(""),
  code,
  subject: { kind: "flow", name: "flow" },
  message,
  remedies: []
})

export const READY: FailoverStatus = {
  at: new Date(NOW_MS - 12_000).toISOString(),
  ready: true,
  findings: [],
  topics: TOPICS.map((topic) => ({ topic, state: "mirroring", moved: false, readers: [] })),
  groups: [],
  groupsSyncedAt: new Date(OUTAGE_MS - 30_000).toISOString()
}

export const WELL: SummaryFacts = {
  flow: flow("flow", { failover: READY, secondsAtRisk: 0, partitions: TOPICS.map((topic) => partition(topic, 0)) }),
  wallMs: NOW_MS,
  startedAtMs: NOW_MS - 4_000_000,
  problems: [],
  brokerCounts: { source: 3, target: 3 },
  isReachedElsewhere: false,
  lastLags: [],
  makeCommand: (command, options) => ["onceover", command, "/etc/onceover.yaml", ...toOptionWords({ ...options })]
}

const lastLagOf = (n: number): number => n === 299 ? 41 : 0

export const SOURCE_DOWN: SummaryFacts = addFindings({
  ...WELL,
  problems: [
    ...makeOutage("east", 3),
    ...own({ name: "refresh" }, [makeBlockage("could not refresh the topics", { cause: { broker: "east-1:9092" } })]),
    ...["acls", "groups"].flatMap((task) => failTask(task, "no response")),
    ...TOPICS.flatMap((topic, n) => n % 2 === 0 ? block(topic, "refused", { cluster: "source" }) : [])
  ],
  lastLags: TOPICS.map((topic, n) => ({ topic, lag: lastLagOf(n), atMs: OUTAGE_MS - 5_000 })),
  flow: flow("flow", {
    state: "blocked",
    reason: "could not refresh the topics",
    secondsAtRisk: null,
    control: ["acls", "groups"].map((task) => ({
      task,
      state: "problem",
      reasonDetails: [{ message: "no response", remedyLines: [] }],
      at: null
    })),
    partitions: TOPICS.map((topic, n) =>
      partition(topic, 0, {
        position: null,
        lag: null,
        lastKnownLag: lastLagOf(n),
        ...n % 2 === 0 && { state: "blocked", reason: "cannot be read from the source: east-0:9092: refused" }
      })
    )
  })
}, ...["lag-unknown", "sync-stalled", "step-failed"].map((code) => makeFlowFinding(code, `${code} timed out`)))

export const makeGroupAhead = (group: string): FailoverStatus["findings"][number] => ({
  ...makeFlowFinding(
    "group-ahead",
    `group ${group} has later offsets on "west" than on "east", so it would skip records`
  ),
  subject: aboutGroup(group),
  remedies: [{
    text: "Unless its application has moved to \"west\", to rewind it",
    command: ["onceover", "offsets", "translate", "/etc/onceover.yaml", "--group", group, "--commit", "--rewind"]
  }]
})

export const ONE_CAUSE = addFindings(WELL, makeGroupAhead("nightly"))

export const FIVE_CAUSES = addProblems(
  addFindings(ONE_CAUSE, makeGroupAhead("billing"), strayWrite("topic-7"), {
    ...makeFlowFinding("copies-deleted", "\"west\" has deleted the copies of 50 records of topic-3-0"),
    subject: aboutTopic("topic-3"),
    records: 50,
    remedies: [{ text: "If they were deleted on purpose, delete them on \"east\" too" }]
  }),
  block("topic-9", "offset 7 is 9.07 kB, above max.message.bytes (5 kB) of topic-9"),
  pause("topic-12")
)
