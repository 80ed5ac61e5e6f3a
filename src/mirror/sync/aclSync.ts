/**
 * One pass of the topic ACL sync (acls.ts has the rules). It changes only what differs, so it is safe to repeat.
 *
 * Guarantees
 * - Only strict mode deletes ACLs, and only those that this flow copied to a currently mirrored topic and that the source
 *   no longer has. The control topic records each copy before it is created. ACLs that the target already had are never
 *   recorded, so they are never deleted.
 * - If the source's ACLs cannot be read, nothing is deleted.
 * - The target never allows more during a pass than before or after it: a DENY is created before an ALLOW and deleted after it.
 */
import { Effect } from "effect"
import type { Cluster } from "../../wire/cluster.ts"
import { pluralize } from "../../util/plural.ts"
import { NONE, SECURITY_DISABLED, UNKNOWN_SERVER_ERROR } from "../../wire/protocol/errorCodes.ts"
import { BrokerError, brokerError, type WireError } from "../../wire/errors.ts"
import { createAcls } from "../../wire/messages/createAcls.ts"
import { deleteAcls } from "../../wire/messages/deleteAcls.ts"
import { describeAcls } from "../../wire/messages/describeAcls.ts"
import { splitIntoChunks } from "../../admin/chunkRequests.ts"
import { isRetriable } from "../../wire/retry.ts"
import type { Naming } from "../topics/naming.ts"
import { type Acl, aclKey, describeAcl, TOPIC_RESOURCE } from "../access/acl.ts"
import { readCommands, selectPermitted } from "../commands/flowCommands.ts"
import { type AclPlan, planAcls } from "./acls.ts"
import type { WithCommands } from "../commands/follower.ts"
import type { ControlLog } from "../control/controlLog.ts"
import { CopiedAclRecord, TargetNamesRecord } from "../control/records.ts"
import type { TaskReport } from "../control/tasks.ts"
import type { MirroredTopic } from "../topics/selectTopics.ts"

export interface AclSyncOptions {
  readonly source: Cluster
  readonly targetAdmin: Cluster
  readonly naming: Pick<Naming, "verdict">
  readonly topics: () => ReadonlyArray<MirroredTopic>
  /** Limits the changes to the topics whose state permits them. Default: all do. */
  readonly withCommands?: WithCommands
  readonly controlLog: ControlLog
  /** The mirror's principal on the target; null if unknown. */
  readonly principal: string | null
  readonly strict: boolean
  readonly dryRun: boolean
  readonly onChange: (message: string) => void
}

const ANY = 1
const ACLS_PER_REQUEST = 500

/** All topic ACLs; null if the cluster has no authorizer or no ACL API. Fails with BrokerError if access is denied. */
export const fetchTopicAcls = (cluster: Cluster): Effect.Effect<ReadonlyArray<Acl> | null, WireError> =>
  cluster.retrying(Effect.gen(function*() {
    const response = yield* cluster.request({ kind: "any" }, describeAcls, {
      resourceTypeFilter: TOPIC_RESOURCE,
      resourceNameFilter: null,
      patternTypeFilter: ANY,
      principalFilter: null,
      hostFilter: null,
      operation: ANY,
      permissionType: ANY
    })
    if (response.errorCode === SECURITY_DISABLED) return null
    if (response.errorCode !== NONE) {
      return yield* brokerError("DescribeAcls", response.errorCode, `cluster "${cluster.name}"`, response.errorMessage)
    }
    return response.resources.flatMap(({ acls, patternType, resourceName, resourceType }) =>
      acls.map((acl): Acl => ({ resourceType, resourceName, patternType, ...acl }))
    )
  })).pipe(Effect.catchTag("UnsupportedError", () => Effect.succeed(null)))

/** The changes that a pass would make; null if either cluster has no authorizer. */
export const planAclSync = Effect.fnUntraced(function*(
  options: Pick<AclSyncOptions, "source" | "targetAdmin" | "naming" | "topics" | "principal" | "controlLog">
) {
  const records = yield* options.controlLog.read
  const copied = new Set(CopiedAclRecord.list(records).map(([[acl]]) => acl))
  const source = yield* fetchTopicAcls(options.source)
  const target = yield* fetchTopicAcls(options.targetAdmin)
  if (source === null || target === null) return null
  const earlierTopics = TargetNamesRecord.list(records).flatMap(([[topic], names]) =>
    names.map((name) => ({ source: topic, target: name.target }))
  )
  const topics = selectPermitted(readCommands(records), "acls", options.topics())
  return planAcls({ ...options, source, target, topics, earlierTopics, copied })
})

