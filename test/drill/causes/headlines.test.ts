/** Each code that can be a headline of `status` needs a cause in the drill's table, or a test that follows its remedy to its end. */
import { readFileSync } from "node:fs"
import { assert, it } from "vitest"
import { CATALOG, FINDING_CODES, type FindingCode } from "../../../src/catalog/catalog.ts"
import { needsAttention } from "../../../src/flow/status/problems.ts"
import { CAUSES } from "./table.ts"

type ByCode<A> = Partial<Record<FindingCode, A>>

/** Each of these tests meets the finding, does what its first remedy says, and then shows that the trouble has ended. */
const FOLLOWED: ByCode<readonly [file: string, test: string]> = {
  "acl-copy-deleted": ["modules/sync/acls/deletedCopies.long.test.ts", "for an hour by the time of day"],
  "acl-copy-missing": ["modules/sync/acls/deletedCopies.long.test.ts", "restores no ALLOW without its DENY"],
  "already-mirrored": ["integration/failover/minimalFile.release.test.ts", "and is exact once it is replaced"],
  "config-deletes-records": ["modules/integrity/differences/onlyCopies.long.test.ts", "until the operator decides"],
  "copy-refilling": ["modules/checks/guards/refill.long.test.ts", "keeps the flow from being ready until it is whole"],
  "deleted-keys": ["modules/checks/failover/keyFindings.long.test.ts", "is not deleted while a producer runs"],
  "group-ahead": ["modules/checks/failover/groupFindings.release.test.ts", "is rewound only if it was a test"],
  "group-not-movable": ["modules/commands/promote/dryRun.release.test.ts", "whose id belongs to a %s group"],
  "group-rereads": ["modules/commands/promote/groupMovedAgain.long.test.ts", "that the group has read on the source"],
  "group-unverified": ["modules/sync/mirrormaker/laggingGroups.long.test.ts", "reported until it has caught up"],
  "own-offsets-on-target": [
    "modules/sync/groups/twoWay.release.test.ts",
    "only the offsets that it has committed itself"
  ],
  "protection-incomplete": ["modules/sync/acls/protectionPlan.long.test.ts", "and opened once they are known"],
  "reload-rejected": ["modules/service/supervision/reload.test.ts", "is shown by every flow until a file is applied"],
  "unread-before-start": ["modules/sync/groups/afterTruncation.long.test.ts", "until the first remedy is followed"]
}

/** No test follows the remedy of these while they are the headline. */
const NOT_REACHED: ByCode<string> = {
  "differences": "The service has it only from the stored verdict of a leader that runs 0.12.0 or earlier.",
  "leader-missing": "The drill sees it only for seconds after an outage. Its remedy is to read the logs.",
  "offsets-unequal": "The drill sees it only under partition-blocked.",
  "padding-left": "It ends by itself, and the drill's padding is deleted before a check can find it.",
  "padding-pending": "It ends by itself, and the drill's padding is written before a screen can show it.",
  "processes-unknown": "It follows an outage of the target or control-topic-unusable, which then has the headline.",
  "producers-active": "The drill sees it only under records-past-cut.",
  "source-transaction-open": "The drill sees it only under partition-stalled.",
  "step-failed": "The drill sees it only under an outage or control-topic-unusable."
}

/** The other reasons why a flow cannot run appear under flow-failed, flow-not-running or flow-blocked. */
const canBeHeadline = (code: FindingCode): boolean => {
  const { headline, isOnlyInCommands, kind, severity } = CATALOG[code]
  return needsAttention({ code, severity }) && !isOnlyInCommands && (kind !== "run" || headline !== undefined)
}

const drilled = new Set<string>(Object.values(CAUSES).map(({ code }) => code))
const listed = [...Object.keys(FOLLOWED), ...Object.keys(NOT_REACHED)]

it("every code that can be a headline is drilled, followed by a test, or listed as not reached", () => {
  assert.deepStrictEqual(FINDING_CODES.filter((code) => canBeHeadline(code) && !drilled.has(code)), listed.toSorted())
})

it.each(Object.entries(FOLLOWED))("the test that follows the remedy of %s exists", (code, [file, test]) => {
  const source = readFileSync(new URL(`../../${file}`, import.meta.url), "utf8")
  assert.include(source, test)
  assert.include(source, `"${code}"`)
})
