/**
 * Canaries: a deliberate bug for each invariant, which the drill must detect. They are applied in memory, so src has no test
 * switches. After a refactoring, update a patch that no longer matches so that it plants the same bug.
 */
import type { Patch } from "./hooks.ts"
import type { Violation } from "./oracle.ts"

export interface Canary extends Patch {
  readonly invariant: Violation["invariant"]
  /** Where the search starts: the seed that last detected the bug, and its theme. */
  readonly seed: number
  readonly theme: string
}

export const CANARIES: Readonly<Record<string, Canary>> = {
  "passes-the-cut": {
    invariant: 1,
    file: "mirror/offsets/searches.ts",
    find: /cut === undefined \? Infinity/,
    replace: "true ? Infinity",
    seed: 74,
    theme: "failover"
  },
  "commits-early-offsets": {
    invariant: 2,
    file: "mirror/sync/groupSync.ts",
    find: /\.\.\.request\.target, \.\.\.commit/,
    replace: "$&, offset: Math.max(0, commit.offset - 2)",
    seed: 38,
    theme: "failover"
  },
  "syncs-promoted-groups": {
    invariant: 3,
    file: "mirror/commands/topicStates.ts",
    find: /promoted: \[\]/,
    replace: `promoted: ["groups"]`,
    seed: 48,
    theme: "failover"
  },
  "deletes-despite-a-cut": {
    invariant: 4,
    file: "mirror/sync/deletions.ts",
    find: /const cuts = listCuts\(records\)/,
    replace: "const cuts = []",
    seed: 151,
    theme: "deletion"
  },
  "adopts-archived-records": {
    invariant: 6,
    file: "mirror/ledger/prepare.ts",
    find: /rangeSet\(listRedelivered\(records, at\)\)/,
    replace: "[]",
    seed: 7861,
    theme: "blocked"
  },
  "promotes-despite-a-refusal": {
    invariant: 5,
    file: "tools/promote/promote.ts",
    find: /if \(!force && !dryRun/,
    replace: "if (false && !dryRun",
    seed: 38,
    theme: "failover"
  },
  "advises-the-wrong-skip": {
    invariant: 6,
    file: "mirror/commands/commandText.ts",
    find: /String\(value\)/,
    replace: `String(name === "offset" ? value - 1 : value)`,
    seed: 21,
    theme: "blocked"
  }
}
