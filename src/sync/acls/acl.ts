/** An ACL, with Kafka's wire codes. Pure. */
import { Option, Schema } from "effect"

export const TOPIC_RESOURCE = 2
export const GROUP_RESOURCE = 3
export const CLUSTER_RESOURCE = 4
export const TRANSACTIONAL_ID_RESOURCE = 5
export const LITERAL = 3
export const PREFIXED = 4
export const DENY = 2
export const ALLOW = 3
/** As a literal resource name or as a host, it matches all. */
export const WILDCARD = "*"
export const ANY_PRINCIPAL = "User:*"

/** The index of a name is its wire code. */
export const OPERATIONS: ReadonlyArray<string> = [
  "UNKNOWN",
  "ANY",
  "ALL",
  "READ",
  "WRITE",
  "CREATE",
  "DELETE",
  "ALTER",
  "DESCRIBE",
  "CLUSTER_ACTION",
  "DESCRIBE_CONFIGS",
  "ALTER_CONFIGS",
  "IDEMPOTENT_WRITE",
  "CREATE_TOKENS",
  "DESCRIBE_TOKENS",
  "TWO_PHASE_COMMIT"
]
export const toOperation = (name: string): number => OPERATIONS.indexOf(name)
export const nameOperation = (operation: number): string => OPERATIONS[operation] ?? String(operation)
export const ALL = toOperation("ALL")
export const READ = toOperation("READ")
export const WRITE = toOperation("WRITE")
export const DESCRIBE = toOperation("DESCRIBE")
export const DESCRIBE_CONFIGS = toOperation("DESCRIBE_CONFIGS")
export const IDEMPOTENT_WRITE = toOperation("IDEMPOTENT_WRITE")

const RESOURCE_TYPES: ReadonlyMap<number, { readonly noun: string; readonly operations: ReadonlyArray<number> }> =
  new Map(([
    [TOPIC_RESOURCE, "topic", [
      "READ",
      "WRITE",
      "CREATE",
      "DELETE",
      "ALTER",
      "DESCRIBE",
      "DESCRIBE_CONFIGS",
      "ALTER_CONFIGS"
    ]],
    [GROUP_RESOURCE, "group", ["READ", "DELETE", "DESCRIBE", "DESCRIBE_CONFIGS", "ALTER_CONFIGS"]],
    [CLUSTER_RESOURCE, "cluster", [
      "CREATE",
      "ALTER",
      "DESCRIBE",
      "CLUSTER_ACTION",
      "DESCRIBE_CONFIGS",
      "ALTER_CONFIGS",
      "IDEMPOTENT_WRITE"
    ]],
    [TRANSACTIONAL_ID_RESOURCE, "transactional id", ["WRITE", "DESCRIBE", "TWO_PHASE_COMMIT"]]
  ] as const).map(([type, noun, names]) => [type, { noun, operations: names.map(toOperation) }]))

/** The operations that brokers check on this type of resource. */
export const listOperations = (resourceType: number): ReadonlyArray<number> =>
  RESOURCE_TYPES.get(resourceType)?.operations ?? []

export interface ResourcePattern {
  readonly resourceType: number
  readonly resourceName: string
  readonly patternType: number
}

export interface Acl extends ResourcePattern {
  /** "User:alice" */
  readonly principal: string
  readonly host: string
  readonly operation: number
  readonly permissionType: number
  /** The cluster that has listed it matches no client with it (dialect.ts). It still closes a resource that is open by default. */
  readonly isInert?: true
}

export const isAllow = (acl: Acl): boolean => acl.permissionType === ALLOW
export const isDeny = (acl: Acl): boolean => acl.permissionType === DENY
export const isOnTopics = (pattern: ResourcePattern): boolean => pattern.resourceType === TOPIC_RESOURCE

export const isWildcard = ({ patternType, resourceName }: ResourcePattern): boolean =>
  patternType === LITERAL && resourceName === WILDCARD

/** Whether the pattern matches exactly one name. */
export const isOneName = (pattern: ResourcePattern): boolean => pattern.patternType === LITERAL && !isWildcard(pattern)

export const toLiteral = (resourceType: number, resourceName: string): ResourcePattern => (
  { resourceType, resourceName, patternType: LITERAL }
)

export const makeTopicAllow = (topic: string, principal: string, operation: number): Acl => (
  { ...toLiteral(TOPIC_RESOURCE, topic), principal, host: WILDCARD, operation, permissionType: ALLOW }
)

/** The same ACL on other resources of its type. */
export const moveAcl = (acl: Acl, { patternType, resourceName }: ResourcePattern): Acl => (
  { ...acl, patternType, resourceName }
)

/** A plan compares each of thousands of ACLs many times. */
const cachedKeys = new WeakMap<Acl, string>()

export const aclKey = (acl: Acl): string => {
  const cached = cachedKeys.get(acl)
  if (cached !== undefined) return cached
  const { host, operation, patternType, permissionType, principal, resourceName, resourceType } = acl
  const key = JSON.stringify([resourceType, patternType, resourceName, principal, host, operation, permissionType])
  cachedKeys.set(acl, key)
  return key
}

const { Number: Int, String: Text } = Schema
const decodeKey = Schema.decodeOption(Schema.fromJsonString(Schema.Tuple([Int, Int, Text, Text, Text, Int, Int])))

/** The reverse of `aclKey`; null if the key is malformed. */
export const aclOfKey = (key: string): Acl | null =>
  Option.match(decodeKey(key), {
    onNone: () => null,
    onSome: ([resourceType, patternType, resourceName, principal, host, operation, permissionType]) => (
      { resourceType, patternType, resourceName, principal, host, operation, permissionType }
    )
  })

export const renameInKey = (key: string, from: string, principal: string): string => {
  const acl = key.includes(JSON.stringify(from)) ? aclOfKey(key) : null
  return acl?.principal === from ? aclKey({ ...acl, principal }) : key
}

export const dedupeAcls = (acls: ReadonlyArray<Acl>): ReadonlyArray<Acl> => [
  ...new Map(acls.map((acl) => [aclKey(acl), acl])).values()
]

export const omitAcls = (acls: ReadonlyArray<Acl>, omitted: ReadonlyArray<Acl>): ReadonlyArray<Acl> => {
  if (acls.length === 0 || omitted.length === 0) return acls
  const keys = new Set(omitted.map(aclKey))
  return acls.filter((acl) => !keys.has(aclKey(acl)))
}

export const describePattern = ({ patternType, resourceName, resourceType }: ResourcePattern): string => {
  const noun = RESOURCE_TYPES.get(resourceType)?.noun ?? "resource"
  return patternType === PREFIXED ? `${noun} prefix ${resourceName}` : `${noun} ${resourceName}`
}

export const describeAcl = (acl: Acl): string => {
  const permission = isDeny(acl) ? "DENY" : "ALLOW"
  return `${permission} ${acl.principal} from ${acl.host} to ${nameOperation(acl.operation)} ${describePattern(acl)}`
}
