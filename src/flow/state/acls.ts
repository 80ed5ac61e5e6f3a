/** The ACLs that a flow has created. An ACL is named by its `aclKey`. Each kind's comment begins with the parts of its key. */
import { isDeepStrictEqual } from "node:util"
import { Schema } from "effect"
import type { MirrorLogin } from "../../config/clients.ts"
import { Flag, json, OnePart, Text } from "../control/fields.ts"
import {
  type ControlRecord,
  type ControlRecords,
  defineKind,
  type RecordKind,
  untilDeleted,
  type ValueOf,
  withFlow,
  withTopic
} from "../control/recordKind.ts"

/**
 * [`aclKey` of an ACL]: this flow created the ACL on the target. "deleted": it has also deleted it, but a late CreateAcls may bring it
 * back. Releases up to 0.10.0 take that value for no record.
 */
export const CopiedAclRecord = defineKind("acl", OnePart, json(Schema.Literals([true, "deleted"])), untilDeleted("ACL"))

/** [`aclKey` of an ACL]: this flow's copy was deleted while the target was the primary, so it is not copied again. */
export const RevokedAclRecord = defineKind("acl-revoked", OnePart, Flag, untilDeleted("ACL"))

/**
 * [`aclKey` of an ACL]: the flow created it on a topic that it has closed on an open target (protectionPlan.ts), for a mirror or for
 * one of the source's readers.
 */
export const ProtectionAclRecord = defineKind(
  "protection-acl",
  OnePart,
  json(Schema.Literals(["mirror", "reader"])),
  untilDeleted("ACL")
)

/** [the principal that a login suggests]: those that the target applies to it instead. Releases up to 0.13.0 wrote it. */
export const LoginPrincipalsRecord = defineKind("login-principals", OnePart, json(Schema.Array(Text)), withFlow("flow"))

const SideName = Schema.Literals(["source", "target"])

/**
 * [the flow's cluster, a login, `acls.principal` or ""]: the probe's answer (proveIdentity.ts). `names` are as the cluster lists them.
 *
 * - confirmed: the ACLs of `names` apply to the login.
 * - exempt: no ACL applies to it, as for a super user. `names` are what the file calls it.
 * - unknown: ACLs apply to it, but under none of the user names that were tried.
 */
export const IdentityRecord = defineKind(
  "mirror-identity",
  Schema.Tuple([SideName, Text, Text]),
  Schema.fromJsonString(
    Schema.Struct({ answer: Schema.Literals(["confirmed", "exempt", "unknown"]), names: Schema.Array(Schema.String) })
  ),
  withFlow("flow")
)

/** [a principal]: the other name under which the target lists its ACLs. The flow's records of ACLs have that name. */
export const ListedNameRecord = defineKind("listed-name", OnePart, json(Text), withFlow("flow"))

/** [the flow's cluster, topic, principal]: onceover created this DENY WRITE there (writeBlocks.ts). */
export const WriteBlockRecord = defineKind(
  "write-block",
  Schema.Tuple([SideName, Text, Text]),
  Flag,
  untilDeleted("ACL")
)

/** [target topic]: it has no write blocks, because an application was writing to it when it became the standby. */
export const WritableTopicRecord = defineKind("writable", OnePart, Flag, withTopic("target topic", 0))

/** []: how many passes have created deleted ACLs again, when the last one did, and one of its ACLs. */
export const RestoredAclsRecord = defineKind(
  "acls-restored",
  Schema.Tuple([]),
  Schema.fromJsonString(Schema.Struct({ passes: Schema.Int, atMs: Schema.Finite, example: Schema.String })),
  withFlow("flow")
)

type Side = "source" | "target"

interface WriteBlock {
  readonly topic: string
  readonly principal: string
}

type ProtectionRole = ValueOf<typeof ProtectionAclRecord>

type Restorations = ValueOf<typeof RestoredAclsRecord>

export type ProbedIdentity = ValueOf<typeof IdentityRecord>

const toIdentityKey = (side: Side, { name, stated }: MirrorLogin) => [side, name, stated ?? ""] as const

