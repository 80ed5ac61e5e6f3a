/**
 * Canaries: deliberate bugs that the simulation must detect. Most are patches that are applied to the ledger's source when it is
 * loaded. After a refactoring, update a patch that no longer matches so that it plants the same bug.
 */
import { Effect } from "effect"
import { createRequire } from "node:module"
import type { Ordering } from "../../src/mirror/sources/delivery.ts"
import type * as Hooks from "./patchHooks.ts"

export interface Mutations {
  readonly patches?: ReadonlyArray<Hooks.Patch>
  /** Wraps the port through which a lane keeps partition order (R15). */
  readonly ordering?: (ordering: Ordering) => Ordering
}

const patch = (file: string, find: RegExp, replace: string) => ({ patches: [{ file, find, replace }] })

/** The `return` of the function that compares a marker's epoch with an entry's. */
const MARKER_RULE = /return (?=.*=== 2 \?)/

const PRODUCER = "../producer/transactionalProducer.ts"
const RENEWAL = "../producer/renewEpoch.ts"

/** No bug: lanes evict all records that wait, which they otherwise do only above many megabytes. */
const EVICT = { file: "../../mirror/queue.ts", find: /const WAITING_FACTOR = .*/, replace: "const WAITING_FACTOR = 0" }

export const MUTATIONS: Readonly<Record<string, Mutations>> = {
  // Commits without checking for conflicts. Duplicates.
  W1: patch("ledgerTransaction.ts", /while \(true\)/, "return null; $&"),
  // Ignores an earlier undecided entry. Duplicates.
  W2: patch("rules.ts", /undecided\.length === 0/, "true"),
  // Acknowledges on the source although the commit is not confirmed. Loss.
  W3: patch("ledgerTransaction.ts", /yield\* [\w.#]+\.commit\b/, `($&, { kind: "committed" })`),
  // Starts to read the ledger at its end. Duplicates.
  W4: patch("reader.ts", /\.start(?=\)\s+const \w+ = new )/, ".end"),
  // Matches markers to entries by producer id alone. Loss.
  W5: patch("ledgerState.ts", MARKER_RULE, "return true; $&"),
  // Matches markers to entries by equal epoch. Entries are never decided.
  W5b: patch("ledgerState.ts", MARKER_RULE, "return entry.epoch === epoch; $&"),
  // Replaces the done offsets with a snapshot instead of merging it. Duplicates.
  W6: patch("ledgerState.ts", /for \(.* of slots\)/, "this.#done.clear(); $&"),
  // Prunes before the last stable offset has passed the snapshot, and commits although unread entries were pruned.
  // Duplicates. It takes both bugs, because either rule alone is sufficient.
  W7: {
    patches: [
      { file: "snapshots.ts", find: /yield\* .*\.lastStable.*/, replace: "" },
      { file: "ledgerTransaction.ts", find: /const pruned = \(\) =>/, replace: "$& false &&" }
    ]
  },
  // Prunes undecided entries. Duplicates.
  W7b: patch("ledgerState.ts", /Math\.min\((this\.#\w+),/, "$1 ?? $&"),
  // Prunes without writing a snapshot. Duplicates.
  W7s: patch("snapshots.ts", /const at =/, "return yield* this.#prune(content.decidedBelow); $&"),
  // Treats other lanes' undecided entries as its own. Duplicates.
  W8: patch("rules.ts", /!isOwn\(/, "false && $&"),
  // Aborts and retries instead of waiting for an undecided entry. Livelock.
  W10: patch("rules.ts", /kind: "wait",/, `kind: "abort", claim: claims[0], committed: undecided[0].done.ranges,`),
  // Also waits for later entries. Deadlock.
  W11: patch("rules.ts", /\.offset < \w+/, ".offset >= 0"),
  // Fences immediately. Livelock.
  W12: patch("fencing.ts", /(?<=new \w+\()options\.\w+Ms/, "0"),
  // Does not wait for earlier offsets. Out of order.
  W13: {
    ordering: (real) => ({ ...real, progressOf: (at) => ({ ...real.progressOf(at), isBypassed: () => true }) })
  },
  // Treats missing offsets as empty without reading them. Out of order.
  W14: {
    ordering: (real) => ({
      ...real,
      fetch: (...request) => Effect.map(real.fetch(...request), (found) => found && { ...found, batches: [] })
    })
  },
  // Never fetches by offset, so it waits for records that the group does not deliver. Deadlock.
  W15: { ordering: (real) => ({ ...real, fetch: () => Effect.succeed(null) }) },
  // Passes compacted offsets without committing them, so a member that acquired them earlier writes them late.
  W16: patch("../../mirror/sequencer.ts", /compactedOffsets\(fetched\)/, "[]"),
  // Keeps running after it has read a replay, so it writes and acknowledges into the new generation. Duplicates or loss.
  W17: patch("reader.ts", /if \(generationSum > /, "if (false && generationSum > "),
  // Merges a new generation into the previous one. The replayed records count as done, and are lost.
  W18: patch("ledgerState.ts", /known === undefined \|\| rise > 0/, "known === undefined"),
  // Writes records that other lanes have passed because the source deleted them. Out of order.
  W19: patch("../../mirror/sequencer.ts", /if \(late\.length === 0\)/, "if (true)"),
  evict: { patches: [EVICT] },
  // Writes evicted offsets without their records. Loss.
  W20: {
    patches: [EVICT, { file: "../../mirror/queueItem.ts", find: /, isEvicted: true/, replace: "" }]
  },
  // Keeps the epoch for the next transaction, which a repeated marker then ends. Duplicates or loss.
  W21: patch(PRODUCER, /return !isProtected &&/, "return false &&"),
  // Takes transaction version 2 for proof that the brokers reject repeated markers.
  W22: patch(PRODUCER, / && this\.#features\.rejectsRepeatedMarkers/, ""),
  // Renews the epoch only after an abort. A repeated commit marker in the ledger alone still loses records.
  W23: patch(PRODUCER, /endedInEpoch !== null/, "endedInEpoch?.commit === false"),
  // Renews the epoch however long ago the producer last had the transactional id. Aborts a successor's transaction.
  W24: patch(RENEWAL, /const PROOF_MS = .*/, "const PROOF_MS = Infinity"),
  // Takes the target's transaction version for that of a hanging transaction, which then gets the next transaction's outcome.
  W25: patch("hangingOutcome.ts", /determineVersion\(transaction, evidence\)/, "evidence.defaultVersion"),
  // Aborts with EndTxn although a Produce may still arrive. Duplicates, or a transaction that stays open.
  W26: patch(PRODUCER, /added !== undefined &&/, "false &&"),
  // Takes every offset that the share group has passed for mirrored. Loss without the ledger.
  U1: patch("../../progress/repair/backlog.ts", /if \(this\.#awaitsRestart\(at\)\) return/, "if (true) return"),
  // Commits a KIP-1289 repair without reading the offset map again. Duplicates.
  U2: patch("../kip1289Repair.ts", /isOvertaken \|\|=/, "isOvertaken &&="),
  // Takes any last batch of the target for its own, and so continues after a foreign record. Loss.
  E1: patch("../../integrity/equal/targetLogs.ts", /last === null \|\| isEqual\(last\)/, "true"),
  // Writes after an idle period without reading the target's end. Shifted.
  E1b: patch("../../integrity/equal/append.ts", /yield\* owned\.confirmEnds\(open\)/, ""),
  // Sends several batches at once although the broker may have no producer state. Shifted.
  E2: patch("../../integrity/equal/append.ts", /const hasState =/, "$& true ||"),
  // Uses a producer id of its own in each process. Shifted, or blocked.
  E2b: patch(
    "../../integrity/equal/append.ts",
    /const \{ producerId \} = options/,
    "const producerId = parseInt(options.purpose.replace(/\\D/g, \"\"))"
  ),
  // Does not check where a batch has landed. Loss.
  E3: patch("../../integrity/equal/append.ts", /response\.baseOffset !== offset/, "false")
}

export const mutationsOf = (name: string): Mutations => {
  const found = MUTATIONS[name]
  if (found === undefined) throw new Error(`There is no canary ${name}`)
  return found
}

/** Imports a module with a canary's patches applied to the ledger code that it loads. */
export const importWithCanary = async <Module>(name: string, module: URL): Promise<Module> => {
  // `require` bypasses vitest's module runner, which does not call Node's hooks.
  const { importPatched } = createRequire(import.meta.url)("./patchHooks.ts") as typeof Hooks
  return await importPatched(module, name, mutationsOf(name).patches ?? []) as Module
}
