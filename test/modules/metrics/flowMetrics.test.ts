/** The Prometheus output: metric names, labels, and which metrics exist in each mode (KIP-1302). */
import { assert, describe, it } from "@effect/vitest"
import { Effect, Exit, Metric, Scope } from "effect"
import { type FlowMetrics, makeFlowMetrics } from "../../../src/metrics/flowMetrics.ts"
import { type Instrument, INSTRUMENTS, type Mode } from "../../../src/metrics/instruments.ts"
import { HALF_MOVED } from "../../kit/statusDocuments.ts"
import { registerProcessMetrics } from "../../../src/metrics/processMetrics.ts"
import { prometheusText } from "../../../src/metrics/text.ts"

const isolated = <A, E, R>(effect: Effect.Effect<A, E, R>) =>
  effect.pipe(Effect.provideService(Metric.MetricRegistry, new Map()))

/** Calls each recording method once. */
const tellAll = (m: FlowMetrics): void => {
  m.recordsAcquired(10, 2)
  m.recordsAcknowledged(7, 0.5)
  m.recordsReleased(2)
  m.recordsRejected(1)
  m.recordsRepaired(1)
  m.acknowledgementsFailed(1)
  m.recordsMirrored("east.orders", 3, 10, 1000)
  m.bytesPassedThrough(600)
  m.replicationLatency("east.orders", 2, 1, 10)
  m.recordAge("east.orders", 0.2, 0.1, 10)
  m.lag("east.orders", 3, 42)
  m.lagSeconds(new Map([["t", 1]]))
  m.failover(HALF_MOVED)
  m.secondsAtRisk(1)
  m.transaction("committed")
  m.duplicatesPrevented(5)
  m.recordsSkipped("error", 1)
  m.deadLetters(1)
  m.transformCall("lookup", 0.01, true)
  m.masks.open({ transform: "mask", setting: "fields", paths: ["card"] })("east.orders").endRecord()
  m.unmatchedMasks([{ transform: "mask", topic: "east.orders" }])
  m.sourceGap(9)
  m.guarantee({ wanted: "exactly-once", effective: "at-least-once", binding: "none" })
  m.partitionCount(4)
  m.offsetCommit(0.01)
  m.loopsPrevented(1)
  m.throttled("west", 1.5)
  m.brokerProblems(new Map([["east", []]]))
  m.aliases("east", "west")
  m.contacts([{ cluster: "east", atMs: 1_000 }])
  m.sites([{ cluster: "east", isSite: true }])
  m.clusterStates([{ cluster: "east", role: "source", isDown: false }])
  m.controlChanges("settings", 2)
  m.controlProblems("settings", 1)
  m.topicStates([{ topic: "east.orders", state: "promoted" }])
  m.groups([{ group: "app", partitions: new Map([["synced", 2]]), behind: 3 }])
}

