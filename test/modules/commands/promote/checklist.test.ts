/** The checklist of `promote` has only the steps that the site needs. */
import { inVirtualTime } from "../../../kit/virtualTime.ts"
import { assert, it } from "@effect/vitest"
import { Effect } from "effect"
import { installAcls } from "../../../kit/embedded/acls.ts"
import { makeRecoveryWorld } from "../recoveryWorld.ts"

it("the checklist mentions passwords only if the source has SCRAM users", () =>
  inVirtualTime(Effect.gen(function*() {
    const { catchUp, east, run, west } = yield* makeRecoveryWorld()
    const both = [installAcls(east), installAcls(west)]
    yield* catchUp
    assert.notInclude((yield* run("promote --dry-run")).flows[0].checklist.join(), "SCRAM")
    for (const { users } of both) users.add("shop")
    assert.include((yield* run("promote")).flows[0].checklist.join(), "SCRAM passwords are not mirrored")
  })))
