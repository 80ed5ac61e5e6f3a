/** What a process shows while the reports of the flow's other processes do not arrive. */
import { Effect } from "effect"
import { assert, describe } from "vitest"
import { VerdictWriter } from "../../../../src/checks/failover/readiness/verdictWriter.ts"
import type { ControlRecord } from "../../../../src/flow/control/recordKind.ts"
import { monotonicMs } from "../../../../src/kafka/wire/retry.ts"
import {
  exchangeReports,
  type ProcessReportParts,
  ProcessReportRecord
} from "../../../../src/service/processReports.ts"
import { summarizeFlow } from "../../../../src/service/summary/summary.ts"
import { describeWholeFlow } from "../../../../src/service/summary/wholeFlow.ts"
import { itVirtual } from "../../../kit/virtualTime.ts"
import { watchFlowState } from "../../flow/status/flowStates.ts"
import { WELL } from "../summary/outages.ts"

const toMember = (id: string) => ({ id, protocol: 1, address: { instance: id, host: id, url: null } })

/** Only the process "a" leads. Its group "app" would read 50,000 records again. */
const startProcess = Effect.fnUntraced(function*(id: "a" | "b", records = new Map<string, string>()) {
  const { state } = yield* watchFlowState
  const clock = yield* Effect.clockWith(Effect.succeed)
  const world = {
    others: [toMember(id === "a" ? "b" : "a")] as ReadonlyArray<unknown> | null,
    mayHaveUnlisted: false,
    readAtMs: null as number | null,
    losesReports: false
  }
  const write = (entries: ReadonlyArray<ControlRecord>) =>
    Effect.sync(() => {
      for (const [key, value] of entries) {
        if (value === null) records.delete(key)
        else if (!world.losesReports || !ProcessReportRecord.isKey(key)) records.set(key, value)
      }
    })
  const readAtMs = () => world.readAtMs ?? monotonicMs(clock)
  const controlLog = { cached: () => records, write, problem: () => null, readAtMs }
  yield* exchangeReports({
    flow: { target: "west", offsets: { syncGroups: true } },
    metrics: { groupStates: () => [{ group: "app", behind: 50_000, partitions: new Map([["synced", 1]]) }] },
    state,
    processId: id,
    address: toMember(id).address,
    controlLog,
    leadership: { leads: () => id === "a" },
    listOthers: () => world.others,
    mayHaveUnlisted: () => world.mayHaveUnlisted
  } as unknown as ProcessReportParts)
  const summarize = () => summarizeFlow({ ...WELL, problems: state.problems.list() })
  return { controlLog, readAtMs, records, state, summarize, world }
})

describe("a process", () => {
  itVirtual.each(["the group", "the control topic"])(
    "asks for attention once it has not read %s for longer than a rebalance takes, and until it has",
    (unread) =>
      Effect.gen(function*() {
        const { readAtMs, summarize, world } = yield* startProcess("b")
        Object.assign(world, unread === "the group" ? { mayHaveUnlisted: true } : { readAtMs: readAtMs() })
        yield* Effect.sleep("15 seconds")
        assert.isEmpty(summarize().causes)
        yield* Effect.sleep("30 seconds")
        const { causes, failover } = summarize()
        assert.deepStrictEqual(causes.map(({ headline }) => headline), [
          "the state of the flow's other processes is unknown"
        ])
        assert.strictEqual(failover.verdict, "unknown in this process")
        Object.assign(world, { mayHaveUnlisted: false, readAtMs: null })
        yield* Effect.sleep("2 seconds")
        assert.isEmpty(summarize().causes)
      }).pipe(Effect.scoped)
  )

  itVirtual.each(["is alone", "may not describe the group"])(
    "that %s misses no other",
    (why) =>
      Effect.gen(function*() {
        const { readAtMs, summarize, world } = yield* startProcess("a")
        Object.assign(world, { others: why === "is alone" ? [] : null, readAtMs: readAtMs() })
        yield* Effect.sleep("5 minutes")
        assert.isEmpty(summarize().causes)
      }).pipe(Effect.scoped)
  )

  itVirtual("reports to others that it has yet to list", () =>
    Effect.gen(function*() {
      const { records, world } = yield* startProcess("a")
      Object.assign(world, { others: [], mayHaveUnlisted: true })
      yield* Effect.sleep("15 seconds")
      assert.isDefined(ProcessReportRecord.get(records, ["a"]))
    }).pipe(Effect.scoped))

  itVirtual("shows a group as unknown for as long as the leader cannot store its report", () =>
    Effect.gen(function*() {
      const leader = yield* startProcess("a")
      const { state } = yield* startProcess("b", leader.records)
      const locations = { topics: [], groups: [{ group: "app", moved: false, topics: [] }] }
      const verdict = { checkedAtMs: 1, groupsSyncedAtMs: 2, findings: [], locations }
      const writer = new VerdictWriter(leader.controlLog, "flow")
      const readGroup = Effect.gen(function*() {
        yield* Effect.sleep("25 seconds")
        yield* writer.store(verdict, leader.state.hasUnreportedGroups)
        yield* Effect.sleep("2 seconds")
        const facts = { peers: state.peers, problems: [], isCutOff: false }
        return describeWholeFlow({ ...WELL.flow, control: [], groups: [] }, facts).groups?.[0]
      })
      leader.world.losesReports = true
      assert.deepInclude(yield* readGroup, { group: "app", ready: false, isUnknown: true })
      assert.match(
        leader.records.get(`["leader-heartbeat"]`) ?? "",
        /,"checkedAtMs":1,"groupsSyncedAtMs":2,"hasUnreportedGroups":true}$/
      )
      leader.world.losesReports = false
      assert.deepInclude(yield* readGroup, { group: "app", behindRecords: 50_000 })
      assert.strictEqual(state.peers.groups?.behindBelow, 1_000)
    }).pipe(Effect.scoped))
})
