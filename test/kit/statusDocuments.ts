/** Documents as /status and /history give them, for tests of what shows them: a service with every kind of trouble. */
import type { FailoverStatus } from "../../src/metrics/failoverStatus.ts"
import { type FlowHistory, type HistoryDocument, MAX_POINTS, STEP_SECONDS } from "../../src/metrics/history.ts"
import type { StatusInput } from "../../src/metrics/status.ts"
import { toOptionWords } from "../../src/flow/findings/commandText.ts"
import { aboutTopic, type Finding, makeFinding } from "../../src/flow/findings/finding.ts"
import { FAILOVER_CHECK, FLOW_STATE, toFailoverProblem } from "../../src/flow/status/flowState.ts"
import type { OpenFinding } from "../../src/flow/status/problems.ts"
import { findBacklog, findWeakerGuarantee } from "../../src/service/summary/conditions.ts"
import type { ReportedFlow } from "../../src/service/summary/facts.ts"
import { summarizeFlow } from "../../src/service/summary/summary.ts"
import { makeFailure, makeStateReason } from "./flowFindings.ts"

/** `addSummaries` gives a flow without a summary the one that a service would send. */
export type Flow = ReportedFlow & Partial<StatusInput["flows"][number]>
export type Status = Omit<StatusInput, "flows"> & { readonly flows: ReadonlyArray<Flow> }
export type Partition = Flow["partitions"][number]

export const NOTHING: Flow["totals"] = {
  recordsMirrored: 0,
  bytesMirrored: 0,
  recordsAcquired: 0,
  recordsAcknowledged: 0,
  recordsReleased: 0,
  recordsRejected: 0,
  recordsRedelivered: 0,
  recordsRepaired: 0,
  recordsSkipped: 0,
  loopsPrevented: 0,
  duplicatesPrevented: 0,
  transactionsCommitted: 0,
  transactionsAborted: 0,
  transactionsFenced: 0,
  deadLetters: 0,
  sourceGapRecords: 0
}

export const partition = (topic: string, n: number, more: Partial<Partition> = {}): Partition => ({
  topic,
  partition: n,
  targetTopic: `east.${topic}`,
  position: 1_000,
  lag: 0,
  lagSeconds: 0,
  rate: 0,
  latencySeconds: 0.1,
  state: "running",
  reason: null,
  ...more
})

export const flow = (name: string, more: Partial<Flow> = {}): Flow => ({
  name,
  source: "east",
  target: "west",
  mode: "share",
  guarantee: { wanted: "exactly-once", effective: "exactly-once", binding: "ledger", reasons: [] },
  state: "running",
  reason: null,
  since: "2026-01-01T00:00:00.000Z",
  lanes: 2,
  contacts: [],
  processes: [],
  totals: NOTHING,
  control: [],
  lagSeconds: null,
  secondsAtRisk: null,
  topics: [...new Set(more.partitions?.map(({ topic }) => topic) ?? ["orders"])]
    .map((topic) => ({ topic, state: "mirroring" })),
  groups: [],
  partitions: [partition("orders", 0)],
  ...more
})

export const status = (...flows: ReadonlyArray<Flow>): Status => ({
  service: { name: "onceover", version: "9.9.9" },
  startedAt: "2026-01-01T00:00:00.000Z",
  uptimeSeconds: 4_000,
  flows
})

/** The problems that a service would have in its store. They began when the flow entered its state. */
const listProblems = (one: Flow): ReadonlyArray<OpenFinding> => {
  const own = (owner: OpenFinding["owner"], problems: ReadonlyArray<Finding>) =>
    problems.map((problem) => ({ ...problem, owner, sinceMs: Date.parse(one.since) }))
  const { blocked = [], running = [] } = Object.groupBy(one.partitions, ({ state }) => state)
  const blocks = blocked.map((at) =>
    makeFinding("partition-blocked", aboutTopic(at.topic), at.reason ?? "", { partition: at.partition })
  )
  const failing = one.control.filter(({ state }) => state === "problem")
  return [
    ...own(FLOW_STATE, one.reason === null ? [] : [makeStateReason(one.reason)]),
    ...own({ name: "partitions" }, blocks),
    ...own(FAILOVER_CHECK, one.failover?.findings.map(toFailoverProblem) ?? []),
    ...own({ name: "conditions" }, [
      ...findBacklog(one.name, running, one.throttling ?? []),
      ...findWeakerGuarantee(one)
    ]),
    ...failing.flatMap(({ reasonDetails, task }) =>
      own({ name: task, isTask: true }, reasonDetails.map(({ message }) => makeFailure(message)))
    )
  ]
}

