/** The findings about SCRAM users and client quotas. Pure. */
import type { ClientQuota, ScramUsers } from "../../sync/acls/logins.ts"
import type { FlowSide } from "../../sync/acls/identity.ts"
import { getPrincipalMapping } from "../../sync/acls/principals.ts"
import { toOptionWords } from "../../flow/findings/commandText.ts"
import { aboutFlow, aboutPrincipal, type Finding, makeFinding, type Remedy } from "../../flow/findings/finding.ts"
import type { AccessSnapshot, OnBothSides } from "./access.ts"
import { makeAdminCommand, toClusterAddress } from "../../flow/findings/adminCommand.ts"
import { inOrder } from "../../flow/findings/remedy.ts"

type LoginContext = Pick<AccessSnapshot, "config" | "flow">

const USER = "User:"
const PASSWORD_FILE = "scram.properties"

/** A mapped principal has another kind of login on the target. */
export const findMissingUsers = (
  { config, flow }: LoginContext,
  { source, target }: OnBothSides<ScramUsers>,
  moves: (principal: string) => boolean
): ReadonlyArray<Finding> => {
  const mapping = getPrincipalMapping(flow)
  return [...source].flatMap(([user, mechanisms]) => {
    const missing = mechanisms.filter((mechanism) => target.get(user)?.includes(mechanism) !== true)
    if (missing.length === 0 || mapping.has(USER + user) || !moves(USER + user)) return []
    // A placeholder in the command itself could become the password.
    const command = makeAdminCommand("kafka-configs.sh", toClusterAddress(config, flow.target), {
      alter: true,
      "entity-type": "users",
      "entity-name": user,
      "add-config-file": PASSWORD_FILE
    })
    // Brokers reject a request that alters one user twice.
    const steps = missing.map((mechanism) => (
      { text: `With the line ${mechanism}=password=THE_PASSWORD in ${PASSWORD_FILE}`, command }
    ))
    const message = `user ${user} cannot log in to "${flow.target}" with ${missing.join(" or ")}`
    return [makeFinding("user-missing", aboutPrincipal(USER + user), message, { remedies: inOrder(...steps) })]
  })
}

const ENTITY_OPTIONS: Readonly<Record<string, string>> = { user: "users", "client-id": "clients", ip: "ips" }

const describeEntity = ({ entity }: ClientQuota): string =>
  entity.map(({ entityName, entityType }) =>
    entityName === null ? `the default ${entityType}` : `${entityType} ${entityName}`
  )
    .toSorted().join(" with ")

const listValues = ({ values }: Pick<ClientQuota, "values">): string =>
  values.map(({ key, value }) => `${key}=${value}`).toSorted().join()

const findUser = ({ entity }: ClientQuota): string | null =>
  entity.find(({ entityType }) => entityType === "user")?.entityName ?? null

/** A quota under the name that its entity has on one cluster. It has no values if that cluster does not set it. */
type QuotaPair = OnBothSides<ClientQuota>

/** A quota protects its cluster, so no remedy deletes one. There is none if `to` has all values of `from` already. */
const adviseOnCopy = (
  { config, flow }: LoginContext,
  quotas: QuotaPair,
  from: FlowSide,
  to: FlowSide
): ReadonlyArray<Remedy> => {
  const values = quotas[from].values.filter(({ key, value }) =>
    !quotas[to].values.some((other) => other.key === key && other.value === value)
  )
  const command = [
    ...makeAdminCommand("kafka-configs.sh", toClusterAddress(config, flow[to]), {
      alter: true,
      "add-config": listValues({ values })
    }),
    ...quotas[to].entity.flatMap(({ entityName, entityType }) =>
      toOptionWords({
        "entity-type": ENTITY_OPTIONS[entityType] ?? entityType,
        "entity-name": entityName,
        "entity-default": entityName === null
      })
    )
  ]
  return values.length === 0 ? [] : [{ text: `To use the quota of "${flow[from]}" on "${flow[to]}" too`, command }]
}

const reportQuota = (context: LoginContext, quotas: QuotaPair): Finding => {
  const { flow } = context
  const [onSource, onTarget] = [quotas.source, quotas.target].map((quota) => listValues(quota) || "not set")
  const entity = describeEntity(quotas.target)
  const message = `the quota of ${entity} is ${onSource} on "${flow.source}" and ${onTarget} on "${flow.target}"`
  const user = findUser(quotas.target)
  const subject = user === null ? aboutFlow(flow.name) : aboutPrincipal(USER + user)
  const toTarget = adviseOnCopy(context, quotas, "source", "target")
  const toSource = adviseOnCopy(context, quotas, "target", "source")
  const keep = { text: `If the clients can work within the quota of "${flow.target}", keep it` }
  // The target of a reverse flow was the first primary, so its quota is the one that the applications were sized for.
  const remedies = flow.reverses === undefined
    ? toTarget.length > 0 ? toTarget : [keep]
    : toSource.length > 0
    ? [keep, ...toSource]
    : toTarget
  return makeFinding("quota-differs", subject, message, { remedies })
}

const renameUser = (mapping: ReadonlyMap<string, string>, { entity }: ClientQuota): ClientQuota["entity"] =>
  entity.map((part) => {
    const mapped = part.entityType === "user" && part.entityName !== null
      ? mapping.get(USER + part.entityName)
      : undefined
    return { ...part, entityName: mapped?.slice(mapped.indexOf(":") + 1) ?? part.entityName }
  })

/** `moves` takes the target's principals. */
export const findDifferingQuotas = (
  context: LoginContext,
  { source, target }: OnBothSides<ReadonlyArray<ClientQuota>>,
  moves: (principal: string) => boolean
): ReadonlyArray<Finding> => {
  const mapping = getPrincipalMapping(context.flow)
  const inverse = new Map([...mapping].map(([from, to]) => [to, from]))
  const pairs = new Map(target.map((quota): [string, QuotaPair] => [
    describeEntity(quota),
    { source: { entity: renameUser(inverse, quota), values: [] }, target: quota }
  ]))
  for (const quota of source) {
    const unset = { entity: renameUser(mapping, quota), values: [] }
    const name = describeEntity(unset)
    pairs.set(name, { source: quota, target: pairs.get(name)?.target ?? unset })
  }
  return [...pairs.values()].flatMap((quotas) => {
    const user = findUser(quotas.target)
    const differs = listValues(quotas.source) !== listValues(quotas.target)
    return differs && (user === null || moves(USER + user)) ? [reportQuota(context, quotas)] : []
  })
}
