/** What the copies of ACLs are planned from. All ACLs have the target's principals, and none is a write block. */
import type { Naming } from "../../topics/naming.ts"
import type { Acl, ResourcePattern } from "./acl.ts"
import type { AclDialect } from "./dialect.ts"
import type { AclRoute } from "./topicCopies.ts"

/** What only `sync.acls: all` needs. */
export interface FullScope {
  /** The source's groups and transactional ids. */
  readonly sourceNames: ReadonlyArray<ResourcePattern>
  /** The mirror's principals on the source. */
  readonly sourceMirror: ReadonlyArray<string>
  /** Keys of the ACLs that the opposite direction copied to the source. */
  readonly inherited: ReadonlySet<string>
  /** Keys of this flow's copies that were deleted while the target was the primary. */
  readonly withdrawn: ReadonlySet<string>
  /** The target's topics that are no flow's standby, as far as is known. A retired flow leaves no record of its promotion. */
  readonly primaryTopics: ReadonlyArray<string>
  /** Those of `primaryTopics` that a flow is known to have promoted. */
  readonly promotedTopics: ReadonlyArray<string>
  /** The target's groups and transactional ids that are active, or have offsets in one of `primaryTopics`. */
  readonly clientsInUse: ReadonlyArray<ResourcePattern>
}

/** A group that `promote --group` has moved ahead of its topics. */
export interface MovedGroup {
  readonly id: string
  /** The target topics that it reads. */
  readonly topics: ReadonlyArray<string>
}

export interface CopyInputs {
  readonly source: ReadonlyArray<Acl>
  readonly target: ReadonlyArray<Acl>
  readonly naming: Pick<Naming, "verdict">
  /** The mirrored topics whose ACLs the flow may change. */
  readonly topics: ReadonlyArray<AclRoute>
  /** In the default mode, the copies of deleted source topics. Their ACLs still follow the source's. */
  readonly outlivingTopics: ReadonlyArray<AclRoute>
  /** Every topic that the flow has ever mirrored, except the standby copies of deleted topics. */
  readonly earlierTopics: ReadonlyArray<AclRoute>
  /** The target topics that were promoted, and that the target's clients now use. */
  readonly handedOver: ReadonlyArray<string>
  /** The resources that belong to the target, including those that were handed over. */
  readonly targetOwn: ReadonlyArray<ResourcePattern>
  /** The principals of the file's flows on the target, as far as they have names. */
  readonly mirror: ReadonlyArray<string>
  /** This flow's principals. Null if they are unknown. */
  readonly own: ReadonlyArray<string> | null
  /** The target topics that the flow has recorded as closed, for whichever login it had then. */
  readonly closed: ReadonlySet<string>
  readonly movedGroups: ReadonlyArray<MovedGroup>
  /** Keys of the ACLs that this flow has copied. */
  readonly copied: ReadonlySet<string>
  /** The target may have allow.everyone.if.no.acl.found. */
  readonly mayBeOpen: boolean
  /** The target's. */
  readonly dialect: AclDialect
  /** Whether what the source revokes is deleted on the target. */
  readonly isRevoking: boolean
  /** Null in the default mode. */
  readonly full: FullScope | null
}
