/** Reads what the ACLs of a flow's target are planned from. Changes nothing. */
import { Effect } from "effect"
import { oppositeOf } from "../../config/reverseFlow.ts"
import type { ResolvedConfig, ResolvedFlow } from "../../config/types.ts"
import type { Cluster } from "../../kafka/wire/cluster.ts"
import type { WireError } from "../../kafka/wire/errors.ts"
import type { CommandError } from "../../flow/commands/sender.ts"
import type { FlowClusters } from "../../flow/connect.ts"
import { type ControlLog } from "../../flow/control/controlLog.ts"
import type { ControlRecord, ControlRecords } from "../../flow/control/recordKind.ts"
import type { Naming } from "../../topics/naming.ts"
import { type Acl, aclOfKey, omitAcls, type ResourcePattern } from "./acl.ts"
import { AclError, fetchAcls, findAliases } from "./aclRequests.ts"
import { type AclDialect, readDialect } from "./dialect.ts"
import { getPrincipalMapping, mapPrincipals } from "./principals.ts"
import { mayBeOpenByDefault, readClientResources } from "./resources.ts"
import type { AclRoute } from "./topicCopies.ts"
import { listBlocks, resemblesBlock } from "./writeBlocks.ts"
import { readOtherFlows } from "../../topics/otherFlows.ts"
import { readStoredAcls } from "../../flow/state/acls.ts"

/** The control log of a running flow, or of a command. */
export interface AclLog extends Pick<ControlLog, "problem"> {
  readonly read: Effect.Effect<ControlRecords, WireError | CommandError>
  readonly write: (records: ReadonlyArray<ControlRecord>) => Effect.Effect<void, WireError | CommandError>
}

export interface AclContext {
  readonly config: ResolvedConfig
  readonly flow: ResolvedFlow
  readonly clusters: Pick<FlowClusters, "source" | "target" | "targetAdmin">
  readonly controlLog: AclLog
  /** All topics whose ACLs the flow manages, in any state. */
  readonly topics: ReadonlyArray<AclRoute>
  readonly naming: Pick<Naming, "verdict">
}

export interface SourceAcls {
  /** Without write blocks. */
  readonly acls: ReadonlyArray<Acl>
  /** The ACLs that the opposite direction has copied to the source, whether they still exist or not. */
  readonly inherited: ReadonlyArray<Acl>
  /** Its control records, if the flow needs them. */
  readonly opposite?: ControlRecords
}

export interface TargetAcls {
  readonly acls: ReadonlyArray<Acl>
  /** The topic ids, by name. */
  readonly topics: ReadonlyMap<string, string>
  /** Groups and transactional ids, under `sync.acls: all`. */
  readonly sourceNames: ReadonlyArray<ResourcePattern>
  readonly targetNames: ReadonlyArray<ResourcePattern>
  readonly mayBeOpen: boolean
  readonly dialect: AclDialect
}

export const copiesAll = ({ control }: ResolvedFlow): boolean => control.syncAcls && control.aclScope === "all"

/** The copies that the target should have. */
export const listCopiedAcls = (records: ControlRecords): ReadonlyArray<Acl> =>
  readStoredAcls(records).listCopies().flatMap((key) => aclOfKey(key) ?? [])

/** The target topics on which the flow has recorded an ACL that closes them (protectionPlan.ts). */
export const listClosedTopics = (records: ControlRecords): ReadonlySet<string> =>
  new Set([...readStoredAcls(records).listProtections().keys()].flatMap((key) => aclOfKey(key)?.resourceName ?? []))

/** What the flows that write to the source have created there. */
const readInboundAcls = Effect.fnUntraced(function*(source: Cluster, flow: ResolvedFlow, mayHaveBlocks: boolean) {
  if (!mayHaveBlocks && !copiesAll(flow)) return { blocks: [], opposite: new Map<string, string>() }
  const { name } = oppositeOf(flow)
  const { flows, unread } = yield* readOtherFlows(source)
  const needed = unread.find((other) => other.name === name || (mayHaveBlocks && other.cause === "unavailable"))
  if (needed !== undefined) return yield* new AclError({ what: needed.reason })
  const opposite: ControlRecords = flows.find((other) => other.name === name)?.records ?? new Map()
  return { blocks: flows.flatMap(({ records }) => listBlocks(records, "target")), opposite }
})

/** Null if the source has no authorizer. */
export const readSourceAcls = Effect.fnUntraced(
  function*(source: Cluster, flow: ResolvedFlow, read: AclLog["read"]) {
    const listed = yield* fetchAcls(source)
    if (listed === null) return null
    const mayHaveBlocks = listed.some(resemblesBlock)
    const own = mayHaveBlocks ? listBlocks(yield* read, "source") : []
    const { blocks, opposite } = yield* readInboundAcls(source, flow, mayHaveBlocks)
    const acls = omitAcls(listed, [...own, ...blocks])
    // A command may have removed a block, and then its record, since the listing.
    const unrecorded = acls.filter(resemblesBlock)
    const removed = unrecorded.length === 0 ? [] : omitAcls(unrecorded, (yield* fetchAcls(source)) ?? [])
    const aliases = yield* findAliases(source, listed, new Set(getPrincipalMapping(flow).keys()))
    const rename = (some: ReadonlyArray<Acl>) => mapPrincipals((name) => aliases.get(name) ?? name, some)
    return { acls: rename(omitAcls(acls, removed)), inherited: rename(listCopiedAcls(opposite)), opposite }
  }
)

/** Null if the target has no authorizer. */
export const readTargetAcls = Effect.fnUntraced(
  function*({ clusters: { source, targetAdmin }, config, flow }: Pick<AclContext, "clusters" | "config" | "flow">) {
    const acls = yield* fetchAcls(targetAdmin)
    if (acls === null) return null
    const topics = new Map((yield* targetAdmin.retrying(targetAdmin.allTopics)).map(({ id, name }) => [name, id]))
    const clients = copiesAll(flow)
      ? yield* readClientResources(config, flow, source, targetAdmin)
      : { sourceNames: [], targetNames: [] }
    const mayBeOpen = yield* mayBeOpenByDefault(targetAdmin, acls)
    return { acls, topics, ...clients, mayBeOpen, dialect: yield* readDialect(targetAdmin) } satisfies TargetAcls
  }
)
