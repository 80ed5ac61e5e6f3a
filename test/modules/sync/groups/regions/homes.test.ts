/** Which flow of a two-way topic syncs a group. */
import { assert, it } from "vitest"
import { readCommands } from "../../../../../src/flow/state/flowCommands.ts"
import { planFoundHome, planMovedHome } from "../../../../../src/flow/state/homes.ts"
import { findHome, maySync } from "../../../../../src/sync/groups/homes.ts"

const claim = (turn: number) => planFoundHome("app", "t", { turn, at: "source" })
const move = (turn: number) => planMovedHome("app", "t", turn)

const toSnapshot = (own, ofPartner) => ({
  records: new Map<string, string>(own),
  pairs: new Map([["t", { partner: "back", records: new Map(ofPartner), hasHomes: true }]])
})

it.for([
  ["neither flow has stored one", [], [], "unknown"],
  ["this flow has claimed it", [claim(0)], [], "source"],
  ["the partner has claimed it", [], [claim(0)], "target"],
  ["it has moved away", [claim(0), move(1)], [], "target"],
  ["it has moved back", [claim(0), move(1)], [claim(1), move(2)], "source"],
  ["a slow pass has claimed it after a move", [move(1), claim(1)], [], "target"],
  ["both flows were promoted by force", [move(2)], [move(2)], "tied"]
])("a group's home, if %s", ([, own, ofPartner, expected]) => {
  assert.strictEqual(findHome(toSnapshot(own, ofPartner), "app", "t")?.at, expected)
})

it("a pass may commit only in the turn that it has read, and once that is stored", () => {
  const mayCommit = (read, now) => maySync(toSnapshot(read, []), readCommands(new Map(now)), "app", "t")
  assert.isTrue(mayCommit([claim(0)], [claim(0)]))
  assert.isTrue(mayCommit([], [claim(0)]))
  assert.isFalse(mayCommit([], []))
  assert.isFalse(mayCommit([claim(0)], [claim(0), move(1)]))
  assert.isFalse(mayCommit([claim(0)], [move(1), claim(2)]))
})
