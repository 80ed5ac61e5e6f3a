/** An entry of `failover.accept` either can apply, or is an error that says why not. */
import { assert, it } from "@effect/vitest"
import { Effect } from "effect"
import { aboutFlow, aboutGroup, aboutPrincipal, makeFinding } from "../../../src/flow/findings/finding.ts"
import { judgeFindings } from "../../../src/flow/findings/policy.ts"
import { load, minimal } from "../../kit/configFile.ts"

const loadEntries = (entries: unknown) =>
  load(minimal({}, { topics: ["orders"], groups: ["app.*", "console-consumer-.*"], "failover.accept": entries }))

it.effect("takes a topic, a group and a principal, as a list or with commas", () =>
  Effect.gen(function*() {
    const entries = ["partitions-differ:orders", "group-ahead:app:eu", "access-lost:User:alice"]
    for (const value of [entries, entries.join(", "), ["user-missing:User:CN=a,O=b"]]) {
      assert.deepStrictEqual((yield* loadEntries(value)).lines, [])
    }
  }))

it.effect.each([
  ["unread-records:app", "is about missing records"],
  ["differences:orders", "is about missing records"],
  ["group-ahed:app", "did you mean \"group-ahead\"?"],
  ["leader-missing:flow", "does not start with the code of a finding that can be accepted"],
  ["group-ahead", "names no group"],
  ["group-ahead: app", "without spaces"],
  ["group-ahead:app.*", "patterns are not supported"],
  ["access-lost:alice", "write access-lost:User:alice"],
  ["partitions-differ:east.orders", "selects no such topic"],
  ["group-ahead:billing", "groups does not select"],
  ["group-ahead:console-consumer-1", "groups.exclude leaves that group out"],
  ["groups-left-behind:app", "does not leave that group behind"]
])("rejects %s", ([entry, why]) =>
  Effect.gen(function*() {
    const { lines } = yield* loadEntries([entry])
    assert.lengthOf(lines, 1)
    assert.include(lines[0], `flows[0].failover.accept has "${entry}", `)
    assert.include(lines[0], why)
  }))

it("accepts only the finding with the entry's code and subject", () => {
  const accepted = ["sync-stalled:app", "access-lost:User:alice", "unread-records:app"]
  const judged = judgeFindings({ isStrict: true, accepted, allowed: [] }, [
    makeFinding("sync-stalled", aboutGroup("app"), "its group"),
    makeFinding("access-lost", aboutPrincipal("User:alice"), "its principal"),
    makeFinding("sync-stalled", aboutFlow("app"), "a flow of that name"),
    makeFinding("sync-stalled", aboutGroup("app2"), "another group"),
    makeFinding("group-split", aboutGroup("app"), "another code"),
    makeFinding("unread-records", aboutGroup("app"), "missing records")
  ])
  const passed = judged.filter(({ outcome }) => outcome !== "stops").map(({ message }) => message)
  assert.sameMembers(passed, ["its group", "its principal"])
})