const summarize = ({ startedAt, uptimeSeconds }: Status, one: Flow) =>
  summarizeFlow({
    flow: one,
    wallMs: Date.parse(startedAt) + uptimeSeconds * 1000,
    startedAtMs: Date.parse(startedAt),
    problems: listProblems(one),
    brokerCounts: { source: 3, target: 3 },
    isReachedElsewhere: false,
    lastLags: [],
    makeCommand: (command, options) => ["onceover", command, "FILE", ...toOptionWords({ ...options })]
  })

export const addSummaries = (document: Status): StatusInput => ({
  ...document,
  flows: document.flows.map((one) => ({ summary: summarize(document, one), ...one }))
})

/** Milliseconds of the moment that `status` tells of. */
export const NOW_MS = Date.parse("2026-01-01T00:00:00.000Z") + 4_000_000

export const NO_HISTORY: HistoryDocument = { stepSeconds: STEP_SECONDS, times: [], flows: [] }

/** Full 15 minutes; `at` gives records a second and lag by the number of the point. */
export const history = (
  flows: Readonly<Record<string, (n: number) => readonly [rate: number | null, lag: number | null]>>
): HistoryDocument => {
  const points = Array.from({ length: MAX_POINTS }, (_, n) => n)
  const columns = Object.entries(flows).map(([name, at]): FlowHistory => ({
    name,
    recordsPerSecond: points.map((n) => at(n)[0]),
    bytesPerSecond: points.map((n) => (at(n)[0] ?? 0) * 412),
    lag: points.map((n) => at(n)[1])
  }))
  const times = points.map((n) => NOW_MS - (MAX_POINTS - 1 - n) * STEP_SECONDS * 1000)
  return { stepSeconds: STEP_SECONDS, times, flows: columns }
}

const wave = (n: number, mean: number): number =>
  Math.round(mean * (1 + 0.15 * Math.sin(n / 9) + 0.08 * Math.sin(n * 1.7)))

const busy = flow("orders to west", {
  lanes: 4,
  totals: {
    ...NOTHING,
    recordsMirrored: 1_904_221_310,
    bytesMirrored: 784_539_179_720,
    recordsAcquired: 1_904_310_555,
    recordsAcknowledged: 1_904_208_001,
    recordsRedelivered: 12_204,
    recordsRepaired: 3,
    duplicatesPrevented: 12_180,
    transactionsCommitted: 488_213,
    transactionsAborted: 17
  },
  partitions: [
    ...Array.from({ length: 12 }, (_, n) =>
      partition("orders", n, {
        position: 158_685_109 + n * 7_411,
        lag: (n * 37) % 211,
        rate: wave(n * 5, 3_100),
        latencySeconds: 0.021 + n / 400
      })),
    ...Array.from(
      { length: 24 },
      (_, n) =>
        partition("payments.settled", n, { position: 4_090 + n, rate: n % 5 === 0 ? 1.5 : 0, latencySeconds: 0.3 })
    )
  ]
})

const blocked = flow("audit to west", {
  mode: "consumer",
  guarantee: {
    wanted: "exactly-once",
    effective: "at-least-once",
    binding: "at-least-once",
    reasons: [
      "ledger: the principal User:mirror may not write the transactional id onceover-audit (TRANSACTIONAL_ID_AUTHORIZATION_FAILED)"
    ]
  },
  state: "blocked",
  reason: "audit-1: offset 8,812: the target refuses it",
  since: "2026-01-01T00:55:00.000Z",
  control: [
    { task: "settings", state: "ok", reasonDetails: [], at: "2026-01-01T01:06:00.000Z" },
    {
      task: "acls",
      state: "problem",
      reasonDetails: [{
        message: "User:audit may not be given READ on east.audit: the target has no authorizer",
        remedyLines: []
      }],
      at: "2026-01-01T01:06:00.000Z"
    }
  ],
  totals: { ...NOTHING, recordsMirrored: 90_112, bytesMirrored: 41_220_000, deadLetters: 2, sourceGapRecords: 40 },
  partitions: [
    partition("audit", 0, { position: 45_001, rate: 12.4, latencySeconds: 1.31 }),
    partition("audit", 1, {
      position: 8_812,
      lag: 36_209,
      latencySeconds: 902,
      state: "blocked",
      reason: "offset 8,812: the target refuses it: MESSAGE_TOO_LARGE, 1,048,900 bytes; east.audit takes 1,048,588"
    }),
    partition("audit", 2, { position: null, lag: null, latencySeconds: null })
  ]
})

const retrying = flow("clicks to west", {
  guarantee: { wanted: "exactly-once", effective: null, binding: null, reasons: [] },
  state: "retrying",
  reason: "cannot connect to \"west\": none of its bootstrap servers answers: west-1:9092 (connection refused)",
  since: "2026-01-01T01:06:00.000Z",
  partitions: []
})

