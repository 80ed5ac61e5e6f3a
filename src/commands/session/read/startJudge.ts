/** Lets a command measure and judge the starts of a flow's logs as the service does (offsets/differences). */
import { Effect } from "effect"
import type { ResolvedFlow } from "../../../config/types.ts"
import type { FlowClusters } from "../../../flow/connect.ts"
import type { ControlRecords } from "../../../flow/control/recordKind.ts"
import type { WireError } from "../../../kafka/wire/errors.ts"
import { judgeDifference, type Judgment } from "../../../offsets/differences/judge.ts"
import { judgePairs, type MeasuredPair } from "../../../offsets/differences/observe.ts"

export type JudgePair = (pair: MeasuredPair) => Effect.Effect<Judgment, WireError>

export const makeStartJudge = (
  { source, target }: Pick<FlowClusters, "source" | "target">,
  flow: ResolvedFlow,
  records: ControlRecords
): JudgePair =>
(pair) =>
  Effect.map(
    judgePairs({ source, target, records, isSynced: flow.control.syncSettings }, [pair]),
    ([one]) => one?.judged ?? judgeDifference(pair.measured, {})
  )
