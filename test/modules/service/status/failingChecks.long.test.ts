/** What the status of a running flow shows when one of its periodic checks fails. */
import { inVirtualTime } from "../../../kit/virtualTime.ts"
import { assert, it } from "vitest"
import { Effect } from "effect"
import { apiVersions } from "../../../../src/kafka/wire/messages/apiVersions.ts"
import { UNKNOWN_SERVER_ERROR } from "../../../../src/kafka/wire/protocol/errorCodes.ts"
import { makeRecoveryWorld, watchVerdict } from "../../commands/recoveryWorld.ts"

const test = (name: string, body) => it(name, () => inVirtualTime(Effect.gen(body)))

test("a check that fails briefly raises no alarm, and one that keeps failing is a cause until it succeeds", function*() {
  const world = yield* makeRecoveryWorld([], { "refresh.topics.interval.seconds": 5 })
  const untilVerdict = yield* watchVerdict(world)
  yield* untilVerdict(true)
  // A connection in virtual time has no handshake, so only the check of the features sends this request.
  const reject = () =>
    world.east.faults(({ apiKey }) =>
      apiKey === apiVersions.key
        ? { kind: "answer", response: { errorCode: UNKNOWN_SERVER_ERROR, apiKeys: [] } }
        : null
    )
  const countLines = () => world.log.filter((line) => line.includes("could not read the clusters' features")).length

  reject()
  yield* Effect.sleep("30 seconds")
  world.east.faults(() => null)
  yield* Effect.sleep("1 minute")
  assert.deepStrictEqual([(yield* untilVerdict(true)).summary.causes, countLines()], [[], 0])

  reject()
  const { summary } = yield* untilVerdict(true, (flow) => flow.summary.causes.length > 0)
  assert.deepStrictEqual(summary.causes.map(({ code, severity }) => [code, severity]), [["task-failed", "risk"]])
  assert.match(summary.causes[0].evidence.message, /^could not read the clusters' features: .*UNKNOWN_SERVER_ERROR/)
  world.east.faults(() => null)
  yield* untilVerdict(true, (flow) => flow.summary.causes.length === 0)
})

for (const [end, headline] of [["east", /^the source "east"/], ["west", /^the target "west"/]] as const) {
  test(`an outage of ${end} that makes the checks fail for minutes stays one cause`, function*() {
    const world = yield* makeRecoveryWorld([], { "refresh.topics.interval.seconds": 5 })
    const untilVerdict = yield* watchVerdict(world)
    yield* untilVerdict(true)
    world[end].stopBroker(1)
    yield* Effect.sleep("4 minutes")
    const { summary } = yield* untilVerdict(false)
    assert.lengthOf(summary.causes, 1)
    assert.match(summary.causes[0].headline, headline)
    assert.include(summary.causes[0].symptoms.map(({ code }) => code), "task-failed")
  })
}