/** One flow that is well, one that is blocked under a lesser guarantee, one that cannot start. */
export const TROUBLED: Status = status(busy, blocked, retrying)

export const TROUBLED_HISTORY: HistoryDocument = history({
  "orders to west": (n) =>
    n > 70 && n < 76 ? [null, null] : [wave(n, 37_200), n > 100 && n < 130 ? (130 - n) * 9_000 : wave(n, 900)],
  "audit to west": (n) => [n < 120 ? 14 : 12.4, n < 120 ? 3 : (n - 120) * 610]
})

export const HEALTHY: Status = status(busy)

const teams = Array.from({ length: 30 }, (_, n) => ({
  group: `team-${n}`,
  moved: n < 9,
  topics: [0, 1, 2, 3, 4].map((part) => `events-${5 * n + part}`)
}))

const teamTopics = teams.flatMap(({ group, moved, topics }) =>
  topics.map((topic) => ({ topic, readers: moved ? [] : [group] }))
)

export const strayWrite = (topic: string): FailoverStatus["findings"][number] => {
  const message = `${topic} has records on "west" that the flow did not write`
  return {
    code: "records-on-standby",
    severity: "problem",
    subject: { kind: "topic", name: topic },
    message,
    records: 7,
    remedies: [{ text: "Stop their producer" }],
    remedyLines: [{ kind: "text", text: "Stop their producer." }],
    outcome: "stops",
    allow: "records-on-standby"
  }
}

export const HALF_MOVED: FailoverStatus = {
  at: new Date(NOW_MS - 12_000).toISOString(),
  ready: false,
  findings: ["events-70", "events-71", "events-72", "events-99"].map(strayWrite),
  groups: teams,
  groupsSyncedAt: null,
  topics: teamTopics.map((topic, n) => ({ ...topic, state: n < 16 ? "promoted" : "mirroring", moved: n < 16 }))
}

/** 150 topics and 30 groups, of which 16 and 9 have moved. */
export const MIGRATING: Flow = flow("migration", {
  secondsAtRisk: 2.5,
  failover: HALF_MOVED,
  topics: HALF_MOVED.topics.map(({ moved, topic }) => ({ topic, state: moved ? "promoted" : "mirroring" })),
  groups: teams.slice(9).map(({ group }) => ({ group, ready: true, behindRecords: 0, partitions: { synced: 15 } })),
  partitions: teamTopics.flatMap(({ topic }, n) => [0, 1, 2].map((p) => partition(topic, p, { lag: n > 140 ? n : 0 })))
})

const toTime = (secondsAgo: number): string => new Date(NOW_MS - secondsAgo * 1000).toISOString()

const makeShopFlow = (n: number, kind: "sales" | "prices"): Flow => {
  const shop = `shop-${n}`
  const [source, target] = kind === "sales" ? [shop, "centre"] : ["centre", shop]
  const silentSeconds = n === 17 ? 2_700 : n === 64 ? 400 : 2
  const lagSeconds = kind === "sales" && n === 88 ? 240 : 0
  const running = flow(`${kind}-${n}`, {
    source,
    target,
    isFailoverDisabled: true,
    contacts: [source, target].map((cluster) => ({ cluster, at: toTime(cluster === shop ? silentSeconds : 1) })),
    lagSeconds,
    topics: [{ topic: kind, state: "mirroring" }],
    partitions: [partition(kind, 0, { lag: lagSeconds * 50, lagSeconds })]
  })
  if (kind === "sales" && n === 42) {
    const stuck = partition(kind, 0, { lag: 310, state: "blocked", reason: "offset 7 is too large" })
    return { ...running, state: "blocked", lagSeconds: 95, partitions: [stuck] }
  }
  if (silentSeconds === 2) return running
  const offline = { cluster: shop, since: toTime(silentSeconds) }
  const stopped = {
    ...running,
    offline,
    lagSeconds: null,
    partitions: [partition(kind, 0, { lag: null, lastKnownLag: 3 })]
  }
  const headline = `"${shop}" is offline`
  const cause = { severity: "risk", headline, since: offline.since, mayBeOlder: false, isOffline: true } as const
  const causes = [{ ...cause, evidence: null, symptoms: [], remedyLines: [] }]
  return { ...stopped, summary: { ...summarize(status(stopped), stopped), causes } }
}

/** Two flows for each of 100 shops. Shop 42 is blocked, shop 88 lags, and shops 17 and 64 are offline. */
export const SHOPS: Status = status(
  ...Array.from({ length: 100 }, (_, n) => [makeShopFlow(n + 1, "sales"), makeShopFlow(n + 1, "prices")]).flat()
)