const requests = {
  CreateAcls: (cluster: Cluster, acls: ReadonlyArray<Acl>) =>
    cluster.request({ kind: "any" }, createAcls, {
      creations: acls.map(({ patternType, ...acl }) => ({ ...acl, resourcePatternType: patternType }))
    }).pipe(Effect.map(({ results }) => results)),
  DeleteAcls: (cluster: Cluster, acls: ReadonlyArray<Acl>) =>
    cluster.request({ kind: "any" }, deleteAcls, {
      filters: acls.map((acl) => ({
        resourceTypeFilter: acl.resourceType,
        resourceNameFilter: acl.resourceName,
        patternTypeFilter: acl.patternType,
        principalFilter: acl.principal,
        hostFilter: acl.host,
        operation: acl.operation,
        permissionType: acl.permissionType
      }))
    }).pipe(Effect.map(({ filterResults }) => filterResults))
}

/** Whether the ACL was definitely not created. A request that timed out may still take effect. */
const isRejected = (error: BrokerError | null | undefined): boolean =>
  error instanceof BrokerError && !isRetriable(error) && error.code !== UNKNOWN_SERVER_ERROR

/** Keeps the first five problems, because if the principal lacks one permission, every ACL fails with the same error. */
const limitProblems = (problems: ReadonlyArray<string>): ReadonlyArray<string> =>
  problems.length <= 5 ? problems : [...problems.slice(0, 5), `and ${pluralize(problems.length - 5, "more ACL")}`]

const applyPlan = Effect.fnUntraced(
  function*(options: AclSyncOptions, plan: AclPlan, isPermitted: (topic: string) => boolean) {
    const { controlLog, onChange, strict, targetAdmin } = options
    const report = { changed: 0, problems: new Array<string>() }
    const kept = new Set(options.topics().filter(({ source }) => !isPermitted(source)).map(({ target }) => target))
    const mayChange = ({ resourceName }: Acl): boolean => !kept.has(resourceName) && isPermitted(resourceName)
    const missing = plan.missing.filter(mayChange)
    const revoked = strict ? plan.revoked.filter(mayChange) : []
    if (options.dryRun) {
      const copies = missing.map((acl) => `dry run: would be copied: ${describeAcl(acl)}`)
      const removals = revoked.map((acl) => `dry run: would be removed: ${describeAcl(acl)}`)
      return { ...report, notes: [...plan.notes, ...copies, ...removals] }
    }

    /** Returns each ACL's error, or null. */
    const change = Effect.fnUntraced(function*(api: keyof typeof requests, acls: ReadonlyArray<Acl>, done: string) {
      const results = yield* targetAdmin.retrying(requests[api](targetAdmin, acls))
      return acls.map((acl, n) => {
        const { errorCode: code = NONE, errorMessage: detail = null } = results[n] ?? {}
        if (code === NONE) {
          report.changed++
          onChange(`${done}: ${describeAcl(acl)}`)
          return null
        }
        const error = new BrokerError({ api, code, subject: `"${describeAcl(acl)}" on "${targetAdmin.name}"`, detail })
        report.problems.push(error.message)
        return error
      })
    })
    const forget = (keys: ReadonlyArray<string>) =>
      controlLog.write(keys.map((key) => CopiedAclRecord.tombstone([key])))

    for (const chunk of splitIntoChunks(missing, () => 1, ACLS_PER_REQUEST)) {
      // Write the ACLs to the control topic first: strict mode could never delete an ACL that was created but not recorded.
      yield* controlLog.write(chunk.map((acl) => CopiedAclRecord.make([aclKey(acl)], true)))
      const errors = yield* change("CreateAcls", chunk, "copied")
      yield* forget(chunk.filter((_, n) => isRejected(errors[n])).map(aclKey))
    }
    for (const chunk of splitIntoChunks(revoked, () => 1, ACLS_PER_REQUEST)) {
      const errors = yield* change("DeleteAcls", chunk, "removed because the source revoked it")
      yield* forget(chunk.filter((_, n) => errors[n] === null).map(aclKey))
    }
    if (strict) yield* forget(plan.forgotten)
    return { ...report, problems: limitProblems(report.problems), notes: plan.notes }
  }
)

export const syncAcls = Effect.fn("syncAcls")(
  function*(options: AclSyncOptions): Effect.fn.Return<TaskReport, WireError> {
    const plan = yield* planAclSync(options)
    if (plan === null) return { changed: 0, problems: [], notes: [] }
    return yield* options.withCommands?.(({ may }) => applyPlan(options, plan, (topic) => may("acls", topic))) ??
      applyPlan(options, plan, () => true)
  }
)