export const readStoredAcls = (records: ControlRecords) => ({
  /** The copies that the target should have. */
  listCopies: (): ReadonlyArray<string> =>
    CopiedAclRecord.list(records).flatMap(([[key], state]) => state === "deleted" ? [] : [key]),
  /** Also has the copies that the flow has deleted, and that a late request may bring back. */
  listEverCopied: (): ReadonlySet<string> => new Set(CopiedAclRecord.list(records).map(([[key]]) => key)),
  isCopy: (key: string): boolean => CopiedAclRecord.get(records, [key]) === true,
  listRevoked: (): ReadonlySet<string> => new Set(RevokedAclRecord.list(records).map(([[key]]) => key)),
  listProtections: (): ReadonlyMap<string, ProtectionRole> =>
    new Map(ProtectionAclRecord.list(records).map(([[key], role]) => [key, role])),
  listLoginPrincipals: (login: string): ReadonlyArray<string> => LoginPrincipalsRecord.get(records, [login]) ?? [],
  findIdentity: (side: Side, login: MirrorLogin): ProbedIdentity | undefined =>
    IdentityRecord.get(records, toIdentityKey(side, login)),
  mapListedNames: (): ReadonlyMap<string, string> =>
    new Map(ListedNameRecord.list(records).map(([[name], listed]) => [name, listed])),
  /** The copies, and the ACLs of closed topics. */
  listCreatedKeys: (): ReadonlyArray<string> =>
    [...CopiedAclRecord.list(records), ...ProtectionAclRecord.list(records)].map(([[key]]) => key),
  listBlocks: (side: Side): ReadonlyArray<WriteBlock> =>
    WriteBlockRecord.list(records).flatMap(([[at, topic, principal]]) => at === side ? [{ topic, principal }] : []),
  isLeftWritable: (target: string): boolean => WritableTopicRecord.get(records, [target]) === true,
  findRestorations: (): Restorations | undefined => RestoredAclsRecord.get(records, [])
})

export const planAclCopy = (key: string, change: "created" | "deleted" | "forgotten"): ControlRecord =>
  change === "forgotten"
    ? CopiedAclRecord.tombstone([key])
    : CopiedAclRecord.make([key], change === "created" || change)

/** Null forgets the ACL. */
export const planProtectionAcl = (key: string, role: ProtectionRole | null): ControlRecord =>
  role === null ? ProtectionAclRecord.tombstone([key]) : ProtectionAclRecord.make([key], role)

/** Empty if that answer is stored. */
export const planIdentity = (
  records: ControlRecords,
  side: Side,
  login: MirrorLogin,
  identity: ProbedIdentity
): ReadonlyArray<ControlRecord> => {
  const key = toIdentityKey(side, login)
  return isDeepStrictEqual(IdentityRecord.get(records, key), identity) ? [] : [IdentityRecord.make(key, identity)]
}

/** Stores what the target calls a principal, and moves the records of its ACLs to that name. `renameInKey` does that for an `aclKey`. */
export const planListedName = (
  records: ControlRecords,
  [name, listed]: readonly [string, string],
  renameInKey: (key: string, name: string, listed: string) => string
): ReadonlyArray<ControlRecord> => {
  const move = <Value>(kind: RecordKind<readonly [string], Value>) =>
    kind.list(records).flatMap(([[key], value]) => {
      const moved = renameInKey(key, name, listed)
      return moved === key ? [] : [kind.make([moved], value), kind.tombstone([key])]
    })
  const blocks = readStoredAcls(records).listBlocks("target").filter(({ principal }) => principal === name)
  return [
    ...move(CopiedAclRecord),
    ...move(RevokedAclRecord),
    ...move(ProtectionAclRecord),
    ...blocks.flatMap((block) => [
      planWriteBlock("target", { ...block, principal: listed }, "created"),
      planWriteBlock("target", block, "forgotten")
    ]),
    ...ListedNameRecord.get(records, [name]) === listed ? [] : [ListedNameRecord.make([name], listed)]
  ]
}

/** The records as they would be with these names, which `aliases` has by the name under which the target lists them. */
export const withListedNames = (records: ControlRecords, aliases: ReadonlyMap<string, string>): ControlRecords =>
  new Map([...records, ...aliases.entries().map(([listed, name]) => ListedNameRecord.make([name], listed))])

export const planRevocation = (key: string, change: "revoked" | "resolved"): ControlRecord =>
  change === "revoked" ? RevokedAclRecord.make([key], true) : RevokedAclRecord.tombstone([key])

export const planWriteBlock = (
  side: Side,
  { principal, topic }: WriteBlock,
  change: "created" | "forgotten"
): ControlRecord =>
  change === "created"
    ? WriteBlockRecord.make([side, topic, principal], true)
    : WriteBlockRecord.tombstone([side, topic, principal])

export const planStandbyAccess = (target: string, access: "left writable" | "blocked"): ControlRecord =>
  access === "blocked" ? WritableTopicRecord.tombstone([target]) : WritableTopicRecord.make([target], true)

/** Null forgets them. */
export const planRestorations = (restorations: Restorations | null): ControlRecord =>
  restorations === null ? RestoredAclsRecord.tombstone([]) : RestoredAclsRecord.make([], restorations)
