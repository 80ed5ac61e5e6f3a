/**
 * `sync.topic.deletes`: deletes a target topic after its source topic was deleted. All of these must hold:
 *
 * - This flow created the target topic, and its control topic shows that it mirrored the source topic there. Current
 *   naming rules do not matter.
 * - The topic is in the state "mirroring", and the target topic was never promoted. No other flow has it promoted either.
 * - The source reported the topic as unknown in two consecutive passes. An authorization error does not count.
 * - The cluster that reported it is the one that had the topic. If a lost source was replaced, the target has the only copy.
 * - That cluster has not been rebuilt under its old id (rebuiltSource.ts).
 * - The target topic had no records that the source topic lacked (integrity/differences/onlyCopies.ts).
 * - The source has not just lost the end of a log. A restore from a backup also loses the topics that were created after it.
 * - The topic is not paused. After a failover, the target topic is the one in use.
 * - No other topic, of this flow or another, is or was mirrored to the same target topic. While any flow's control topic
 *   is unreadable, or an ACL may hide one, nothing is deleted.
 * - If a router names the target topic, no transform runs the user's code, which may send other topics' records there too.
 *
 * The decision is made once. The flow forgets a source topic only if no copy is left, because the stored id is what shows that a
 * successor was recreated, and that groups have yet to read the records of its predecessor.
 */
import { Clock, Effect, Result } from "effect"
import { deleteTopic } from "../../kafka/admin/deleteTopic.ts"
import { findTopics } from "../../kafka/admin/findTopics.ts"
import { findUnknownTopics } from "../../kafka/admin/unknownTopics.ts"
import type { Cluster, TopicMetadata } from "../../kafka/wire/cluster.ts"
import type { WireError } from "../../kafka/wire/errors.ts"
import { isTopicId } from "../../kafka/wire/topicId.ts"
import { isCutIn, listCuts } from "../../flow/state/cuts.ts"
import type { WithCommands } from "../../flow/commands/follower.ts"
import { readCommands } from "../../flow/state/flowCommands.ts"
import type { Naming } from "../../topics/naming.ts"
import { listStoredRoutes } from "../../flow/state/routes.ts"
import { type ControlLog, controlTopicName } from "../../flow/control/controlLog.ts"
import type { ControlRecords } from "../../flow/control/recordKind.ts"
import type { TaskReport } from "../../flow/control/tasks.ts"
import type { MirroredTopic } from "../../topics/selectTopics.ts"
import { CONSUMER_OFFSETS } from "../../kafka/admin/clusterIdentity.ts"
import { listWriters, type OtherFlows, readOtherFlows } from "../../topics/otherFlows.ts"
import { findOnlyCopies, findTruncatedSince, type SelectIntact } from "../../integrity/differences/onlyCopies.ts"
import { makePermission } from "../../topics/permission.ts"
import { indexOwnership } from "../../flow/state/ownership.ts"
import { makeSourceStorage, makeSurvivorTest, type SourceStorage } from "./rebuiltSource.ts"
import { planSourceDeletion, readUndecided, type TopicIdentity } from "../../flow/state/identities.ts"
import { type Finding, makeTaskFailure, makeTaskNote } from "../../flow/findings/finding.ts"

/** A "survivor" is a topic that existed beside the deleted one, and still has its id. It shows that the cluster was not rebuilt. */
const NO_SURVIVOR =
  "no topic that the flow has seen beside it still has its topic id, so the source may have been rebuilt. " +
  `To let the flow rule that out in future, grant it DESCRIBE on the source's ${CONSUMER_OFFSETS}, and restart it`

const SOURCE_REBUILT =
  "topic deletes are not synced: the source no longer shows the id that __consumer_offsets had, so it may have been rebuilt, " +
  "and the target may have the only copies. If the mirror has lost DESCRIBE on that topic, grant it again. " +
  "Otherwise set sync.topic.deletes: false, and delete the target topics that you do not need"

const SOURCE_UNCHECKED =
  "topic deletes wait until the flow has checked the source's logs, because a restore from a backup can lose whole topics"

/** What it takes to decide about the deletions. */
export interface DeletionOptions {
  /** The flow's name. */
  readonly flow: string
  readonly source: Cluster
  /** The source cluster's id. */
  readonly sourceId: string
  readonly targetAdmin: Cluster
  readonly naming: Naming
  /** The transforms that may write to any topic. */
  readonly unpredictable: ReadonlyArray<string>
  readonly controlLog: ControlLog
  readonly topics: () => ReadonlyArray<MirroredTopic>
  readonly selectIntact: SelectIntact
}

