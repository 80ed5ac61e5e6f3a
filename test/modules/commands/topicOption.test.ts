/** `--topic` names one topic. */
import { inVirtualTime } from "../../kit/virtualTime.ts"
import { assert, it } from "vitest"
import { Effect } from "effect"
import { makeRecoveryWorld } from "./recoveryWorld.ts"

it("a list in --topic is an unknown topic, and the error names the comma", () =>
  inVirtualTime(Effect.gen(function*() {
    const world = yield* makeRecoveryWorld(["audit"])
    const { progress } = yield* world.run("plan --topic orders,audit", 1)
    assert.match(progress, /without commas.*--topic orders --topic audit/)
  })))
