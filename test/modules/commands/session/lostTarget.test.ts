/** The new primary dies between `promote` and `reverse`, while the old one still blocks writes. */
import { inVirtualTime } from "../../../kit/virtualTime.ts"
import { Effect } from "effect"
import { assert, describe, it } from "vitest"
import { installAcls } from "../../../kit/embedded/acls.ts"
import { runAclCommand } from "../../sync/acls/accessWorld.ts"
import { makeRecoveryWorld } from "../recoveryWorld.ts"

const WRITES = "shop WRITE topic orders"

const makePromotedWorld = Effect.gen(function*() {
  const world = yield* makeRecoveryWorld([], { topics: ["orders"], "sync.acls": "all", "standby.read.only": true })
  const acls = { east: installAcls(world.east), west: installAcls(world.west) }
  acls.east.add(`ALLOW ${WRITES}`, "DENY shop WRITE topic payroll")
  yield* world.catchUp
  yield* world.run("promote")
  assert.isFalse(acls.east.allows(WRITES))
  return { ...world, acls }
})

const listAclCommands = (printed: string) =>
  (printed.match(/(?<=^ +)kafka-acls\.sh .*/gm) ?? []).map((line) => line.replaceAll("'", "").split(" "))

describe("when the new primary is lost", () => {
  it("each command that changes the primary prints how to allow writes on the old one, and resume restores the standby later", () =>
    inVirtualTime(Effect.gen(function*() {
      const { acls, catchUp, east, follow, run, west } = yield* makePromotedWorld
      west.stopBroker(1)
      const [lift, resume] = (yield* run("promote --force", 1)).findings[0].remedies
      for (const line of ["resume", "retire", "reverse", "promote --force --to east"]) {
        const { progress } = yield* run(line, 1)
        assert.deepStrictEqual(listAclCommands(progress), [lift.command], progress)
      }
      for (const line of ["verify", "plan", "pause"]) {
        assert.notInclude(JSON.stringify(yield* run(line, 1)), "kafka-acls.sh", line)
      }
      runAclCommand(acls, lift.command)
      assert.isTrue(acls.east.allows(WRITES))
      assert.isTrue(acls.east.has("DENY shop WRITE topic payroll"))

      east.write("orders", "d")
      west.startBroker(1)
      yield* follow({ remedies: [resume] })
      yield* catchUp
      assert.deepStrictEqual([west.read("orders"), acls.west.allows(WRITES)], ["abcd", false])
    })))

  it("after reverse, a forced promotion removes the blocks, so no command advises to do that by hand", () =>
    inVirtualTime(Effect.gen(function*() {
      const { acls, run, west } = yield* makePromotedWorld
      yield* run("reverse")
      west.stopBroker(1)
      assert.isEmpty(listAclCommands((yield* run("resume", 1)).progress))
      yield* run("promote --force --to east")
      assert.isTrue(acls.east.allows(WRITES))
    })))
})
