/** The commands of Kafka's own tools that an operator runs to change ACLs. Pure. */
import type { CommandWords } from "../../flow/findings/commandText.ts"
import {
  type Acl,
  dedupeAcls,
  GROUP_RESOURCE,
  isAllow,
  isDeny,
  nameOperation,
  PREFIXED,
  TOPIC_RESOURCE,
  TRANSACTIONAL_ID_RESOURCE,
  WILDCARD
} from "./acl.ts"
import { makeAdminCommand } from "../../flow/findings/adminCommand.ts"
import type { ClusterAddress } from "../../kafka/wire/clusterAddress.ts"
import { groupByFields } from "../../util/groupBy.ts"

const RESOURCE_OPTIONS: ReadonlyMap<number, string> = new Map([
  [TOPIC_RESOURCE, "topic"],
  [GROUP_RESOURCE, "group"],
  [TRANSACTIONAL_ID_RESOURCE, "transactional-id"]
])

/** kafka-acls.sh spells ALTER_CONFIGS as AlterConfigs. */
export const toToolName = (operation: string): string =>
  operation.split("_").map((word) => word.charAt(0) + word.slice(1).toLowerCase()).join("")

const selectCommon = (acl: Acl) => [acl.permissionType, acl.principal, acl.host, acl.resourceType, acl.patternType]

/** As few commands as change exactly these ACLs. In their order, access is never too wide in between. */
export const makeAclCommands = (
  cluster: ClusterAddress,
  action: "add" | "remove",
  acls: ReadonlyArray<Acl>
): ReadonlyArray<CommandWords> => {
  const ordered = (action === "add" ? [isDeny, isAllow] : [isAllow, isDeny]).flatMap((test) =>
    dedupeAcls(acls).filter(test)
  )
  const resources = groupByFields(ordered, (acl) => [selectCommon(acl), acl.resourceName]).map((same) => ({
    acl: same[0],
    operations: same.map(({ operation }) => toToolName(nameOperation(operation))).toSorted()
  }))
  return groupByFields(resources, ({ acl, operations }) => [selectCommon(acl), operations]).map((alike) => {
    const [{ acl, operations }] = alike
    const permission = isAllow(acl) ? "allow" : "deny"
    const resource = RESOURCE_OPTIONS.get(acl.resourceType)
    return makeAdminCommand("kafka-acls.sh", cluster, {
      [action]: true,
      force: action === "remove",
      [`${permission}-principal`]: acl.principal,
      [`${permission}-host`]: acl.host === WILDCARD ? null : acl.host,
      operation: operations,
      [resource ?? "cluster"]: resource === undefined || alike.map((one) => one.acl.resourceName),
      "resource-pattern-type": acl.patternType === PREFIXED ? "prefixed" : null
    })
  })
}
