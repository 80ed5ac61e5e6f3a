/** Sets the offsets of a flow's own group, which several processes may try at once. */
import { Effect } from "effect"
import type { Cluster } from "../wire/cluster.ts"
import type { WireError } from "../wire/errors.ts"
import type { GroupKind, GroupPosition } from "./groupOffsets.ts"
import { alterGroupOffsets, isGroupActiveError } from "./groups.ts"

/** "active": the group has members, so another process has started it. */
type StartResult = { readonly kind: "set" } | { readonly kind: "active" | "failed"; readonly message: string }

export const writeStartOffsets = (
  { groupId, mode, source }: { readonly groupId: string; readonly mode: GroupKind; readonly source: Cluster },
  positions: ReadonlyArray<GroupPosition>
): Effect.Effect<StartResult, WireError> =>
  alterGroupOffsets(source, groupId, mode, positions).pipe(
    Effect.map((results): StartResult => {
      const errors = [...results.values()].filter((error) => error !== null)
      const error = errors.find((one) => !isGroupActiveError(one)) ?? errors[0]
      if (error === undefined) return { kind: "set" }
      return { kind: isGroupActiveError(error) ? "active" : "failed", message: error.message }
    }),
    Effect.catchTag("UnsupportedError", ({ message }) => Effect.succeed<StartResult>({ kind: "failed", message }))
  )
