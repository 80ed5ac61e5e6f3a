/** However many topics and groups users delete, the service shows a few findings about them. */
import { assert, it } from "vitest"
import { DELETION_NOTE_MS, DeletionDigest } from "../../../../../src/checks/failover/readiness/deletionDigest.ts"
import { aboutGroup, aboutTopic, makeFinding } from "../../../../../src/flow/findings/finding.ts"
import { judgeFindings } from "../../../../../src/flow/findings/policy.ts"

const topicGone = (name: string) => makeFinding("source-topic-gone", aboutTopic(name), name)
const groupGone = (name: string) => makeFinding("group-only-on-target", aboutGroup(name), name)

const makeCheck = (accepted: ReadonlyArray<string> = []) => {
  const digest = new DeletionDigest("a.yaml", "flow")
  return (atMs: number, found, locations = { topics: [], groups: [] }) =>
    digest.apply({ atMs, locations, findings: judgeFindings({ isStrict: true, accepted, allowed: [] }, found) })
      .findings.map(({ message }) => message)
}

it("shows each note until it expires, and a failed check does not bring it back", () => {
  const check = makeCheck()
  const both = [topicGone("a"), topicGone("b")]
  assert.deepStrictEqual(check(0, [topicGone("a")]), ["a"])
  assert.deepStrictEqual(check(DELETION_NOTE_MS - 1, both), ["b. The same applies to a"])
  assert.deepStrictEqual(check(DELETION_NOTE_MS, both), ["b"])
  check(DELETION_NOTE_MS + 1, [], null)
  assert.deepStrictEqual(check(2 * DELETION_NOTE_MS, both), [])
})

it("keeps warning about deleted groups for a week, names the newest, and leaves an accepted one apart", () => {
  const check = makeCheck(["group-only-on-target:g0"])
  const groups = Array.from({ length: 168 }, (_, n) => groupGone(`g${n}`))
  const shown = groups.map((_, n) => check(n * 3_600_000, groups.slice(0, n + 1))).at(-1)
  assert.deepStrictEqual(shown, [
    "g0",
    "g167",
    "g166",
    "g165",
    "g164. The same applies to g163, g162, g161 and 160 more"
  ])
})
