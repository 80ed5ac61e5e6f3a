/** `promote` names a group whose client would hand transaction markers to the application, and a way out. */
import { inVirtualTime } from "../../../kit/virtualTime.ts"
import { assert, describe, it } from "vitest"
import { Effect } from "effect"
import { composeFirstFile } from "../../../../src/commands/init/init.ts"
import { Client } from "../../../drill/client.ts"
import { listCodes, makeRecoveryWorld, watchVerdict, type World } from "../../commands/recoveryWorld.ts"

/** Returns the effect that makes the member leave. */
const joinAs = Effect.fnUntraced(function*({ east }: World, clientId: string) {
  const client = new Client(yield* east.cluster("test"))
  const member = yield* client.join("app", ["orders"])
  east.state.groups.get("app")!.members.get(member.memberId)!.clientId = clientId
  return client.leave("app", member)
})

describe("a client that hands markers to the application", () => {
  const KAFKA_GO = "shop@host-1 (github.com/segmentio/kafka-go)"

  const init = ({ east, west }: World, offsets: "translated" | "equal") => {
    const [source, target] = [east, west].map(({ bootstrap }) => ({
      address: bootstrap,
      alias: null,
      properties: null
    }))
    const request = { purpose: "migration", out: "unused.yaml", source, target, topics: null, offsets } as const
    return Effect.map(composeFirstFile(request, {}), ({ warnings }) => warnings.join("\n"))
  }

  it.each([
    [KAFKA_GO, "named"],
    ["kafka-python-2.0.2", "named"],
    ["kafka-python-1.4.7", "named"],
    ["kafka-python-2.2.3", "named"],
    ["kafka-python-2.0.6", "sound"],
    ["kafka-python-2.2.15", "sound"],
    ["consumer-app-1", "sound"],
    ["billing", "unknown"]
  ])("with the id %s is %s to init and check", (clientId, verdict) =>
    inVirtualTime(Effect.gen(function*() {
      const world = yield* makeRecoveryWorld()
      yield* joinAs(world, clientId)
      for (const text of [yield* init(world, "translated"), (yield* world.run("check")).flows[0].warnings.join("\n")]) {
        const said = [/group app reads with/, /hand transaction markers/].map((pattern) => pattern.test(text))
        assert.deepStrictEqual(said, [verdict === "named", verdict === "unknown"], text)
      }
      assert.notInclude(yield* init(world, "equal"), "marker")
    })))

  it("stops promote after its members have left, until the group has had others", () =>
    inVirtualTime(Effect.gen(function*() {
      const world = yield* makeRecoveryWorld()
      const runFor = Effect.fnUntraced(function*(clientId: string) {
        const leave = yield* joinAs(world, clientId)
        yield* Effect.scoped(Effect.andThen(world.start, Effect.sleep("20 seconds")))
        yield* leave
      })
      yield* runFor(KAFKA_GO)
      for (
        const [line, code] of [["promote", 1], ["promote --dry-run", 1], ["promote --force --dry-run", 0]] as const
      ) {
        assert.include((yield* world.run(line, code)).find("client-reads-markers", "app").message, "kafka-go")
      }
      yield* runFor("kgo")
      assert.isEmpty((yield* world.run("promote")).findings)
    })))

  it("keeps the flow from being ready, until the group has had other members", () =>
    inVirtualTime(Effect.gen(function*() {
      const world = yield* makeRecoveryWorld()
      const leave = yield* joinAs(world, KAFKA_GO)
      const awaitVerdict = yield* watchVerdict(world)
      assert.deepStrictEqual(listCodes(yield* awaitVerdict(false, ({ failover }) => failover.findings.length > 0)), [
        "client-reads-markers"
      ])
      assert.strictEqual((yield* world.run("check")).find("client-reads-markers", "app").outcome, "stops")
      yield* leave
      yield* joinAs(world, "kgo")
      yield* awaitVerdict(true)
    })))

  it("is remembered by a promote that has seen its members, and can be allowed", () =>
    inVirtualTime(Effect.gen(function*() {
      const world = yield* makeRecoveryWorld()
      yield* world.catchUp
      const leave = yield* joinAs(world, "kafka-python-2.0.2")
      assert.include(listCodes(yield* world.run("promote --wait 60s", 1)), "client-reads-markers")
      yield* leave
      const { find } = yield* world.run("promote --allow client-reads-markers")
      assert.strictEqual(find("client-reads-markers", "app").outcome, "allowed")
    })))
})
