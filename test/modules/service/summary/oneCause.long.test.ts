/** One cause is one problem, in the log and in the summary, on the file that `init` writes. */
import { inVirtualTime } from "../../../kit/virtualTime.ts"
import { assert, it } from "vitest"
import { Effect } from "effect"
import { listOffsets } from "../../../../src/kafka/wire/messages/listOffsets.ts"
import { offsetCommit } from "../../../../src/kafka/wire/messages/offsetCommit.ts"
import * as codes from "../../../../src/kafka/wire/protocol/errorCodes.ts"
import { makeRecoveryWorld, watchVerdict } from "../../commands/recoveryWorld.ts"
import { findStalls } from "../../../../src/checks/failover/readiness/serviceFindings.ts"
import { makeFlowState } from "../../flow/status/flowStates.ts"
import { rejectWrites } from "../../../kit/embedded/rejectWrites.ts"

const test = (name: string, body) => it(name, () => inVirtualTime(Effect.gen(body)))

/** Responds to each partition of these requests with an error. */
const rejectAll = ({ key }, errorCode: number) => ({ apiKey, request }) => {
  if (apiKey !== key) return null
  const partitions = [{ partitionIndex: 0, errorCode }]
  return { kind: "answer", response: { topics: request.topics.map((topic) => ({ ...topic, partitions })) } }
}

test("a sync that fails for many groups has one headline, and a few lines that count them", function*() {
  const world = yield* makeRecoveryWorld([], { "sync.group.offsets.interval.seconds": 10 })
  const groups = Array.from({ length: 40 }, (_, n) => `team-${n}`)
  const consume = (letter: string) => Effect.forEach(groups, (id) => world.east.consumeThrough(id, "orders", letter))
  yield* consume("a")
  const untilVerdict = yield* watchVerdict(world)
  yield* untilVerdict(true)
  world.log.length = 0
  world.west.faults(rejectAll(offsetCommit, codes.GROUP_AUTHORIZATION_FAILED))
  yield* consume("b")
  const { summary } = yield* untilVerdict(false, ({ failover }) => failover.findings.length >= groups.length)
  assert.deepStrictEqual(summary.causes.map(({ headline }) => headline), [
    `the offsets of groups team-0, team-1 and 38 more on "west" are out of date`
  ])
  world.west.faults(() => null)
  yield* untilVerdict(true)
  const lines = world.log.filter((line) => line.includes("team-"))
  // The task reports at once, and the failover check once the groups are out of date.
  assert.deepStrictEqual(lines.map((line) => /has ended/.test(line)), [false, false, true, true], lines.join("\n"))
  for (const line of lines) assert.match(line, /40 groups \(team-\d+, team-\d+, team-\d+ and 37 more\)/)
})

it("a slow pass of group sync is one finding, and a group that it could not sync is another", () => {
  const state = makeFlowState()
  const task = state.taskAges.add("groups", 5_000, 0)
  const pass = (startedAtMs: number) => {
    task.passStartedAtMs = startedAtMs
    const states = [["a", "synced"], ["b", "synced"], ["denied", "failed"]]
    state.taskAges.recordGroups(states.map(([group, one]) => ({ group, behind: 0, partitions: new Map([[one, 1]]) })))
  }
  pass(0)
  task.succeededAtMs = 0
  // This pass has synced its groups after two minutes, and has yet to end.
  pass(5_000)
  const view = { file: "file", flow: { offsetCommitIntervalMs: 0 }, state, groups: () => [] }
  assert.deepStrictEqual(findStalls(view, 125_000).map(({ subject }) => subject.name), ["flow", "denied"])
})

test("a source that responds with an error is neither unreachable nor a reason for --force", function*() {
  const world = yield* makeRecoveryWorld()
  const untilVerdict = yield* watchVerdict(world)
  yield* untilVerdict(true)
  world.east.faults(rejectAll(listOffsets, codes.KAFKA_STORAGE_ERROR))
  const { summary } = yield* untilVerdict(false, ({ failover }) => failover.findings[0].code === "lag-unknown")
  assert.match(summary.causes[0].evidence.message, /KAFKA_STORAGE_ERROR/)
  assert.notMatch(
    JSON.stringify([summary.causes[0].headline, summary.failover, summary.nextSteps]),
    /force|network|reach/
  )
})

const churn = (protocol: string) =>
  function*() {
    const world = yield* makeRecoveryWorld([], { "refresh.topics.interval.seconds": 5, "group.protocol": protocol })
    const { status } = yield* world.start
    yield* world.until(() => Effect.runSync(status).flows[0].failover?.ready === true)
    for (let step = 0; step < 12; step++) {
      world.east.write(`project-${step}`, "abc")
      yield* world.east.consumeThrough(`readers-${step}`, `project-${step}`, "b")
      // The lifetimes vary, so that a deletion meets each task at another point.
      for (const old of [step - 1, step - 4].filter((n, index) => n >= 0 && n % 2 === index)) {
        world.east.state.groups.delete(`readers-${old}`)
        world.east.remove(`project-${old}`)
      }
      for (let second = 0; second < 7 + step % 5; second++) {
        yield* Effect.sleep("1 second")
        const [{ failover, summary }] = (yield* status).flows
        assert.deepStrictEqual([failover?.ready, summary.causes], [true, []], `step ${step}\n${world.log.join("\n")}`)
      }
    }
  }

for (const protocol of ["share", "consumer"]) {
  test(`a flow stays ready and without a headline while topics and groups come and go (${protocol})`, churn(protocol))
}

const FAULTS = {
  "1 partition is blocked (orders-0)": ({ east, west }) => {
    rejectWrites(west, "orders", codes.TOPIC_AUTHORIZATION_FAILED)
    east.write("orders", "d")
  },
  "the copy of topic orders on \"west\" may be damaged": ({ west }) =>
    west.configure("topic", "orders", { "cleanup.policy": "compact" }),
  "a client has written to topic orders on the standby \"west\"": ({ west }) => west.write("orders", "x")
}

for (const [expected, inject] of Object.entries(FAULTS)) {
  test(`a fault that lasts has the one headline "${expected}"`, function*() {
    const world = yield* makeRecoveryWorld()
    const untilVerdict = yield* watchVerdict(world)
    yield* untilVerdict(true)
    inject(world)
    yield* Effect.sleep("100 seconds")
    const { summary } = yield* untilVerdict(false)
    assert.deepStrictEqual(summary.causes.map(({ headline }) => headline), [expected], JSON.stringify(summary.causes))
  })
}
