/**
 * Who the mirror is on a cluster. `identifyMirror` answers for one client, and the lists only collect its answers. Pure.
 *
 * - If the probe finds the mirror's principal, the flow closes topics for it, and creates no DENY that locks it out.
 * - If no ACL applies to the mirror, as for a super user, the flow may block every principal but the one that its login names.
 * - Otherwise the flow blocks only the principals that the probe has ruled out, and closes nothing.
 *
 * While the probe fails, the flow creates no DENY, and no ALLOW that one would limit.
 */
import { type ClientRole, findLogin, type MirrorLogin } from "../../config/clients.ts"
import { isSameCluster } from "../../config/sameCluster.ts"
import type { ResolvedConfig, ResolvedFlow } from "../../config/types.ts"
import type { ControlRecords } from "../../flow/control/recordKind.ts"
import { type ProbedIdentity, readStoredAcls } from "../../flow/state/acls.ts"

export type FlowSide = "source" | "target"

export interface IdentityFacts {
  readonly config: ResolvedConfig
  readonly flow: ResolvedFlow
  readonly records: ControlRecords
  /** The records of the opposite direction, which has probed this flow's source as its target. */
  readonly opposite?: ControlRecords | undefined
}

/** Before the probe (proveIdentity.ts), `names` are presumed. They serve for previews, and no DENY or closing rests on them. */
export type Identity = ProbedIdentity | { readonly answer: "unprobed"; readonly names: ReadonlyArray<string> }

/** Some authorizers also match a client by its groups, which are no principals of its own. */
export const isUser = (principal: string): boolean => principal.startsWith("User:")

export const identifyMirror = (records: ControlRecords, side: FlowSide, login: MirrorLogin): Identity => {
  const stored = readStoredAcls(records)
  const earlier = side === "target" && login.stated === null ? stored.listLoginPrincipals(login.name) : []
  const names = earlier.some(isUser) || login.presumed === null ? earlier : [login.presumed, ...earlier]
  return stored.findIdentity(side, login) ?? { answer: "unprobed", names }
}

/** The clients that a flow opens on a cluster. Without admin overrides, the writer sends the admin requests too. */
export const listRoles = ({ adminOverrides }: ResolvedFlow, side: FlowSide): ReadonlyArray<ClientRole> =>
  side === "source" ? ["reader"] : Object.keys(adminOverrides).length === 0 ? ["writer"] : ["writer", "admin"]

/** The logins of all the file's flows on one of this flow's clusters. */
export const listLogins = ({ config, flow }: IdentityFacts, side: FlowSide): ReadonlyArray<MirrorLogin> =>
  [flow, ...config.flows].flatMap((one) =>
    (["source", "target"] as const).filter((end) => isSameCluster(config, one[end], flow[side]))
      .flatMap((end) => listRoles(one, end).map((role) => findLogin(config, one, role)))
  )

/** The principals of those logins, as far as they have names. */
export const listMirrorPrincipals = (facts: IdentityFacts, side: FlowSide): ReadonlyArray<string> => {
  const listNames = (login: MirrorLogin) => [
    ...identifyMirror(facts.records, side, login).names,
    ...side === "source" && facts.opposite ? identifyMirror(facts.opposite, "target", login).names : []
  ]
  return [...new Set(listLogins(facts, side).flatMap(listNames))]
}

/** The principals for which the flow closes a topic of its target. Null if one of its clients has no name. */
export const listOwnPrincipals = ({ config, flow, records }: IdentityFacts): ReadonlyArray<string> | null => {
  const users = listRoles(flow, "target")
    .map((role) => identifyMirror(records, "target", findLogin(config, flow, role)).names.filter(isUser))
  return users.some((names) => names.length === 0) ? null : [...new Set(users.flat())]
}
