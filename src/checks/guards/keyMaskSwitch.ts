/**
 * Keeps a flow from giving a key a second image in one copy, where its new records and its tombstone would miss its earlier ones.
 *
 * A lane writes only while its process's fingerprint is among those stored for the copy. The topic refresh stores another one only
 * if it gives the same keys, or if the copy has no record and no process runs that could still write one with the earlier masks.
 */
import { Effect } from "effect"
import { isDeepStrictEqual } from "node:util"
import { isMask } from "../../config/transforms.ts"
import type { MaskParams, ResolvedFlow } from "../../config/types.ts"
import { listProcesses } from "../../flow/control/otherProcesses.ts"
import type { ControlRecord, ControlRecords } from "../../flow/control/recordKind.ts"
import { sharedSettings } from "../../flow/control/sharedSettings.ts"
import { makeTopicDeletion, toClusterAddress } from "../../flow/findings/adminCommand.ts"
import { makeCommand } from "../../flow/findings/commandText.ts"
import { aboutTopic, type Finding, makeFinding } from "../../flow/findings/finding.ts"
import { toSteps } from "../../flow/findings/remedy.ts"
import { isHeartbeatTopic } from "../../flow/heartbeatTopics.ts"
import { type KeyFingerprint, listKeyFingerprints, planKeyFingerprints } from "../../flow/state/keyFingerprints.ts"
import { findTargetId } from "../../flow/state/routes.ts"
import { findTopics } from "../../kafka/admin/findTopics.ts"
import { checkHasHadRecords } from "../../kafka/admin/hasHadRecords.ts"
import type { WireError } from "../../kafka/wire/errors.ts"
import { wasRecreated } from "../../kafka/wire/topicId.ts"
import { nameBeforeRouting } from "../../mirror/transforms/routed.ts"
import { listTopicMasks } from "../../mirror/transforms/topicTransforms.ts"
import type { ConnectedFlow } from "../../topics/connectedFlow.ts"
import { hasSecretsOf, takeKeyFingerprint, UNSTATED_FORMAT } from "../../topics/keyImages.ts"
import { listPlacedRoutes } from "../../topics/placement.ts"
import type { MirroredTopic } from "../../topics/selectTopics.ts"
import { listFirst } from "../../util/text.ts"
import { compareImages } from "./sampleImages.ts"

export type KeyGuardContext = Pick<ConnectedFlow, "chain" | "clusters" | "config" | "controlLog" | "flow">

/** So that a command stays short enough for a log line. */
const TOPICS_PER_COMMAND = 50
const CONCURRENCY = 8

const includes = (all: ReadonlyArray<KeyFingerprint>, one: KeyFingerprint): boolean =>
  all.some((stored) => isDeepStrictEqual(stored, one))

/** A reverse flow has no transforms, and heartbeats pass them by. A topic that a masking flow does not name is left out anyway. */
const isGuarded = (flow: ResolvedFlow, topic: MirroredTopic): boolean => {
  if (flow.reverses !== undefined || isHeartbeatTopic(flow, topic.source)) return false
  const masks = flow.transforms.filter(isMask)
  return masks.every(({ negate }) => negate) || listTopicMasks(flow, topic.source, nameBeforeRouting(topic)).length > 0
}

const listMaskParamsOf = (flow: ResolvedFlow, topic: MirroredTopic): ReadonlyArray<MaskParams> =>
  listTopicMasks(flow, topic.source, nameBeforeRouting(topic)).flatMap(({ params }) =>
    params === "public" ? [] : [params]
  )

/** A topic whose fingerprint is not stored. */
interface SwitchedTopic {
  readonly topic: MirroredTopic
  readonly own: KeyFingerprint
  readonly stored: ReadonlyArray<KeyFingerprint>
  /** What has made the keys that its copy may have. */
  readonly earlier: KeyFingerprint
}

/** A copy without a fingerprint adopts this process's, except that the releases that stored none had no `key.format`. */
const listSwitched = (flow: ResolvedFlow, records: ControlRecords, topics: ReadonlyArray<MirroredTopic>) =>
  topics.filter((topic) => isGuarded(flow, topic)).flatMap((topic): ReadonlyArray<SwitchedTopic> => {
    const [own, stored] = [takeKeyFingerprint(flow, topic), listKeyFingerprints(records, topic)]
    if (includes(stored, own)) return []
    const adopted = own.map((mask) => mask.key === "hash" ? { ...mask, format: UNSTATED_FORMAT } : mask)
    return [{ topic, own, stored, earlier: stored.at(-1) ?? adopted }]
  })

