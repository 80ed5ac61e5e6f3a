/** Deliberate bugs that the oracle must detect. They are applied in memory, so src has no test switches. */
import type { Patch } from "../drill/hooks.ts"
import type { Rule } from "./oracle.ts"

export interface Canary extends Patch {
  readonly rule: Rule
  /** A scene in cases.ts, or a refusal of the drill's, that passes without the bug. */
  readonly scene: string
  /** Further changes, if the product has several guards against the bug. */
  readonly more?: ReadonlyArray<Patch>
}

export const CANARIES: Readonly<Record<string, Canary>> = {
  "unannounced-change": {
    rule: "check announces each change",
    file: "commands/check/check.ts",
    find: /sortChanges\(changes\)/,
    replace: `$&.filter(({ kind }) => kind !== "add-partitions")`,
    scene: "smaller-copy"
  },
  "refusal-only-in-run": {
    rule: "run mirrors",
    file: "service/steps/protection.ts",
    find: /if \(deadLetterVeto !== null\)/,
    replace: `if (!flow.isFailoverEnabled) return yield* new FlowStopped({ what: "refused" }); $&`,
    scene: "smaller-copy"
  },
  "real-keys-in-tombstones": {
    rule: "check refuses by name",
    file: "config/masks.ts",
    find: /only\?\.negate === true/,
    replace: "false",
    more: [{
      file: "mirror/transforms/closedChain.ts",
      find: /keyMasks\.length > 0 && !hasMaskedKey/,
      replace: "false"
    }],
    scene: "real-keys-in-tombstones"
  }
}
