import { assert, describe, it } from "@effect/vitest"
import { Effect } from "effect"
import { alterGroupOffsets } from "../../../../src/kafka/admin/groups.ts"
import { readCommands } from "../../../../src/flow/state/flowCommands.ts"
import { type GroupOffset, toBlankOffset } from "../../../../src/sync/groups/groupOffset.ts"
import { UnchangedOffsets } from "../../../../src/sync/groups/unchangedOffsets.ts"
import { makeEmbedded } from "../../../kit/embedded/embedded.ts"
import { withJumpingClock } from "../../../kit/jumpingClock.ts"

const AT = { topic: "orders", partition: 0 }
const GROUP = { id: "app", kind: "consumer", protocolType: "", isClassic: true, empty: true, broker: 0 } as const
const SYNCED: GroupOffset = {
  ...toBlankOffset(GROUP, AT, AT),
  position: 7,
  targetPosition: 1,
  targetCurrent: 1,
  targetCommitted: 1,
  exact: true,
  state: "synced",
  rereads: 0
}

/** A pass has found source offset 7 synced as offset 1. */
const makeWorld = Effect.fnUntraced(function*(jump: (ms: number) => void) {
  const west = yield* makeEmbedded()
  west.createTopic("orders")
  west.append("orders", 0, [{ value: "a" }, { value: "b" }, { value: "c" }])
  const target = yield* west.cluster("flow")
  const commit = (offset: number) => alterGroupOffsets(target, "app", "consumer", [{ ...AT, offset, metadata: "" }])
  yield* commit(1)
  const commands = { ...readCommands(new Map()) }
  const topic = { source: "orders", sourceId: "first", target: "orders", partitions: 1 }
  const onSource = { ...AT, offset: 7, metadata: "" }
  const unchanged = new UnchangedOffsets(target, () => commands)
  const offsets = new Map([["app", new Map([["orders-0", onSource]])]])
  const split = Effect.suspend(() => unchanged.split([topic], offsets))
  yield* split
  unchanged.remember([SYNCED])
  return { commands, commit, jump, offsets, onSource, split, topic, unchanged, west }
})

const CHANGES: Readonly<Record<string, (world: Effect.Success<ReturnType<typeof makeWorld>>) => unknown>> = {
  "the group is reset on the source": ({ onSource }) => onSource.offset = 6,
  "its commit metadata changes": ({ onSource }) => onSource.metadata = "new",
  "the group commits on the target": ({ commit }) => commit(2),
  "retention passes it on the target": ({ west }) => west.deleteRecords("orders", 0, 2),
  "the source topic is recreated": ({ topic }) => topic.sourceId = "second",
  "a replay is requested": ({ commands }) => commands.replays = "orders 1",
  "the group has moved": ({ commands }) => commands.hasMoved = () => true,
  "it was found to be early": ({ unchanged }) => unchanged.remember([{ ...SYNCED, exact: false }]),
  "the mirror had not reached it": ({ unchanged }) => unchanged.remember([{ ...SYNCED, rereads: 2 }]),
  "it has a second target topic": ({ unchanged }) => unchanged.remember([SYNCED, { ...SYNCED, targetTopic: "old" }]),
  "a minute has passed": ({ jump }) => jump(60_000)
}

describe("group sync leaves out a synced offset", () => {
  for (const [what, change] of Object.entries(CHANGES)) {
    it.live(`until ${what}`, () =>
      withJumpingClock((jump) =>
        Effect.gen(function*() {
          const world = yield* makeWorld(jump)
          assert.deepStrictEqual(yield* world.split, { kept: [SYNCED], changed: new Map() })
          const result = change(world)
          if (Effect.isEffect(result)) yield* result
          assert.deepStrictEqual(yield* world.split, { kept: [], changed: world.offsets })
        }), { passes: true }))
  }
})
