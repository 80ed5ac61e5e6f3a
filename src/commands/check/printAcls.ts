/** `onceover check --print-acls`: the `kafka-acls.sh` commands that grant what a file's flows need. Pure. */
import type { OffsetStore } from "../../config/mm2/offsetStores.ts"
import { mayReroute } from "../../config/transforms.ts"
import { findFlow } from "../../config/reverseFlow.ts"
import type { ResolvedConfig } from "../../config/types.ts"
import { toToolName } from "../../sync/acls/aclCommands.ts"
import { UNKNOWN_PRINCIPAL } from "../../kafka/wire/security/principal.ts"
import { type CommandWords, formatWords } from "../../flow/findings/commandText.ts"
import { coversNames } from "../../sync/acls/namePatterns.ts"
import { listRequiredGrants, type MirrorGrant } from "../session/preview/requiredAcls.ts"
import { makeAdminCommand, toClusterAddress } from "../../flow/findings/adminCommand.ts"
import { groupByFields } from "../../util/groupBy.ts"

/** Allows each operation on each name. */
export interface PrintedGrant extends Pick<MirrorGrant, "cluster" | "principal" | "resource"> {
  readonly patternType: "LITERAL" | "PREFIXED"
  readonly names: ReadonlyArray<string>
  readonly operations: ReadonlyArray<string>
  readonly command: CommandWords
}

export interface GrantsReport {
  readonly grants: ReadonlyArray<PrintedGrant>
  readonly warnings: ReadonlyArray<string>
}

const IMPLIED: Readonly<Record<string, string>> = {
  READ: "DESCRIBE",
  WRITE: "DESCRIBE",
  DELETE: "DESCRIBE",
  ALTER: "DESCRIBE",
  ALTER_CONFIGS: "DESCRIBE_CONFIGS"
}

const implies = (wide: MirrorGrant, narrow: MirrorGrant): boolean =>
  coversNames(wide, narrow) && (wide.operation === narrow.operation || IMPLIED[wide.operation] === narrow.operation)

/** The grants are for one cluster, principal and resource type. Returns the operations that each pattern still needs. */
const dropImplied = (grants: ReadonlyArray<MirrorGrant>) => {
  const distinct = groupByFields(grants, (one) => [one.name, one.isPrefix, one.operation]).map(([first]) => first)
  const prefixed = distinct.filter(({ isPrefix }) => isPrefix)
  return groupByFields(distinct, (one) => [one.name, one.isPrefix]).flatMap((same) => {
    const needed = same.filter((one) => ![...same, ...prefixed].some((other) => other !== one && implies(other, one)))
    const [{ isPrefix, name }] = same
    return needed.length === 0 ? [] : [{
      name: name === "" ? "*" : name,
      patternType: isPrefix && name !== "" ? "PREFIXED" as const : "LITERAL" as const,
      operations: needed.map(({ operation }) => operation).toSorted()
    }]
  })
}

const toCommand = (config: ResolvedConfig, grant: Omit<PrintedGrant, "command">): CommandWords =>
  makeAdminCommand("kafka-acls.sh", toClusterAddress(config, grant.cluster), {
    add: true,
    "allow-principal": grant.principal ?? UNKNOWN_PRINCIPAL,
    operation: grant.operations.map(toToolName),
    [grant.resource.toLowerCase().replace("_", "-")]: grant.resource === "CLUSTER" ? true : grant.names,
    "resource-pattern-type": grant.patternType === "PREFIXED" ? "prefixed" : null
  })

const listWarnings = ({ flows }: ResolvedConfig, grants: ReadonlyArray<PrintedGrant>): ReadonlyArray<string> => {
  const unnamed = new Set(grants.filter(({ principal }) => principal === null).map(({ cluster }) => cluster))
  const routing = flows.filter(({ enabled, transforms }) => enabled && transforms.some(mayReroute))
  return [
    "under allow.everyone.if.no.acl.found=true, the first ACL on a resource locks out every other principal, and * matches every resource. On such a cluster, grant only what onceover check reports as missing",
    ...unnamed.values().map((cluster) =>
      `the file does not show the mirror's principal on "${cluster}". Replace ${UNKNOWN_PRINCIPAL} with the name that the brokers derive from its certificate, token or ticket, or state that name as the cluster's acls.principal`
    ),
    ...routing.map(({ name, target }) =>
      `the transforms of flow ${name} may write to other topics on "${target}" than those below. Grant the same on each topic that onceover check lists, and on any that your own code chooses`
    )
  ]
}

export const planGrants = (
  config: ResolvedConfig,
  stores: ReadonlyArray<OffsetStore> = [],
  only?: string
): GrantsReport => {
  const named = only === undefined ? undefined : findFlow(config, only)
  // A flow's grants cover both its directions.
  const flows = named === undefined ? config.flows.filter(({ enabled }) => enabled) : [named.reverses ?? named]
  const required = flows.flatMap((flow) => listRequiredGrants(config, flow, stores))
  const grants = groupByFields(required, (one) => [one.cluster, one.principal, one.resource]).flatMap((same) => {
    const [{ cluster, principal, resource }] = same
    return groupByFields(dropImplied(same), (one) => [one.patternType, one.operations]).map((alike) => {
      const [{ operations, patternType }] = alike
      const grant = { cluster, principal, resource, patternType, names: alike.map(({ name }) => name), operations }
      return { ...grant, command: toCommand(config, grant) }
    })
  })
  return { grants, warnings: listWarnings(config, grants) }
}

/** A shell script. */
export const renderGrants = ({ grants, warnings }: GrantsReport): string =>
  [
    "# The ACLs that onceover needs for this file, from the first run to retire.",
    ...warnings.map((warning) => `# Warning: ${warning}.`),
    ...Map.groupBy(grants, ({ cluster }) => cluster).entries().flatMap(([cluster, own]) => [
      "",
      own.some(({ command }) => command.includes("--command-config"))
        ? `# Cluster "${cluster}". Put an administrator's client settings in ${cluster}-admin.properties.`
        : `# Cluster "${cluster}".`,
      ...own.map(({ command }) => formatWords(command))
    ]),
    ""
  ].join("\n")