export interface DeleteSyncOptions extends DeletionOptions {
  readonly withCommands: WithCommands
  readonly onDeleted: (target: string, message: string) => void
}

/** Source topics whose deletion is confirmed, and the facts needed to decide about their targets. */
interface DeletedTopics {
  /** The deleted topics as recorded in the control topic, by topic name and then by topic id. */
  readonly topics: ReadonlyMap<string, ReadonlyMap<string, TopicIdentity>>
  readonly records: ControlRecords
  /** Target topics that the flow has written to, according to its control topic. */
  readonly writers: ReturnType<typeof listStoredRoutes>
  readonly existing: ReadonlyMap<string, TopicMetadata>
  readonly otherFlows: OtherFlows
  /** By target topic: why an accident may have left it with the only copy. */
  readonly accidents: ReadonlyMap<string, string>
}

/** Finds the target topics of the deleted topics, and fetches their metadata. */
const findTargets = Effect.fnUntraced(function*(
  { naming, targetAdmin }: DeletionOptions,
  records: ControlRecords,
  topics: DeletedTopics["topics"]
) {
  const written = listStoredRoutes(records, ["target", "routed"])
  const byCurrentNaming = [...topics].flatMap(([topic, ids]) =>
    [...ids].map(([sourceId, { suffix }]) => ({ sourceId, target: naming.targetName(topic) + suffix, targetId: "" }))
  )
  const existing = yield* findTopics(targetAdmin, [...written, ...byCurrentNaming].map(({ target }) => target))
  // If a transform routes by record, the control topic lists no route to a target topic that is still empty, although
  // the flow created it.
  const findOwnership = indexOwnership(records)
  const empty = byCurrentNaming.filter(({ target }) => {
    const now = existing.get(target)
    return now !== undefined && isTopicId(now.id) && findOwnership(now)?.isCreated === true
  })
  return { existing, writers: [...written, ...empty] }
})

/** For this long after a truncation, a missing topic may have been lost in the same accident. */
const ACCIDENT_MS = 24 * 3_600_000

/** Each name's last topic is the one that was deleted on purpose. */
const findLastId = (ids: ReadonlyMap<string, TopicIdentity>): string => [...ids.keys()].at(-1) ?? ""

/** Returns why the source may have lost a topic in an accident of the whole cluster, or null. */
type FindSourceAccident = (topicId: string) => string | null

const readSourceAccidents = (options: DeletionOptions, storage: SourceStorage, sinceMs: number): FindSourceAccident => {
  const records = options.controlLog.cached()
  const truncated = findTruncatedSince(records, sinceMs)
  if (truncated !== undefined) {
    return () => `the source has also lost records of ${truncated}, so it may have been restored from a backup`
  }
  const hasSurvivor = makeSurvivorTest(records, options.topics())
  return (topicId) => storage.isKnown() || hasSurvivor(topicId) ? null : NO_SURVIVOR
}

const findAccidents = Effect.fnUntraced(function*(
  target: Cluster,
  records: ControlRecords,
  { topics, writers }: Pick<DeletedTopics, "topics" | "writers">,
  findSourceAccident: FindSourceAccident
) {
  const targetsOf = Map.groupBy(writers, ({ sourceId }) => sourceId)
  const routes = [...topics].flatMap(([source, ids]) => {
    const sourceId = findLastId(ids)
    return [...ids.keys()].flatMap((id) => targetsOf.get(id) ?? [])
      .map((route) => ({ source, sourceId, target: route.target, partitions: 0 }))
  })
  const onlyCopies = yield* findOnlyCopies(target, records, routes)
  const accidents = new Map(
    onlyCopies.keys().map((name) => [name, "it has records that the deleted topic did not have"])
  )
  for (const route of routes) {
    const accident = findSourceAccident(route.sourceId)
    if (accident !== null) accidents.set(route.target, accident)
  }
  return accidents
})

/** Whether to delete a target topic. `why` is null if there is nothing to report: it is gone, or the flow still uses it. */
type Decision = { readonly shouldDelete: true; readonly copy: TopicMetadata } | {
  readonly shouldDelete: false
  readonly why: string | null
}

