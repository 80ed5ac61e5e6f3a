/**
 * Runs the probe (principalProbe.ts) that a plan needs, and stores its answers. A plan needs it for a DENY or a closing, for a principal
 * that the cluster does not list yet, and for the flow's existing ACLs after a login has changed.
 */
import { Clock, Effect, Result } from "effect"
import { findLogin, findStatedPrincipal } from "../../config/clients.ts"
import type { ControlRecords } from "../../flow/control/recordKind.ts"
import { planIdentity, planListedName, type ProbedIdentity, readStoredAcls } from "../../flow/state/acls.ts"
import type { Cluster } from "../../kafka/wire/cluster.ts"
import { type Acl, aclOfKey, ANY_PRINCIPAL, renameInKey } from "./acl.ts"
import type { AclStep } from "./aclPlan.ts"
import { AclError, mayAlterAcls } from "./aclRequests.ts"
import type { AclContext } from "./aclState.ts"
import { type AclSite, listChangedAcls, listAclsToProve } from "./applySteps.ts"
import { identifyMirror, type IdentityFacts, isUser, listRoles } from "./identity.ts"
import { probePrincipals } from "./principalProbe.ts"
import { listBlocks } from "./writeBlocks.ts"

export interface ProbingSite extends AclSite, Omit<IdentityFacts, "records"> {
  /** The client that writes the records on the target, or reads them on the source. */
  readonly client: Cluster
}

type FlowParts = Omit<AclContext, "naming" | "topics">

export const toTargetSite = ({ clusters, config, controlLog, flow }: FlowParts): ProbingSite => (
  { config, flow, controlLog, side: "target", cluster: clusters.targetAdmin, client: clusters.target }
)

export interface PlanToProve {
  readonly records: ControlRecords
  /** The cluster's ACLs. */
  readonly listed: ReadonlyArray<Acl>
  readonly steps: ReadonlyArray<AclStep>
  /** If a closing waits for the mirror's name, the ACLs that may have it. */
  readonly clues?: ReadonlyArray<Acl>
}

/** By client, the principals that its probes have ruled out. They expire, because a certificate or a secret may be replaced in place. */
const proofs = new WeakMap<Cluster, { readonly atMs: number; readonly others: ReadonlySet<string> }>()
const PROOF_LIFETIME_MS = 600_000

const listClients = ({ client, cluster, config, flow, side }: ProbingSite, records: ControlRecords) =>
  listRoles(flow, side).map((role) => {
    const login = findLogin(config, flow, role)
    return { ...identifyMirror(records, side, login), login, cluster: role === "admin" ? cluster : client }
  })

/** The principals that the probe must have tried. */
export const listSubjects = (
  site: ProbingSite,
  { clues = [], listed, records, steps }: PlanToProve
): ReadonlySet<string> => {
  const clients = listClients(site, records)
  const isNewLogin = clients.some(({ answer, login }) =>
    answer === "unprobed" || (!login.isNamed && !proofs.has(site.client))
  )
  const keys = isNewLogin && site.side === "target" ? readStoredAcls(records).listCreatedKeys() : []
  const listedNames = new Set(listed.map(({ principal }) => principal))
  const acls = [
    ...steps.flatMap(listAclsToProve),
    ...listChangedAcls(steps).created.filter(({ principal }) => !listedNames.has(principal)),
    ...isNewLogin ? [...listBlocks(records, site.side), ...keys.flatMap((key) => aclOfKey(key) ?? [])] : [],
    ...clients.some(({ answer }) => answer === "unknown") ? clues : []
  ]
  return new Set(acls.map(({ principal }) => principal).filter((principal) => principal !== ANY_PRINCIPAL))
}

const toIdentity = (applying: ReadonlyArray<string> | "exempt", presumed: string | null): ProbedIdentity =>
  applying === "exempt"
    ? { answer: "exempt", names: presumed === null ? [] : [presumed] }
    : { answer: applying.some(isUser) ? "confirmed" : "unknown", names: [...new Set(applying)].toSorted() }

/** Returns whether the plan must be made again. */
const prove = Effect.fnUntraced(function*(site: ProbingSite, plan: PlanToProve) {
  const { cluster, config, controlLog, flow, side } = site
  const [subjects, clients] = [listSubjects(site, plan), listClients(site, plan.records)]
  const [last, nowMs] = [proofs.get(site.client), yield* Clock.currentTimeMillis]
  const isCurrent = clients.some(({ answer }) => answer === "unknown") || nowMs - (last?.atMs ?? 0) < PROOF_LIFETIME_MS
  const proof = isCurrent && clients.every(({ answer }) => answer !== "unprobed") ? last : undefined
  const names = new Set(clients.flatMap((client) => client.names))
  if (flow.control.aclsDryRun || subjects.isSubsetOf(proof?.others.union(names) ?? new Set())) return false
  if (!(yield* mayAlterAcls(cluster))) {
    return yield* new AclError({ what: `${cluster.principal} lacks ALTER on the cluster` })
  }
  const presumed = [findStatedPrincipal(config, flow[side]), ...clients.map(({ login }) => login.presumed)]
  const candidates = [...subjects.union(names).union(new Set(presumed.filter((name) => name !== null)))]
  const { applying, listedNames } = yield* probePrincipals(cluster, clients.map((one) => one.cluster), candidates)
  const answers = clients.map((client, index) => {
    const { presumed: name } = client.login
    return { ...client, found: toIdentity(applying[index] ?? [], name && (listedNames.get(name) ?? name)) }
  })
  const renamed = [...listedNames].filter(([name, listed]) => side === "target" && name !== listed)
    .flatMap((pair) => planListedName(plan.records, pair, renameInKey))
  // A first record would create the control topic, which the plan may have to close before that.
  const isAsPresumed = renamed.length === 0 && answers.every((one) => one.found.names.join() === one.names.join())
  if (isAsPresumed && plan.records.size === 0) return false
  const identities = answers.flatMap(({ found, login }) => planIdentity(plan.records, side, login, found))
  yield* controlLog.write([...identities, ...renamed])
  const ruledOut = [...listedNames].filter(([, listed]) => !applying.flat().includes(listed)).flat()
  proofs.set(site.client, { atMs: proof?.atMs ?? nowMs, others: new Set([...proof?.others ?? [], ...ruledOut]) })
  return true
})

/** An answer changes the plan, which may then name other principals. */
const MAX_PLANS = 5

/** Plans again until the probe has nothing to add. `unproven` says why the plan's DENYs and closings must wait, or is null. */
export const planWithProof = Effect.fnUntraced(
  function*<Plan extends PlanToProve, E>(site: ProbingSite, makePlan: Effect.Effect<Plan, E>) {
    for (let plans = 1;; plans++) {
      const plan = yield* makePlan
      const attempt = plans < MAX_PLANS ? prove(site, plan) : new AclError({ what: "its answer keeps changing" })
      const probed = yield* Effect.result(attempt)
      if (Result.isSuccess(probed) && probed.success) continue
      const waits = Result.isFailure(probed) && plan.steps.some((step) => listAclsToProve(step).length > 0)
      return {
        ...plan,
        unproven: waits ? `the probe of the mirror's principal failed: ${probed.failure.message}` : null
      }
    }
  }
)