const namesIn = (text: string): ReadonlyArray<string> =>
  [...text.matchAll(/^# TYPE (\S+) (\S+)$/gm)].map(([, name, kind]) => `${name} ${kind}`).toSorted()
const seriesIn = (text: string): ReadonlyArray<string> =>
  text.split("\n").filter((line) => line !== "" && !line.startsWith("#"))
const expected = (mode: Mode): ReadonlyArray<string> =>
  Object.entries<Instrument>(INSTRUMENTS).filter(([, i]) => i.only === null || i.only === mode).map(([name, i]) =>
    `${name} ${i.kind}`
  ).toSorted()

describe("a flow's metrics", () => {
  it.effect("include only the groups of the last pass", () =>
    isolated(Effect.scoped(Effect.gen(function*() {
      const m = yield* makeFlowMetrics("f", "share")
      const groups = Effect.map(
        prometheusText,
        (text) =>
          seriesIn(text).filter((line) => line.startsWith("onceover_group_")).map((line) =>
            line.replace(/flow="f",?|,flow="f"/, "")
          ).toSorted()
      )
      m.groups([
        { group: "a", partitions: new Map([["synced", 2], ["active", 1]]), behind: 7 },
        { group: "b", partitions: new Map([["failed", 1]]), behind: 0 }
      ])
      assert.strictEqual((yield* groups).length, 5)
      m.groups([{ group: "a", partitions: new Map([["synced", 3]]), behind: 0 }])
      assert.deepStrictEqual(yield* groups, [
        "onceover_group_behind_records{group=\"a\"} 0",
        "onceover_group_partitions{group=\"a\",state=\"synced\"} 3"
      ])
      m.groups([])
      assert.deepStrictEqual(yield* groups, [])
    }))))

  for (const mode of ["share", "consumer"] as const) {
    it.effect(`in ${mode} mode exclude those of the other mode, even if they are recorded`, () =>
      isolated(Effect.scoped(Effect.gen(function*() {
        tellAll(yield* makeFlowMetrics("f", mode))
        assert.deepStrictEqual(namesIn(yield* prometheusText), expected(mode))
      }))))
  }

  it.effect("start at 0 if they have no partition label", () =>
    isolated(Effect.scoped(Effect.gen(function*() {
      yield* makeFlowMetrics("f", "share")
      const text = yield* prometheusText
      for (
        const line of [
          "onceover_records_acquired_total{flow=\"f\"} 0",
          "onceover_transactions_total{flow=\"f\",outcome=\"committed\"} 0",
          "onceover_transactions_total{flow=\"f\",outcome=\"aborted\"} 0",
          "onceover_transactions_total{flow=\"f\",outcome=\"fenced\"} 0",
          "onceover_duplicates_prevented_total{flow=\"f\"} 0",
          "onceover_acknowledge_seconds_count{flow=\"f\"} 0"
        ]
      ) assert.include(seriesIn(text), line)
    }))))

  it.effect("have the documented names, labels and values", () =>
    isolated(Effect.scoped(Effect.gen(function*() {
      tellAll(yield* makeFlowMetrics("f", "share"))
      const series = seriesIn(yield* prometheusText)
      for (
        const line of [
          "onceover_records_acquired_total{flow=\"f\"} 10",
          "onceover_records_acknowledged_total{flow=\"f\"} 7",
          "onceover_records_released_total{flow=\"f\"} 2",
          "onceover_records_rejected_total{flow=\"f\"} 1",
          "onceover_records_redelivered_total{flow=\"f\"} 2",
          "onceover_records_repaired_total{flow=\"f\"} 1",
          "onceover_acknowledge_seconds_count{flow=\"f\"} 7",
          "onceover_acknowledge_seconds_sum{flow=\"f\"} 3.5",
          "onceover_records_mirrored_total{flow=\"f\",topic=\"east.orders\",partition=\"3\"} 10",
          "onceover_bytes_mirrored_total{flow=\"f\",topic=\"east.orders\",partition=\"3\"} 1000",
          "onceover_replication_latency_seconds_count{flow=\"f\",topic=\"east.orders\"} 10",
          "onceover_replication_latency_seconds_sum{flow=\"f\",topic=\"east.orders\"} 15",
          "onceover_record_age_seconds_count{flow=\"f\",topic=\"east.orders\"} 10",
          "onceover_lag_records{flow=\"f\",topic=\"east.orders\",partition=\"3\"} 42",
          "onceover_transactions_total{flow=\"f\",outcome=\"committed\"} 1",
          "onceover_duplicates_prevented_total{flow=\"f\"} 5",
          "onceover_guarantee{flow=\"f\",wanted=\"exactly-once\",effective=\"at-least-once\",binding=\"none\"} 1"
        ]
      ) assert.include(series, line)
    }))))

  it.effect("are separate for two flows", () =>
    isolated(Effect.scoped(Effect.gen(function*() {
      const [a, b] = [yield* makeFlowMetrics("a", "share"), yield* makeFlowMetrics("b", "consumer")]
      a.deadLetters(1)
      b.deadLetters(2)
      const series = seriesIn(yield* prometheusText)
      assert.include(series, "onceover_dead_letters_total{flow=\"a\"} 1")
      assert.include(series, "onceover_dead_letters_total{flow=\"b\"} 2")
      assert.lengthOf((yield* prometheusText).match(/# TYPE onceover_dead_letters_total/g) ?? [], 1)
    }))))

  it.effect("report one guarantee at a time", () =>
    isolated(Effect.scoped(Effect.gen(function*() {
      const m = yield* makeFlowMetrics("f", "share")
      m.guarantee({ wanted: "exactly-once", effective: "at-least-once", binding: "none" })
      m.guarantee({ wanted: "exactly-once", effective: "exactly-once", binding: "ledger" })
      const series = seriesIn(yield* prometheusText).filter((line) => line.startsWith("onceover_guarantee"))
      assert.deepStrictEqual(series, [
        "onceover_guarantee{flow=\"f\",wanted=\"exactly-once\",effective=\"exactly-once\",binding=\"ledger\"} 1"
      ])
    }))))

  it.effect("keep counters when the lag is removed, and remove them with the topic", () =>
    isolated(Effect.scoped(Effect.gen(function*() {
      const m = yield* makeFlowMetrics("f", "share")
      for (const partition of [0, 1]) {
        m.recordsMirrored("t", partition, 5, 50)
        m.lag("t", partition, 1)
      }
      m.removeLag()
      // The flow was started again.
      m.lag("t", 1, 1)
      m.recordsMirrored("t", 0, 2, 20)
      const series = seriesIn(yield* prometheusText)
      const of = (name: string) => series.filter((line) => line.startsWith(name))
      assert.deepStrictEqual(of("onceover_records_mirrored_total"), [
        "onceover_records_mirrored_total{flow=\"f\",topic=\"t\",partition=\"0\"} 7",
        "onceover_records_mirrored_total{flow=\"f\",topic=\"t\",partition=\"1\"} 5"
      ])
      assert.deepStrictEqual(of("onceover_lag_records"), [
        "onceover_lag_records{flow=\"f\",topic=\"t\",partition=\"1\"} 1"
      ])
      assert.strictEqual(m.totals().recordsMirrored, 12)
      m.forgetTopic("t")
      assert.notInclude(yield* prometheusText, "topic=\"t\"")
    }))))

  it.effect("keep their counters and histograms after the flow has stopped, and no gauge but that it does not run", () =>
    isolated(Effect.gen(function*() {
      yield* Effect.scoped(Effect.map(makeFlowMetrics("f", "share"), tellAll))
      const text = yield* prometheusText
      const isKept = (name: string) => !name.endsWith(" gauge") || name === "onceover_flow_running gauge"
      assert.deepStrictEqual(namesIn(text), expected("share").filter(isKept))
      assert.includeMembers(
        [...seriesIn(text)],
        [
          "onceover_flow_running{flow=\"f\"} 0",
          "onceover_records_mirrored_total{flow=\"f\",topic=\"east.orders\",partition=\"3\"} 10"
        ]
      )
    })))

  it.effect("start from 0 when the flow starts again, without the topics of its last run", () =>
    isolated(Effect.gen(function*() {
      yield* Effect.scoped(Effect.map(makeFlowMetrics("f", "share"), tellAll))
      yield* makeFlowMetrics("f", "share")
      assert.include(seriesIn(yield* prometheusText), "onceover_dead_letters_total{flow=\"f\"} 0")
      assert.notInclude(yield* prometheusText, "east.orders")
    })))

  it.effect("are left alone by an earlier run of the flow that stops later", () =>
    isolated(Effect.gen(function*() {
      const earlier = yield* Scope.make()
      yield* Scope.provide(makeFlowMetrics("f", "share"), earlier)
      tellAll(yield* makeFlowMetrics("f", "share", { state: "running", blockedCount: 2 }))
      const before = yield* prometheusText
      yield* Scope.close(earlier, Exit.void)
      assert.strictEqual(yield* prometheusText, before)
    })))

  it.effect("do not pile up in a program that runs flows with ever new names", () =>
    isolated(Effect.gen(function*() {
      yield* makeFlowMetrics("lasting", "share")
      for (let n = 0; n < 50; n++) yield* Effect.scoped(Effect.map(makeFlowMetrics(`job-${n}`, "share"), tellAll))
      const flows = new Set((yield* prometheusText).match(/(?<=flow=")[^"]+/g))
      assert.deepStrictEqual([...flows], ["lasting", ...Array.from({ length: 21 }, (_, n) => `job-${29 + n}`)])
    })))

  it.effect("ignore negative counter increments and non-finite observations", () =>
    isolated(Effect.scoped(Effect.gen(function*() {
      const m = yield* makeFlowMetrics("f", "share")
      m.deadLetters(-5)
      m.deadLetters(Number.NaN)
      m.replicationLatency("t", -3, Number.NaN, 4)
      const series = seriesIn(yield* prometheusText)
      assert.include(series, "onceover_dead_letters_total{flow=\"f\"} 0")
      assert.include(series, "onceover_replication_latency_seconds_sum{flow=\"f\",topic=\"t\"} 0")
    }))))

  it.effect("escape special characters in topic and flow names", () =>
    isolated(Effect.scoped(Effect.gen(function*() {
      const m = yield* makeFlowMetrics("a\"b\\c\nd", "share")
      m.deadLetters(1)
      assert.include(seriesIn(yield* prometheusText), "onceover_dead_letters_total{flow=\"a\\\"b\\\\c\\nd\"} 1")
    }))))
})

describe("a histogram of batches", () => {
  it.effect("counts every record, cumulates its buckets and ends at +Inf", () =>
    isolated(Effect.scoped(Effect.gen(function*() {
      const m = yield* makeFlowMetrics("f", "share")
      m.replicationLatency("t", 0.0015, 0.0005, 5)
      m.replicationLatency("t", 1e9, 1e9, 1)
      const buckets = seriesIn(yield* prometheusText).filter((line) =>
        line.startsWith("onceover_replication_latency_seconds_bucket")
      )
      const at = (le: string): string | undefined => buckets.find((line) => line.includes(`le="${le}"`))?.split(" ")[1]
      // Of five records, three count at the time of the oldest and two at that of the newest.
      assert.strictEqual(at("0.001"), "2")
      assert.strictEqual(at("0.002"), "5")
      assert.strictEqual(at("+Inf"), "6")
      const counts = buckets.map((line) => Number(line.split(" ")[1]))
      assert.deepStrictEqual(counts, counts.toSorted((a, b) => a - b))
    }))))
})

describe("metrics.level: topic", () => {
  const open = makeFlowMetrics("east-to-west-9feb55", "share", undefined, "topic")

  it.effect("sums a topic's partitions, and has no lag while that of one is unknown", () =>
    isolated(Effect.scoped(Effect.gen(function*() {
      const metrics = yield* open
      for (const partition of [0, 1, 1]) {
        metrics.recordsMirrored("orders", partition, 10, 100)
        metrics.lag("orders", partition, 3)
      }
      assert.match(yield* prometheusText, /^onceover_records_mirrored_total\{[^,]*,topic="orders"\} 30$/m)
      assert.match(yield* prometheusText, /^onceover_lag_records\{[^,]*,topic="orders"\} 6$/m)
      metrics.unknownLag([{ targetTopic: "orders", partition: 1 }])
      metrics.lag("orders", 0, 0)
      assert.notMatch(yield* prometheusText, /^onceover_lag_records/m)
      metrics.lag("orders", 1, 5)
      assert.match(yield* prometheusText, /^onceover_lag_records\{.*\} 5$/m)
      metrics.forgetTopic("orders")
      assert.notInclude(yield* prometheusText, "orders")
    }))))

  it.effect("keeps 5,000 busy partitions and 500 groups below 0.5 MB", () =>
    isolated(Effect.scoped(Effect.gen(function*() {
      const metrics = yield* open
      const names = Array.from({ length: 500 }, (_, n) => `department.application.events-${n}`)
      for (const topic of names) {
        metrics.replicationLatency(topic, 1, 1, 1)
        for (let partition = 0; partition < 10; partition++) {
          metrics.recordsMirrored(topic, partition, 1e9, 1e12)
          metrics.lag(topic, partition, 100)
        }
      }
      metrics.lagSeconds(new Map(names.map((topic) => [topic, 0.125])))
      metrics.topicStates(names.map((topic) => ({ topic, state: "mirroring" })))
      metrics.groups(names.map((group) => ({ group, behind: 0, partitions: new Map([["synced", 10]]) })))
      assert.isBelow((yield* prometheusText).length, 500_000)
    }))))
})

describe("the process's metrics", () => {
  it.effect("report the version, memory, CPU time and event loop delay", () =>
    isolated(Effect.scoped(Effect.gen(function*() {
      yield* registerProcessMetrics("1.2.3")
      const text = yield* prometheusText
      const value = (name: string): number =>
        Number(seriesIn(text).find((line) => line.startsWith(`${name} `))?.split(" ")[1])
      assert.include(seriesIn(text), "onceover_build_info{version=\"1.2.3\"} 1")
      assert.isAbove(value("process_resident_memory_bytes"), 1_000_000)
      assert.isAbove(value("process_cpu_seconds_total"), 0)
      assert.isAtLeast(value("nodejs_eventloop_delay_seconds"), 0)
    }))))
})

it.effect("counts the findings of one code by their own severity, also if a risk stops a failover", () =>
  isolated(Effect.gen(function*() {
    const metrics = yield* makeFlowMetrics("f", "share")
    const judged = [["risk", "stops"], ["risk", "stops"], ["risk", "reported"], ["note", "allowed"]] as const
    const findings = judged.map(([severity, outcome]) => ({ ...HALF_MOVED.findings[0]!, severity, outcome }))
    metrics.failover({ ready: false, findings })
    assert.sameMembers((yield* prometheusText).match(/(?<=severity=").*/g)!, ["risk\"} 3", "note\"} 1"])
  })))
