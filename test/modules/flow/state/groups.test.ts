/** What is stored about the applications' groups, and when it ends. */
import { assert, it } from "vitest"
import {
  planAcceptance,
  planAhead,
  planHandOver,
  planKeptGroups,
  planLocalVerdict,
  planRelease,
  planSeenHandOvers,
  planSynced,
  planWithheld,
  readStoredGroups
} from "../../../../src/flow/state/groups.ts"
import { store } from "./records.ts"

type Records = ReturnType<typeof store>

const VERDICT = { topic: "orders", partition: 0, cut: 0 }
const POSITION = { topic: "orders", partition: 0, offset: 5 }
const SYNCED = [{ partition: 0, sourceOffset: 3, targetOffset: 5 }]

const ahead = (offsets: ReadonlyArray<readonly [string, number]>) => (records: Records) =>
  planAhead(records, { group: "app", topic: "orders", offsets })

const handOver = (id: string, isLocal: boolean) => (records: Records) =>
  planHandOver(records, "app", { command: id, isLocal })

it("a group that is ahead is written only when that changes", () => {
  const step = ahead([["orders-0", 2]])
  assert.deepStrictEqual(readStoredGroups(store(step)).findAhead("app", "orders"), [["orders-0", 2]])
  assert.isEmpty(step(store(step)))
  assert.isEmpty(store(step, ahead([])))
  assert.isEmpty(ahead([])(store()))
})

it("an acceptance ends a group's verdict, and covers exactly the accepted offsets", () => {
  const groups = readStoredGroups(store(planLocalVerdict("app", VERDICT), planAcceptance("app", [POSITION])))
  assert.isUndefined(groups.findLocalVerdict("app"))
  const positions = [POSITION, { ...POSITION, offset: 4 }, { ...POSITION, offset: 6 }, { ...POSITION, partition: 1 }]
  assert.deepStrictEqual(positions.map((at) => groups.isAccepted("app", at)), [true, false, false, false])
})

it("a command can hand over a group that it has left alone, but only a later command can take that back", () => {
  const isLocal = (...steps: Parameters<typeof store>) => readStoredGroups(store(...steps)).findHandOver("app")?.isLocal
  assert.isFalse(isLocal(handOver("first", true), handOver("first", false)))
  assert.isFalse(isLocal(handOver("first", false), handOver("first", true)))
  assert.isTrue(isLocal(handOver("first", false), handOver("second", true)))
})

it("a release ends the verdict in its own direction only, and drops the withheld offsets", () => {
  const groups = readStoredGroups(store(
    planLocalVerdict("app", VERDICT),
    handOver("first", true),
    planWithheld({ group: "app", target: "orders", kind: "consumer", targetId: "copy-1", offsets: [] }),
    (records) => planRelease(records, "app", [POSITION])
  ))
  assert.isEmpty(groups.listLocalVerdicts())
  assert.isEmpty(groups.listWithheld())
  assert.deepStrictEqual(groups.findHandOver("app"), { command: "first", isLocal: true })
})

it("a group that is no longer synced is not ahead, and keeps its other records while either cluster has it", () => {
  const keep = (gone: ReadonlyArray<string>) =>
    store(
      planSynced({ group: "app", target: "orders", offsets: SYNCED }),
      planAcceptance("app", [POSITION]),
      planSeenHandOvers("app", ["first"]),
      ahead([["orders-0", 2]]),
      (records) => planKeptGroups(records, { synced: new Set(), gone: new Set(gone) })
    )
  const groups = readStoredGroups(keep(["other"]))
  assert.deepStrictEqual([groups.listAhead(), groups.findSynced("app", "orders")], [[], SYNCED])
  assert.isEmpty(keep(["app"]))
})