const makeDecider = (options: DeletionOptions, gone: DeletedTopics) => {
  const { accidents, existing, otherFlows, records, topics, writers } = gone
  const targets = new Set(options.topics().map((topic) => topic.target))
  // By topic id: the stored source topics that are not among the deleted ones. Their target topics must stay.
  const left = new Map([...readUndecided(records).values()].flatMap((ids) => [...ids]))
  const ids = new Set([...topics.values()].flatMap((some) => [...some.keys()]))
  for (const id of ids) left.delete(id)
  const cuts = listCuts(records)
  const may = makePermission(records)
  const routed = new Set(listStoredRoutes(records, ["routed"]).map(({ target }) => target))
  return (topic: string, name: string): Decision => {
    const now = existing.get(name)
    if (now === undefined || targets.has(name)) return { shouldDelete: false, why: null }
    if (cuts.some((cut) => isCutIn(cut, now)) || listWriters(otherFlows, now).some(({ isPromoted }) => isPromoted)) {
      return { shouldDelete: false, why: "clients have failed over to it" }
    }
    const others = writers.flatMap(({ sourceId, target }) => target === name ? left.get(sourceId) ?? [] : [])
    if (others.some(({ cluster }) => cluster !== options.sourceId)) {
      return { shouldDelete: false, why: `it may be the only copy of another cluster's ${topic}` }
    }
    if (others.length > 0) return { shouldDelete: false, why: null }
    const sharing = listWriters(otherFlows, now).find(({ sourceId }) => !ids.has(sourceId))
    if (sharing !== undefined) return { shouldDelete: false, why: `flow ${sharing.flow} has also mirrored to it` }
    const [code] = options.unpredictable
    if (code !== undefined && routed.has(name)) {
      return { shouldDelete: false, why: `your code in transform ${code} may have sent other topics' records to it` }
    }
    if (!may("deletion", { source: topic, target: name }, now.id)) {
      return {
        shouldDelete: false,
        why: "no broker has confirmed that this flow created it, and it may hold other producers' records"
      }
    }
    const accident = accidents.get(name)
    return accident === undefined ? { shouldDelete: true, copy: now } : { shouldDelete: false, why: accident }
  }
}

const deleteTargets = Effect.fnUntraced(function*(options: DeleteSyncOptions, gone: DeletedTopics) {
  const decide = makeDecider(options, gone)
  const deleted = new Set<string>()
  const findings: Array<Finding> = []
  for (const [topic, ids] of gone.topics) {
    const prefix = `topic ${topic} was deleted on the source`
    const routes = gone.writers.filter(({ sourceId }) => ids.has(sourceId))
    const names = new Set(routes.map(({ target }) => target))
    const noteKept = (name: string, why: string) =>
      findings.push(makeTaskNote(options.flow, `${prefix}: ${name} is kept because ${why}`))
    if (names.size === 0) noteKept("its target topic", "the control topic does not name it")
    let failed = false
    for (const name of names.difference(deleted)) {
      const decision = decide(topic, name)
      if (!decision.shouldDelete) {
        if (decision.why !== null) noteKept(name, decision.why)
        continue
      }
      const problem = yield* deleteTopic(options.targetAdmin, decision.copy)
      if (problem === null) {
        deleted.add(name)
        options.onDeleted(name, `${prefix}: ${name} is deleted (sync.topic.deletes)`)
      } else {
        failed = true
        findings.push(makeTaskFailure(options.flow, `${prefix}, and ${name} cannot be deleted: ${problem}`))
      }
    }
    // If the topic has been recreated meanwhile, its new id must remain the last that was written.
    if (failed || options.topics().some(({ source }) => source === topic)) continue
    const hasCopy = (id: string): boolean =>
      routes.some(({ sourceId, target }) => sourceId === id && gone.existing.has(target) && !deleted.has(target))
    yield* options.controlLog.write(
      [...ids].map(([id, { suffix }]) =>
        planSourceDeletion({ source: topic, sourceId: id }, hasCopy(id) ? { suffix, cluster: options.sourceId } : null)
      )
    )
  }
  return { changed: deleted.size, findings }
})

/** The stored topics of this cluster that the file still selects, but that the last topic refresh has not found. */
const listMissed = (options: DeletionOptions, records: ControlRecords): DeletedTopics["topics"] => {
  const mirrored = new Set(options.topics().map((topic) => topic.source))
  const isFromThisCluster = ([, { cluster }]: readonly [id: string, TopicIdentity]): boolean =>
    cluster === options.sourceId
  return new Map(
    [...readUndecided(records)].filter(([topic]) => !mirrored.has(topic) && options.naming.verdict(topic).mirrored)
      .map(([topic, ids]) => [topic, new Map([...ids].filter(isFromThisCluster))] as const)
      .filter(([, ids]) => ids.size > 0)
  )
}

/** Those of the missed topics that may be deleted in their state, and that the source reports as unknown. */
const findGone = ({ source, sourceId }: DeletionOptions, records: ControlRecords, missed: DeletedTopics["topics"]) => {
  const { may } = readCommands(records)
  return findUnknownTopics(source, sourceId, missed.keys().filter((topic) => may("deletion", topic)))
}

