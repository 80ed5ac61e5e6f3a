/** The bytes of the control records that end a local group's verdict. */
import { assert, it } from "vitest"
import {
  ANNOUNCED,
  planHandOver,
  planSeenHandOvers,
  planSynced,
  planWithheld,
  readStoredGroups
} from "../../src/flow/state/groups.ts"

it("keeps the bytes of announced and withheld offsets, and of hand-overs", () => {
  const announced = { partition: 1, sourceOffset: ANNOUNCED, targetOffset: ANNOUNCED }
  const withheld = {
    topic: "orders",
    partition: 1,
    position: 5,
    targetPartition: 1,
    targetPosition: 7,
    exact: true,
    metadata: "m"
  }
  assert.deepStrictEqual([
    planSynced({ group: "app", target: "copy", offsets: [announced] }),
    planWithheld({ group: "app", target: "copy", kind: "share", targetId: "id", offsets: [withheld] }),
    ...planHandOver(new Map(), "app", { command: "3", isLocal: false }),
    planSeenHandOvers("app", ["back 3 false"])
  ], [
    [`["synced","app","copy"]`, "[[1,-1,-1]]"],
    [
      `["withheld-offsets","app","copy"]`,
      `{"kind":"share","targetId":"id","offsets":[{"topic":"orders","partition":1,"position":5,"targetPartition":1,"targetPosition":7,"exact":true,"metadata":"m"}]}`
    ],
    [`["hand-over","app"]`, `{"command":"3","isLocal":false,"byPromotion":true}`],
    [`["seen-hand-overs","app"]`, `["back 3 false"]`]
  ])
})

it("reads a hand-over of 0.13.0 only if it leaves the group alone, because any other may be from a repair", () => {
  const read = (value: string) => readStoredGroups(new Map([[`["hand-over","app"]`, value]])).findHandOver("app")
  assert.deepStrictEqual(read(`{"command":"3","isLocal":true}`), { command: "3", isLocal: true })
  assert.isUndefined(read(`{"command":"3","isLocal":false}`))
  assert.isUndefined(read(`{"command":"at 1799000000000","isLocal":false}`))
})