/** Returns a function that lists the target topics which may have records of a source topic. */
const readWrittenCopies = Effect.fnUntraced(
  function*({ clusters, controlLog, flow }: KeyGuardContext, topics: ReadonlyArray<MirroredTopic>) {
    const records = controlLog.cached()
    const routes = listPlacedRoutes(flow, records, topics).flatMap(({ source, sourceId, target }) => {
      const targetId = findTargetId(records, target, sourceId)
      return targetId === undefined ? [] : [{ source, target, targetId }]
    })
    const found = yield* findTopics(clusters.target, routes.map(({ target }) => target))
    const hasHadRecords = yield* checkHasHadRecords(clusters.target, [...found.keys()])
    const written = routes.filter(({ target, targetId }) => {
      const id = found.get(target)?.id
      if (id === undefined) return false
      // A topic that was just recreated has no leaders yet.
      return wasRecreated(targetId, id) ? hasHadRecords(target) === "maybe" : hasHadRecords(target) !== "never"
    })
    const bySource = Map.groupBy(written, ({ source }) => source)
    return ({ source }: MirroredTopic): ReadonlyArray<string> => bySource.get(source)?.map(({ target }) => target) ?? []
  }
)

/** The running processes that have other transforms. One that cannot be seen stops writing when it reads the new fingerprint. */
const listRivals = ({ clusters, flow }: KeyGuardContext) =>
  Effect.map(listProcesses(clusters.target, flow.name), (processes) => {
    const own = sharedSettings(flow, clusters.sourceId)["transforms"]
    return (processes ?? []).filter(({ settings }) => (settings["transforms"] ?? own) !== own).map(({ who }) => who)
  })

const describeMasks = (fingerprint: KeyFingerprint): string =>
  fingerprint.length === 0 ? "no mask of the key" : fingerprint.map(({ key }) => `key: ${key}`).join(" and then ")

const listHashSecrets = (fingerprint: KeyFingerprint): string =>
  fingerprint.flatMap(({ key, secret }) => key === "hash" ? [secret] : []).join()

/** `was` completes "written with", and `undo` completes "To continue as before,". */
const describeSwitch = (flow: ResolvedFlow, { earlier, own }: SwitchedTopic) => {
  if (describeMasks(earlier) !== describeMasks(own)) {
    const methods = describeMasks(earlier)
    return { was: methods, undo: earlier.length === 0 ? "set key: keep, or remove the mask" : `restore ${methods}` }
  }
  if (!hasSecretsOf(flow, earlier)) return { was: "another hash.secret", undo: "restore the earlier hash.secret" }
  const mask = earlier.find((one, n) => !isDeepStrictEqual(one, own[n]))
  if (mask?.key !== "fields") return { was: `key.format: ${mask?.format}`, undo: `set key.format: ${mask?.format}` }
  const [keep, hashed] = [mask.keep, mask.hashed].map((paths) => listFirst(paths, 20) || "nothing")
  return { was: `${keep} in keep, and ${hashed} in hash.fields`, undo: "list the key's fields as they were" }
}

interface RefusedTopic extends SwitchedTopic {
  readonly kind: "refused"
  /** The target topics that have records. If there are none, `rivals` may write some. */
  readonly copies: ReadonlyArray<string>
  readonly rivals: ReadonlyArray<string>
  /** Why the images could not be compared. Null if they differ. */
  readonly doubt: string | null
}

type JudgedSwitch = RefusedTopic | { readonly kind: "allowed"; readonly record: ControlRecord }

const allow = (topic: MirroredTopic, fingerprints: ReadonlyArray<KeyFingerprint>): JudgedSwitch => ({
  kind: "allowed",
  record: planKeyFingerprints(topic, fingerprints)
})

const judgeSwitches = Effect.fnUntraced(function*(context: KeyGuardContext, topics: ReadonlyArray<MirroredTopic>) {
  const switched = listSwitched(context.flow, context.controlLog.cached(), topics)
  const changed = switched.filter(({ earlier, own }) => !isDeepStrictEqual(earlier, own))
  const adopted = [...new Set(switched).difference(new Set(changed))].map(({ own, topic }) => allow(topic, [own]))
  if (changed.length === 0) return adopted
  const listCopies = yield* readWrittenCopies(context, changed.map(({ topic }) => topic))
  const readRivals = yield* Effect.cached(listRivals(context))
  const judge = Effect.fnUntraced(function*(one: SwitchedTopic): Effect.fn.Return<JudgedSwitch, WireError> {
    const { earlier, own, stored, topic } = one
    const copies = listCopies(topic)
    const rivals = copies.length === 0 && stored.length > 0 ? yield* readRivals : []
    if (copies.length + rivals.length === 0) return allow(topic, [own])
    const verdict = listHashSecrets(earlier) === listHashSecrets(own)
      ? yield* compareImages(context, topic, earlier, own)
      : "different"
    if (verdict === "same") return allow(topic, [...stored, own])
    return { ...one, kind: "refused", copies, rivals, doubt: verdict === "different" ? null : verdict.unknown }
  })
  return [...adopted, ...yield* Effect.forEach(changed, judge, { concurrency: CONCURRENCY })]
})

const reportRivals = (flow: ResolvedFlow, refused: RefusedTopic): Finding => {
  const { rivals, topic } = refused
  const message = `another process may still write ${topic.target} with ${describeSwitch(flow, refused).was} ` +
    `(${listFirst([...new Set(rivals)], 3, "; ")}), so a key could get two different masked keys`
  const remedies = [{ text: "Stop that process, or restart it with this file" }]
  return makeFinding("key-mask-changed", aboutTopic(topic.source), message, { remedies })
}

