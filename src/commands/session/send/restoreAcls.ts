/** Restores or names the copied ACLs that the target has lost, for a forced promotion. It needs only the target. */
import { Effect } from "effect"
import { omitAcls } from "../../../sync/acls/acl.ts"
import { awaitAcls, fetchAcls } from "../../../sync/acls/aclRequests.ts"
import { copiesAll, listCopiedAcls } from "../../../sync/acls/aclState.ts"
import { applySteps, listChangedAcls } from "../../../sync/acls/applySteps.ts"
import { makeOpenFilter } from "../../../sync/acls/openTarget.ts"
import { listOwnPrincipals } from "../../../sync/acls/identity.ts"
import { planWithProof } from "../../../sync/acls/proveIdentity.ts"
import { mayBeOpenByDefault } from "../../../sync/acls/resources.ts"
import { listDeletedCopies, planRestore } from "../../../sync/acls/restorePlan.ts"
import { findRepeatedDeletion, reportRestored, reportUnrestored } from "../../../checks/failover/copyFindings.ts"
import { toUnchecked } from "../../../checks/failover/readiness.ts"
import type { TopicSnapshot } from "../../../checks/failover/snapshot.ts"
import { isPromoted } from "../../../checks/failover/topicInventory.ts"
import { toAclLog } from "./standbyAccess.ts"
import { failAfter } from "../../../util/timeout.ts"
import type { DryRunOption, SendContext } from "../context.ts"
import { mayBeOwnDeletion } from "../../../sync/acls/deletedCopies.ts"

/** The failover must not wait long for this step. */
const TIMEOUT_MS = 15_000

const restore = Effect.fnUntraced(
  function*(context: SendContext, { inventory, pending, promoted }: TopicSnapshot, dryRun: boolean) {
    const { config, flow, reader: { target: client, targetAdmin: cluster }, sender } = context
    const acls = listCopiedAcls(sender.records).length === 0 ? null : yield* fetchAcls(cluster)
    if (acls === null) return []
    // After the listing, so that a copy that the service has revoked meanwhile is not taken for a lost one.
    const records = yield* sender.read
    const deleted = listDeletedCopies(records, acls, [...pending, ...promoted])
    if (deleted.length === 0) return findRepeatedDeletion(flow, records)
    const target = { acls, mayBeOpen: yield* mayBeOpenByDefault(cluster, acls) }
    // The default mode keeps a copy's record when the source revokes the original.
    const mayRestore = copiesAll(flow) && pending.length > 0 && !dryRun && !flow.control.aclsDryRun
    const makePlan = Effect.map(sender.read, (latest) => {
      const mirror = listOwnPrincipals({ config, flow, records: latest })
      const lost = listDeletedCopies(latest, acls, [...pending, ...promoted])
      const inputs = { records: latest, target, mirror, deleted: lost, promoted: inventory.topics.filter(isPromoted) }
      return { records: latest, listed: acls, lost, steps: planRestore(inputs) }
    })
    const site = { config, flow, cluster, client, side: "target", controlLog: toAclLog(sender) } as const
    const { lost, steps, unproven } = mayRestore
      ? yield* planWithProof(site, makePlan)
      : { lost: deleted, steps: [], unproven: null }
    // The copies have their records. One that the target rejects keeps its record, so that the next run names it too.
    const controlLog = { ...site.controlLog, write: () => Effect.void }
    const { done } = yield* applySteps({ ...site, controlLog, isUnproven: unproven !== null }, steps)
    const changed = listChangedAcls(done)
    yield* awaitAcls(cluster, changed)
    return [
      ...mayBeOwnDeletion(records) ? [] : reportRestored(flow, changed.created),
      ...reportUnrestored({ config, flow, records }, omitAcls(lost, changed.created), makeOpenFilter(target))
    ]
  }
)

/** It precedes the promotion, because from then on a missing copy may be an administrator's revocation. It never fails. */
export const restoreCopiedAcls = (context: SendContext, topics: TopicSnapshot, { dryRun }: DryRunOption) =>
  restore(context, topics, dryRun).pipe(
    failAfter(TIMEOUT_MS, `no response within ${TIMEOUT_MS / 1000} s`),
    Effect.catch((error) => Effect.succeed([toUnchecked(context.flow, "whether the copied ACLs still exist", error)]))
  )
