import { inVirtualTime } from "../../../kit/virtualTime.ts"
import { assert, it } from "@effect/vitest"
import { Effect } from "effect"
import { makeRecoveryWorld } from "../recoveryWorld.ts"

const GROUPS = Array.from({ length: 500 }, (_, n) => `group-${n}`)

it("commits many groups over several connections, with no other request for each group", () =>
  inVirtualTime(Effect.gen(function*() {
    const { east, start, until, west } = yield* makeRecoveryWorld([], { "group.protocol": "consumer" })
    const consumeThrough = (letter: string) =>
      Effect.forEach(GROUPS, (id) => east.consumeThrough(id, "orders", letter), { concurrency: "unbounded" })
    yield* consumeThrough("a")
    yield* start
    yield* until(() => west.unread("group-99", "orders") === "bc")
    yield* Effect.sleep("5 seconds")
    const requests = []
    west.faults((request) => {
      requests.push(request)
      return { kind: "delay", requestMs: 5, responseMs: 5 }
    })
    yield* consumeThrough("b")
    yield* until(() => GROUPS.every((id) => west.unread(id, "orders") === "c"))
    const commits = requests.filter(({ apiName }) => apiName === "OffsetCommit")
    assert.lengthOf(commits, GROUPS.length)
    assert.isAbove(new Set(commits.map(({ purpose }) => purpose)).size, 1)
    assert.isBelow(requests.length - commits.length, GROUPS.length / 2)
  })))