/** The findings share their commands, so that a rotation of many topics is printed once. */
const reportWritten = (
  { config, flow }: KeyGuardContext,
  all: ReadonlyArray<RefusedTopic>,
  joined: ReadonlyArray<string>
): ReadonlyArray<Finding> => {
  const deleted = new Set([...all.flatMap(({ copies }) => copies), ...joined])
  const andJoined = joined.length === 0 ? "" : ", also those whose hashed fields would no longer join"
  const rotation = toSteps(
    `To change the keys, stop every process of the flow, and save any records that only the copies have${andJoined}. After that`,
    [
      makeTopicDeletion(toClusterAddress(config, flow.target), deleted),
      makeCommand("run", config.path, { "until-caught-up": true })
    ]
  )
  return all.map((refused) => {
    const { copies, doubt, topic } = refused
    const { undo, was } = describeSwitch(flow, refused)
    const harm = doubt === null
      ? "With this file, a key's new records and its tombstone would miss its earlier records"
      : `It could not be determined whether this file gives the same keys: ${doubt}`
    const message = `${listFirst(copies)} has records that were written with ${was}. ${harm}`
    const remedies = [{ text: `To continue as before, ${undo}` }, ...rotation]
    return makeFinding("key-mask-changed", aboutTopic(topic.source), message, { remedies })
  })
}

/** After a change of the secret, the copies that have hashes only in their values need a rotation too. */
const listJoinedCopies = Effect.fnUntraced(function*(
  context: KeyGuardContext,
  topics: ReadonlyArray<MirroredTopic>,
  refused: ReadonlyArray<RefusedTopic>
) {
  const { flow } = context
  const rotated = refused.filter(({ earlier }) => !hasSecretsOf(flow, earlier))
  const secrets = new Set(
    rotated.flatMap(({ topic }) => listMaskParamsOf(flow, topic).map((params) => params.get("hash.secret")))
  )
  if (secrets.size === 0) return []
  const names = new Set(refused.map(({ topic }) => topic.source))
  const joined = topics.filter((topic) =>
    !names.has(topic.source) && topic.use === undefined &&
    listMaskParamsOf(flow, topic).some((params) => params.has("hash.fields") && secrets.has(params.get("hash.secret")))
  )
  return joined.flatMap(yield* readWrittenCopies(context, joined))
})

/** One finding for each topic that must be left out. */
export const findSwitchedKeyMasks = Effect.fnUntraced(
  function*(context: KeyGuardContext, topics: ReadonlyArray<MirroredTopic>) {
    const refused = (yield* judgeSwitches(context, topics)).filter((one) => one.kind === "refused")
    const written = refused.filter(({ copies }) => copies.length > 0)
    const joined = yield* listJoinedCopies(context, topics, written)
    const batches = Map.groupBy(written, (_, n) => Math.floor(n / TOPICS_PER_COMMAND))
    return [
      ...batches.values().flatMap((batch, n) => reportWritten(context, batch, n === 0 ? joined : [])),
      ...refused.filter(({ copies }) => copies.length === 0).map((one) => reportRivals(context.flow, one))
    ]
  }
)

/** For the topics that the flow is about to mirror. They are judged again, because another process may just have stored its fingerprint. */
export const planKeyMasks = Effect.fnUntraced(
  function*(context: KeyGuardContext, topics: ReadonlyArray<MirroredTopic>) {
    const { controlLog, flow } = context
    if (listSwitched(flow, controlLog.cached(), topics).length === 0) return []
    // An unavailable control topic must not keep the flow from its other topics.
    yield* Effect.ignore(Effect.timeout(controlLog.read, "2 seconds"))
    return (yield* judgeSwitches(context, topics)).flatMap((one) => one.kind === "allowed" ? [one.record] : [])
  }
)

const OTHER_KEYS = "its keys are masked with other settings than this process has. onceover check prints the remedies"

/** Returns why a lane must not write the records of a source topic now, or null. It is called for each delivery. */
export const makeKeyGate = (
  { controlLog, flow }: Pick<ConnectedFlow, "controlLog" | "flow">,
  findTopic: (source: string) => MirroredTopic | undefined
): (source: string) => string | null => {
  const verdicts = new Map<string, { records: ControlRecords; topic: MirroredTopic; isOpen: boolean }>()
  return (source) => {
    const [records, known] = [controlLog.cached(), verdicts.get(source)]
    // A lane may still have records of a topic that a refresh has left out.
    const topic = findTopic(source) ?? known?.topic
    if (topic === undefined) return null
    if (known?.records === records && known.topic === topic) return known.isOpen ? null : OTHER_KEYS
    const stored = listKeyFingerprints(records, topic)
    const isOpen = stored.length === 0 || !isGuarded(flow, topic) || includes(stored, takeKeyFingerprint(flow, topic))
    verdicts.set(source, { records, topic, isOpen })
    return isOpen ? null : OTHER_KEYS
  }
}
