import { assert, describe, it } from "@effect/vitest"
import { type ProcessCensus, selectDeparted } from "../../../../src/service/takeOver.ts"

const lanes = { instance: "b", members: [], transactionalIds: ["b-0"], graceMs: 1_000 }
const records = new Map([["other", lanes]])
const GONE: ProcessCensus = { instance: "a", present: new Map(), before: records, after: records }
const unresponsive = { ...lanes, cause: "unresponsive" }
const unfenced = { ...unresponsive, transactionalIds: [] }

describe("selectDeparted", () => {
  it.each<[string, Partial<ProcessCensus>, ReadonlyArray<unknown>]>([
    ["selects a process that has left the election", {}, [unresponsive]],
    ["spares a member", { present: new Map([["other", { isAside: false }]]) }, []],
    ["spares a member that announces nothing", { present: new Map([["other", null]]) }, []],
    ["spares a process that has just started", { before: new Map() }, []],
    ["spares a process that has just stopped", { after: new Map() }, []],
    [
      "gives no grace period to a member that has stepped aside",
      { present: new Map([["other", { isAside: true }]]) },
      [{ ...lanes, cause: "aside", graceMs: 0 }]
    ],
    ["does not fence the leader's own instance", { instance: "b" }, [unfenced]],
    ["does not fence a restarted instance", { after: new Map([...records, ["successor", lanes]]) }, [unfenced]]
  ])("%s", (_, changes, expected) => {
    assert.deepStrictEqual<unknown>([...selectDeparted({ ...GONE, ...changes }).values()], expected)
  })
})
