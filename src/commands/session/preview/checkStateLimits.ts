/** What a target lacks for the flow's own state, whatever the mirror's ACLs are. */
import { Effect } from "effect"
import { type InternalTopicPlan, planOwnState } from "../../../checks/guards/internalTopics.ts"
import type { ResolvedFlow } from "../../../config/types.ts"
import { controlTopicName } from "../../../flow/control/controlLog.ts"
import { whyUnsupported } from "../../../flow/requirements.ts"
import type { Cluster } from "../../../kafka/wire/cluster.ts"
import { isDenied } from "../../../kafka/wire/denied.ts"
import type { WireError } from "../../../kafka/wire/errors.ts"
import { deleteRecords } from "../../../kafka/wire/messages/deleteRecords.ts"
import { offsetsTopicName } from "../../../offsets/offsetsTopic.ts"
import { repairsFromMap, whyNoRepairTopics } from "../../../service/refusals.ts"
import { dropFinalPeriod } from "../../../util/text.ts"
import { type ConnectedSession, readGuarantee } from "../read/flowParts.ts"

const MOVE_BY_HAND =
  "To move a group, stop the producers, let the group and the flow catch up, and reset its offsets on the target to the latest"

const describeStateLimits = Effect.fnUntraced(function*(
  admin: Cluster,
  flow: ResolvedFlow,
  { rejected }: InternalTopicPlan
): Effect.fn.Return<ReadonlyArray<string>, WireError> {
  const findRejection = (topic: string) => rejected.find(({ error, name }) => name === topic && !isDenied(error))
  const [control, map] = [controlTopicName, offsetsTopicName].map((toName) => findRejection(toName(flow.name)))
  const limits: Array<string> = []
  const missing = control ?? map
  if (missing !== undefined && flow.isFailoverEnabled) {
    const loss = control === undefined ? "no group's offsets can be translated" : "onceover promote will not work"
    const reason = dropFinalPeriod(missing.error.message)
    limits.push(`${loss}, because "${flow.target}" rejects the topic ${missing.name} (${reason}). ${MOVE_BY_HAND}`)
  }
  if (map === undefined && (yield* whyUnsupported(admin, deleteRecords)) !== null) {
    limits.push(`"${flow.target}" lacks DeleteRecords, so the flow cannot trim its internal topics. Watch their size`)
  }
  return limits
})

/** The flow mirrors despite the `warnings`. `barred` is why the target rules share mode out, or null. */
export const checkStateLimits = Effect.fnUntraced(function*(session: ConnectedSession, mayUseShareMode: boolean) {
  const { flow } = session
  const { targetAdmin } = yield* session.clusters
  const plan = yield* planOwnState(targetAdmin, flow)
  const reason = mayUseShareMode ? whyNoRepairTopics(flow, plan) : null
  const binding = reason === null ? undefined : (yield* readGuarantee(session)).candidate?.name
  const barred = binding !== undefined && repairsFromMap(flow, binding) ? reason : null
  return { barred, warnings: yield* describeStateLimits(targetAdmin, flow, plan) }
})