const describeUnread = (target: Cluster, { unread }: OtherFlows): string => {
  const topics = unread.map(({ name }) => controlTopicName(name))
  const why = `${topics.join(", ")} cannot be read, and may show that another flow mirrors to the same topics`
  const remedy = unread.every(({ cause }) => cause === "unavailable")
    ? "If that flow was removed permanently, delete its control topic"
    : `Grant ${target.principal} READ on the topics with the prefix ${controlTopicName("")} on "${target.name}"`
  return `topic deletes are not synced: ${why}. ${remedy}`
}

/** Reads the facts about these deleted topics. If nothing may be decided now, it fails with the findings that say why. Changes nothing. */
const examineDeleted = Effect.fnUntraced(function*(
  options: DeletionOptions,
  storage: SourceStorage,
  records: ControlRecords,
  topics: DeletedTopics["topics"]
): Effect.fn.Return<Result.Result<DeletedTopics, ReadonlyArray<Finding>>, WireError> {
  if (topics.size === 0) return Result.fail([])
  if (yield* storage.mayBeRebuilt) return Result.fail([makeTaskFailure(options.flow, SOURCE_REBUILT)])
  const sinceMs = (yield* Clock.currentTimeMillis) - ACCIDENT_MS
  // After a truncation, every copy is kept. That decision must not wait for the checks below, which could outlast ACCIDENT_MS.
  const mayDelete = findTruncatedSince(records, sinceMs) === undefined
  const others = mayDelete ? options.topics() : []
  const intact = yield* options.selectIntact(others)
  if (intact.length < others.length) return Result.fail([makeTaskNote(options.flow, SOURCE_UNCHECKED)])
  const outputs = yield* findTargets(options, records, topics)
  const accidents = yield* findAccidents(
    options.targetAdmin,
    options.controlLog.cached(),
    { ...outputs, topics },
    readSourceAccidents(options, storage, sinceMs)
  )
  const otherFlows = yield* readOtherFlows(options.targetAdmin, { except: [options.flow], countsHidden: true })
  if (mayDelete && otherFlows.unread.length > 0) {
    return Result.fail([makeTaskFailure(options.flow, describeUnread(options.targetAdmin, otherFlows))])
  }
  return Result.succeed({ ...outputs, accidents, topics, records, otherFlows })
})

/** The target topics that the sync would delete. Changes nothing. */
export const previewDeletions = Effect.fnUntraced(function*(options: DeletionOptions) {
  const records = options.controlLog.cached()
  const missed = listMissed(options, records)
  const gone = yield* findGone(options, records, missed)
  const storage = makeSourceStorage(options.source, options.sourceId, options.controlLog)
  const found = yield* examineDeleted(
    options,
    storage,
    records,
    new Map([...missed].filter(([topic]) => gone.has(topic)))
  )
  if (Result.isFailure(found)) return []
  const { topics, writers } = found.success
  const decide = makeDecider(options, found.success)
  const names = [...topics].flatMap(([topic, ids]) =>
    writers.filter(({ sourceId, target }) => ids.has(sourceId) && decide(topic, target).shouldDelete)
  )
  return [...new Set(names.map(({ target }) => target))]
})

/**
 * Returns an effect that checks for deleted source topics once. Create it once per flow start: it remembers the
 * previous check, and a topic must be unknown in two in a row.
 */
export const makeDeleteSync = (options: DeleteSyncOptions): Effect.Effect<TaskReport, WireError> => {
  /** Topics that were unknown in the previous pass. */
  let before: ReadonlySet<string> = new Set()
  const storage = makeSourceStorage(options.source, options.sourceId, options.controlLog)
  return Effect.gen(function*() {
    const records = yield* options.controlLog.read
    const missed = listMissed(options, records)
    // A source that was rebuilt already must not vouch for the topics that it has lost.
    const hasSurvivor = makeSurvivorTest(records, options.topics())
    if (missed.values().map(findLastId).every(hasSurvivor)) yield* storage.remember
    const gone = yield* findGone(options, records, missed)
    const topics = new Map([...missed].filter(([topic]) => gone.has(topic) && before.has(topic)))
    before = gone
    const found = yield* examineDeleted(options, storage, records, topics)
    if (Result.isFailure(found)) return { changed: 0, findings: found.failure }
    return yield* options.withCommands((commands) =>
      deleteTargets(options, {
        ...found.success,
        topics: new Map([...topics].filter(([topic]) => commands.may("deletion", topic))),
        records: options.controlLog.cached()
      })
    )
  })
}
