/** The findings about the ACLs, users and quotas of applications. */
import type { FindingDefinitions } from "../definition.ts"
import { APPLICATION, STATE } from "../kinds.ts"

export const ACCESS_FINDINGS = {
  "access-lost": {
    ...APPLICATION,
    severity: "risk",
    accept: { flag: true, file: "principal" },
    headline: ({ principals, target }) => `${principals} would lose access on "${target}"`,
    remedy: "Grant the same access on the standby",
    acceptableIf: "the principal does not need that access",
    about:
      "A principal may do something on the primary that it may not do on the standby, so its application would fail after a failover. Run the printed commands in their order, or set `sync.acls: all`. onceover itself withholds an ALLOW if it cannot copy a DENY that limits it. That happens if the DENY would lock the mirror out, or if its host is a range such as `10.0.0.0/8` and the standby is older than Kafka 4.4. On such a primary, an ACL with a range has no effect, and is not copied."
  },
  "access-narrowed": {
    ...APPLICATION,
    severity: "risk",
    accept: { flag: true, file: "principal" },
    headline: ({ principals, target }) => `${principals} could not use new names on "${target}"`,
    remedy: "Grant the wider access on the standby",
    acceptableIf: "the application uses no new names",
    about:
      "The primary has an ALLOW on a prefix, or on every group or transactional id. onceover copied it only to the names that exist now, usually because the wider ACL would also grant access to the standby's own resources. An application that uses a new name after the failover is denied. If the wider access is acceptable, run the printed commands. onceover checks an ACL when it creates it, and only against the resources that it may describe."
  },
  "access-too-wide": {
    ...STATE,
    severity: "risk",
    accept: { flag: true, file: "principal" },
    leavesReady: true,
    headline: ({ has, principals, source, target }) =>
      `${principals} ${has} more access on "${target}" than on "${source}"`,
    about:
      "An ALLOW on the standby allows something that the primary does not. Either onceover copied it and cannot add a DENY that limits it, or the flow has `sync.acls: all` and did not create the ALLOW, which may be left over from an earlier flow. Remove it with the printed command, or grant the same access on the primary."
  },
  "access-only-on-target": {
    ...STATE,
    severity: "note",
    about:
      "A principal may read or write a copy on the standby, but not its original on the primary. That is normal for the standby's own consumers and administrators. If you did not intend it, remove or narrow the ALLOW."
  },
  "acl-copy-deleted": {
    ...APPLICATION,
    severity: "risk",
    accept: { flag: true, file: false },
    headline: ({ target }) => `another client has deleted copied ACLs on "${target}"`,
    remedy: "Make the tool that manages the standby's ACLs keep them",
    about:
      "Another client has deleted ACLs that onceover created on the standby. The flow creates them again, but not after a failover, so the next deletion would lock the applications out. See [Tools that manage ACLs](mirrored.md#tools-that-manage-acls). After repeated deletions, the finding stays until an hour has passed without one."
  },
  "acl-copy-missing": {
    ...APPLICATION,
    severity: "risk",
    accept: { flag: true, file: false },
    precedence: -1,
    headline: ({ target }) => `"${target}" lacks ACLs that the flow copies`,
    remedy: "Keep the flow running, and fix what its task \"acls\" reports",
    about:
      "The standby lacks ACLs that the flow copies, so after a forced failover the applications would lack that access. The next ACL sync or a planned `promote` creates them. After `promote --force`, run the printed commands."
  },
  "acl-copy-pending": {
    ...APPLICATION,
    severity: "note",
    about:
      "The primary has new ACLs, which the next ACL sync or a planned `promote` copies. If the sync cannot copy them, the flow reports `sync-stalled`. `promote --force` cannot copy them, and reports them as `acl-copy-missing`."
  },
  "copy-unprotected": {
    ...STATE,
    severity: "risk",
    accept: { flag: true, file: false },
    leavesReady: true,
    headline: ({ target }) => `everyone may be able to read and write copies on "${target}"`,
    about:
      "The primary protects a topic, but no ACL matches its copy, and the standby sets `allow.everyone.if.no.acl.found`. If that is `true`, every principal can read and write the copy. The printed command gives the copy its first ACL, for the mirror. From then on, every other principal needs an ACL too."
  },
  "clients-unknown": {
    ...APPLICATION,
    severity: "risk",
    accept: { flag: true, file: false },
    leavesReady: true,
    headline: ({ target }) => `the ACLs on "${target}" may not cover every client`,
    about:
      "Clients may need no ACL for a topic on the primary, so onceover cannot determine who they are. Some application may write to its copy on the standby. Make sure that the grants cover every application. While no application may write to a copy, or read as one of the groups that move, the finding is `not-checked`. An ALLOW on every topic counts only if it is for every principal, because otherwise it is usually an administrator's."
  },
  "target-without-acls": {
    ...STATE,
    severity: "note",
    about:
      "The primary protects a topic with ACLs, but the standby has no authorizer, or the mirror logs in there with MSK's IAM, to which ACLs do not apply. Unless something else restricts access there, such as a provider's roles, every client that can connect can read and write the copy."
  },
  "acl-not-copied": {
    ...APPLICATION,
    severity: "note",
    about:
      "A principal has an ACL on the cluster, or on every topic. onceover copies no cluster ACL except IDEMPOTENT_WRITE, and copies `*` only to the mirrored topics. The finding also covers all that a monitor, such as a lag exporter, could not describe on the standby. A monitor is a principal that may only DESCRIBE or DESCRIBE_CONFIGS. Grant it yourself if the principal needs it on the standby."
  },
  "acl-revoked": {
    ...STATE,
    severity: "risk",
    accept: { flag: true, file: "principal" },
    headline: ({ principals, target }) => `${principals} would regain revoked access on "${target}"`,
    remedy: "Remove the ACL on the standby too, or create it again on the primary",
    about:
      "After a failover, an administrator deleted an ACL that onceover had copied to the new primary. The other cluster still has the original, so a failback would bring the access back. onceover neither deletes your ACLs nor copies this one again. To revoke the access, remove the original too. To keep it, create the copy again. Also do that if the cluster has lost the copy because it was rebuilt or restored."
  },
  "acl-sync-failed": {
    ...APPLICATION,
    severity: "risk",
    accept: { flag: true, file: false },
    isOnlyInCommands: true,
    about:
      "`promote` could not copy the latest changes of the ACLs. Fix the cause that the message gives, and run it again."
  },
  "mirror-denied": {
    ...STATE,
    severity: "risk",
    accept: { flag: true, file: false },
    showsDenial: true,
    headline: ({ groups, subjectKind, topics }) =>
      `a DENY keeps the mirror from ${subjectKind === "group" ? groups : topics}`,
    remedy: "Remove that DENY",
    about:
      "A DENY on one of the clusters takes away an operation that the mirror needs on a topic or group. No ALLOW overrides a DENY, so remove it with the printed command. If it is a DENY for every principal, first deny the others by name. If the topic or group is not to move, exclude it in the file."
  },
  "user-missing": {
    ...APPLICATION,
    severity: "risk",
    accept: { flag: true, file: "principal" },
    headline: ({ principals, target }) => `${principals} cannot log in to "${target}"`,
    remedy: "Create the user on the standby with kafka-configs.sh",
    acceptableIf: "the user does not move",
    about:
      "A SCRAM user of the primary cannot log in to the standby with the same mechanism. Kafka does not reveal passwords, so create the user with the printed command. For the same reason, onceover cannot notice a password that was changed on only one cluster."
  },
  "quota-differs": {
    ...APPLICATION,
    severity: "note",
    about:
      "A client quota differs between the clusters. Quotas depend on the hardware, so onceover does not copy them. The printed command does, and never deletes a quota."
  },
  "writes-not-blocked": {
    ...APPLICATION,
    severity: "risk",
    accept: { flag: true, file: false },
    headline: () => "standby.read.only cannot block all writes",
    remedy: "Fix that cause, or remove standby.read.only from the file",
    about:
      "`standby.read.only` is set, but onceover cannot keep applications from writing to a topic on one of the clusters. The message says why. Fix that, or remove the setting. onceover creates no block if `User:*` may write, because that would stop the mirror itself. Nor does it block a topic that is mirrored both ways, one that is open to everyone because it has no ACL, or one on a cluster where the mirror logs in with IAM."
  },
  "standby-written": {
    ...APPLICATION,
    severity: "note",
    about:
      "Records were still being written to a topic when `reverse` or `resume` made its cluster the standby, so the topic got no write blocks: they could make an application drop records. Move that application, and then run the printed command. If a flow without the offset map was copying stranded records at the time, the writes may have been its own."
  },
  "primary-blocked": {
    ...APPLICATION,
    severity: "note",
    resolvedBy: "promote",
    about:
      "Applications cannot write to a topic on the primary, because a `promote` is running or was killed, or because `resume` could not reach that cluster. Run `promote` again to finish the failover, or `resume` to stay."
  }
} as const satisfies FindingDefinitions
