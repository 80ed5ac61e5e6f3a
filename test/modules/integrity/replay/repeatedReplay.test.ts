/** A replay that is advised works as it is printed, although the topic has been replayed before. */
import { assert, describe, it } from "vitest"
import { Effect } from "effect"
import { makeRecoveryWorld } from "../../commands/recoveryWorld.ts"
import { inVirtualTime } from "../../../kit/virtualTime.ts"

/** The first command in a text, without the program's name and the file. */
const findPrinted = (text: string): string => /onceover (\w+) \S+(.*)/.exec(text)!.slice(1).join("")

describe("a full replay that is advised after an earlier one", () => {
  it("mirrors the topic again if replay --dead-letters is refused", () =>
    inVirtualTime(Effect.gen(function*() {
      const settings = {
        "errors.deadletterqueue.topic.name": "dead",
        "on.record.refused": "deadletter",
        "delivery.guarantee": "at-least-once"
      }
      const { catchUp, run, west } = yield* makeRecoveryWorld([], settings)
      yield* catchUp
      for (const expected of ["abcabc", "abcabcabc"]) {
        yield* run(findPrinted((yield* run("replay --topic orders --dead-letters --yes", 1)).progress))
        yield* catchUp
        assert.strictEqual(west.read("orders"), expected)
      }
    })))

  it("completes a target topic whose name was changed and restored", () =>
    inVirtualTime(Effect.gen(function*() {
      const { catchUp, configure, east, run, west } = yield* makeRecoveryWorld()
      yield* catchUp
      yield* run("replay --topic orders --from earliest --yes")
      yield* catchUp
      east.write("orders", "d")
      yield* configure({ "topic.mapping": { orders: "other" }, "on.target.renamed": "continue" })
      yield* catchUp
      yield* configure({ "topic.mapping": {}, "on.target.renamed": undefined })
      yield* run(findPrinted((yield* Effect.flip(catchUp)).message))
      yield* catchUp
      assert.strictEqual(west.read("orders"), "abcabcabcd")
    })))
})
