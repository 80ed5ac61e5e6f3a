/** The state of each topic after a series of commands, and the order of commands that race. */
import { assert, describe, it } from "@effect/vitest"
import { planStates, readCommands, stopsMore } from "../../../../src/flow/state/flowCommands.ts"
import type { StateCommand } from "../../../../src/flow/state/topicStates.ts"
import {
  ControlCache,
  findVersion,
  listObsoleteVersions,
  proposeVersion
} from "../../../../src/flow/control/orderedRecords.ts"
import type { ControlRecord } from "../../../../src/flow/control/recordKind.ts"
import { PauseRecord } from "../../../../src/flow/state/commandRecords.ts"

type Step = readonly [command: StateCommand, topics?: ReadonlyArray<string>]

const propose = ({ records }: ControlCache, id: string, [command, topics]: Step): ControlRecord => {
  const current = findVersion(records)
  const change = { command, topics: topics ?? (command === "promote" ? ["a"] : []), isWholeFlow: topics === undefined }
  return proposeVersion(current, id, planStates(records, change, current.version + 1))
}

const read = (log: ReadonlyArray<ControlRecord>): ControlCache => {
  const cache = new ControlCache()
  for (const record of log) cache.add(record)
  return cache
}

const after = (...steps: ReadonlyArray<Step>) => {
  const cache = new ControlCache()
  steps.forEach((step, n) => cache.add(propose(cache, `command-${n}`, step)))
  return readCommands(cache.records)
}

const statesOf = (cache: ControlCache) => ["a", "b"].map(readCommands(cache.records).stateOf)

describe("a topic's state", () => {
  it.each<readonly [ReadonlyArray<Step>, string]>([
    [[["pause", ["a"]]], "paused mirroring"],
    [[["pause"], ["resume", ["a"]]], "mirroring paused"],
    [[["pause"], ["resume", ["a"]], ["pause"]], "paused paused"],
    [[["pause", ["a"]], ["resume"]], "mirroring mirroring"],
    [[["promote"]], "promoted paused"],
    [[["promote", ["a"]], ["pause"]], "promoted paused"],
    [[["promote", ["a"]], ["pause", ["a"]]], "promoted mirroring"],
    [[["promote"], ["resume", ["b"]]], "promoted mirroring"],
    [[["promote"], ["resume", ["a"]]], "mirroring paused"],
    [[["promote", ["a"]], ["pause"], ["resume"]], "mirroring mirroring"]
  ])("after %j is %s", (steps, expected) => {
    assert.strictEqual(["a", "b"].map(after(...steps).stateOf).join(" "), expected)
  })

  it("restarts the lanes only if another topic stops", () => {
    assert.isTrue(stopsMore(after(["pause"], ["resume", ["a"]]), after(["pause"])))
    assert.isTrue(stopsMore(after(["pause", ["a"]]), after(["pause"])))
    assert.isTrue(stopsMore(after(), after(["promote", ["a"]])))
    assert.isFalse(stopsMore(after(["pause", ["a"]]), after(["promote", ["a"]])))
    assert.isFalse(stopsMore(after(["pause"]), after(["pause"], ["resume", ["a"]])))
  })
})

describe("of two commands that propose the same version", () => {
  const [first, second] = [
    propose(read([]), "first", ["promote", ["a"]]),
    propose(read([]), "second", ["pause", ["b"]])
  ]

  it("the first in the log wins", () => {
    assert.deepStrictEqual(statesOf(read([first, second])), ["promoted", "mirroring"])
    assert.deepStrictEqual(statesOf(read([second, first])), ["mirroring", "paused"])
    assert.deepStrictEqual(findVersion(read([first, second]).records).commands, ["first"])
  })

  it("the loser has no effect, even if it arrives late or compaction has removed the winner", () => {
    const third = propose(read([first]), "third", ["pause", ["a"]])
    const obsolete = listObsoleteVersions(read([first, third]).records)
    assert.lengthOf(obsolete, 1)
    for (const log of [[first, third, ...obsolete, second], [second, third]]) {
      assert.deepStrictEqual(statesOf(read(log)), ["promoted", "mirroring"])
      assert.deepStrictEqual(findVersion(read(log).records).commands, ["first", "third"])
    }
  })

  it("a delayed plain record does not undo a later command", () => {
    const resume = propose(read([second]), "resume", ["resume", ["b"]])
    assert.deepStrictEqual(statesOf(read([second, resume, PauseRecord.make(["b"], true)])), ["mirroring", "mirroring"])
  })
})
