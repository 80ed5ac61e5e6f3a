/** Which commands wait for a process, and when their records are deleted. */
import { assert, it } from "vitest"
import {
  listFinishedCommands,
  listUnconfirmed,
  planConfirmation,
  planConfirmationRequest
} from "../../../../src/flow/state/confirmations.ts"
import { store } from "./records.ts"

const WAITING = [
  planConfirmationRequest("first", 0),
  planConfirmationRequest("second", 5_000),
  planConfirmation("first", "a")
]

const finish = (id: string | null, atMs: number) => store(WAITING, (records) => listFinishedCommands(records, id, atMs))

it("a command waits for each process that has not confirmed it", () => {
  assert.deepStrictEqual(["a", "b"].map((id) => listUnconfirmed(store(WAITING), id)), [["second"], ["first", "second"]])
})

it("a command that ends deletes its own records, and leaves those of one that still waits", () => {
  assert.deepStrictEqual([...finish("first", 6_000)], [WAITING[1]])
})

it("the records of an interrupted command are deleted after ten minutes", () => {
  assert.deepStrictEqual([...finish(null, 600_000)], WAITING)
  assert.deepStrictEqual([...finish(null, 600_001)], [WAITING[1]])
})
