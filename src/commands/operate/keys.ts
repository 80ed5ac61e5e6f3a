/** `onceover keys`: finds the keys of a compacted topic that only the standby still has, and deletes them again. */
import { Effect } from "effect"
import type { ResolvedConfig } from "../../config/types.ts"
import { applyInFlows, planInFlows, type TopicInFlow } from "../selection.ts"
import { formatKey } from "../verify/lastValues.ts"
import { LISTED } from "../verify/report.ts"
import { planKeyComparison } from "../session/keys/planKeys.ts"

export interface KeysRequest {
  readonly command: "keys"
  readonly flow: string | null
  readonly topic: string
  /** Writes the missing tombstones. */
  readonly deletes: boolean
}

export interface KeysResult {
  readonly flow: string
  readonly primary: string
  readonly standby: string
  /** How many keys have a value on the standby, and no record on the primary. */
  readonly count: number
  /** The first of them. */
  readonly keys: ReadonlyArray<{ readonly partition: number; readonly key: string }>
}

export interface KeysReport extends Omit<KeysRequest, "flow"> {
  readonly flows: ReadonlyArray<KeysResult>
}

const planKeys = Effect.fnUntraced(function*({ mirrored, session }: TopicInFlow, deletes: boolean) {
  const planned = yield* planKeyComparison(session, mirrored, deletes)
  const apply = Effect.map(planned.apply, ({ count, deleted, flow }): KeysResult => {
    const keys = deleted.flatMap((all, partition) =>
      all.slice(0, LISTED).map((key) => ({ partition, key: formatKey(key) }))
    ).slice(0, LISTED)
    return { flow: flow.name, primary: flow.source, standby: flow.target, count, keys }
  })
  return { apply }
})

export const checkKeys = Effect.fnUntraced(function*(config: ResolvedConfig, request: KeysRequest) {
  const { command, deletes, topic } = request
  const plans = yield* planInFlows(config, request, (found) => planKeys(found, deletes))
  const report: KeysReport = { command, topic, deletes, flows: yield* applyInFlows(plans) }
  return report
}, Effect.scoped)
