/** A dead process's transaction hangs in a topic that a transform routes to. Consumers of that topic must not wait forever. */
import { assert } from "@effect/vitest"
import { Effect } from "effect"
import { lastStableOffset } from "../../../kit/embedded/model/partitionLog.ts"
import type { PendingMarker } from "../../../kit/embedded/model/transaction.ts"
import { makeFlowWorld } from "../flowWorld.ts"
import { itVirtual } from "../../../kit/virtualTime.ts"

const OUT = "renamed.orders"
const isOfOut = ({ participant }: PendingMarker) => participant.kind === "partition" && participant.topic === OUT

itVirtual("the flow's leader process ends a hanging transaction in a routed topic", () =>
  Effect.gen(function*() {
    const world = yield* makeFlowWorld({
      transforms: "route",
      "transforms.route.type": "RegexRouter",
      "transforms.route.regex": "east\\.(.*)",
      "transforms.route.replacement": "renamed.$1"
    })
    world.east.createTopic("orders")
    world.append("orders", 0, "a")
    const log = () => world.west.log(OUT, 0)
    const allStable = () => lastStableOffset(log()) === log().endOffset
    yield* Effect.scoped(Effect.gen(function*() {
      yield* world.run
      yield* world.until("a", () => world.values(OUT).includes("a") && allStable())
      world.west.setMarkerDelay(null)
      world.append("orders", 0, "b")
      // "b" is in the log before its transaction ends. Only a decided transaction has a marker that can be lost.
      yield* world.until("the end of b's transaction", () => world.west.pendingMarkers().some(isOfOut))
      world.west.loseMarkers(isOfOut)
      world.west.setMarkerDelay(1)
      world.west.releaseMarkers()
    }))
    assert.isBelow(lastStableOffset(log()), log().endOffset)
    yield* world.run
    yield* world.until("readers to go on", allStable)
    const isLogged = (line: string) =>
      /renamed.orders-0 .* it was committed, and onceover has now written the marker/.test(line)
    yield* world.until("it to be said", () => world.lines.some(isLogged))
  }).pipe(Effect.scoped))
