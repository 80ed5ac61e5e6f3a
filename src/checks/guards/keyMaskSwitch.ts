/**
 * Keeps a flow from giving a key a second image in one copy, where its new records and its tombstone would miss its earlier ones, and
 * from hashing a copy's fields under a second secret.
 *
 * A lane writes only while its process's fingerprint is among those stored for the copy. The topic refresh stores another one only
 * if it gives the same keys, or if the copy has no record and no process runs that could still write one with the earlier masks.
 */
import { Effect, type Scope } from "effect"
import { isDeepStrictEqual } from "node:util"
import { isMask } from "../../config/transforms.ts"
import type { ResolvedFlow } from "../../config/types.ts"
import { listProcesses } from "../../flow/control/otherProcesses.ts"
import type { ControlRecords } from "../../flow/control/recordKind.ts"
import { sharedSettings } from "../../flow/control/sharedSettings.ts"
import { isHeartbeatTopic } from "../../flow/heartbeatTopics.ts"
import { type KeyFingerprint, listKeyFingerprints, planKeyFingerprints } from "../../flow/state/keyFingerprints.ts"
import { findTargetId } from "../../flow/state/routes.ts"
import { findTopics } from "../../kafka/admin/findTopics.ts"
import { checkHasHadRecords } from "../../kafka/admin/hasHadRecords.ts"
import type { WireError } from "../../kafka/wire/errors.ts"
import { wasRecreated } from "../../kafka/wire/topicId.ts"
import { nameBeforeRouting } from "../../mirror/transforms/routed.ts"
import { listTopicMasks } from "../../mirror/transforms/topicTransforms.ts"
import { makeProcessedReader } from "../../progress/lag/processedOffsets.ts"
import type { ConnectedFlow } from "../../topics/connectedFlow.ts"
import {
  isSecretReplaced,
  listKeyMasks,
  listSecrets,
  takeKeyFingerprint,
  UNSTATED_FORMAT
} from "../../topics/keyImages.ts"
import { listPlacedRoutes } from "../../topics/placement.ts"
import type { MirroredTopic } from "../../topics/selectTopics.ts"
import { type KeyObstacle, type RefusedTopic, reportRefusedTopics, type SwitchedTopic } from "./keyMaskFindings.ts"
import { compareImages, probeCopy } from "./sampleImages.ts"

export type KeyGuardContext = Pick<ConnectedFlow, "chain" | "clusters" | "config" | "controlLog" | "flow">

const CONCURRENCY = 8

const includes = (all: ReadonlyArray<KeyFingerprint>, one: KeyFingerprint): boolean =>
  all.some((stored) => isDeepStrictEqual(stored, one))

/** A reverse flow has no transforms, and heartbeats pass them by. A topic that a masking flow does not name is left out anyway. */
const isGuarded = (flow: ResolvedFlow, topic: MirroredTopic): boolean => {
  if (flow.reverses !== undefined || isHeartbeatTopic(flow, topic.source)) return false
  const masks = flow.transforms.filter(isMask)
  return masks.every(({ negate }) => negate) || listTopicMasks(flow, topic.source, nameBeforeRouting(topic)).length > 0
}

/** A copy without a fingerprint is presumed to have this process's, except that the releases that stored none had no `key.format`. */
const listSwitched = (flow: ResolvedFlow, records: ControlRecords, topics: ReadonlyArray<MirroredTopic>) =>
  topics.filter((topic) => isGuarded(flow, topic)).flatMap((topic): ReadonlyArray<Omit<SwitchedTopic, "copies">> => {
    const [own, stored] = [takeKeyFingerprint(flow, topic), listKeyFingerprints(records, topic)]
    if (includes(stored, own)) return []
    const adopted = own.map((mask) => mask.key === "hash" ? { ...mask, format: UNSTATED_FORMAT } : mask)
    const earlier = stored.findLast((one) => isSecretReplaced(one, own)) ?? stored.at(-1) ?? adopted
    return [{ topic, own, stored, earlier }]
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

/** Under these secrets, every key has another image. */
const listKeySecrets = (fingerprint: KeyFingerprint): ReadonlyArray<string> =>
  fingerprint.flatMap(({ key, secret }) => key === "hash" ? [secret] : [])

/** With "same", `own` can continue what `earlier` has written. */
const compareMasks = Effect.fnUntraced(function*(context: KeyGuardContext, { earlier, own, topic }: SwitchedTopic) {
  if (isSecretReplaced(earlier, own) || !isDeepStrictEqual(listKeySecrets(earlier), listKeySecrets(own))) {
    return "different"
  }
  return isDeepStrictEqual(listKeyMasks(earlier), listKeyMasks(own))
    ? "same"
    : yield* compareImages(context, topic, earlier, own)
})

interface AllowedTopic extends SwitchedTopic {
  readonly obstacle: null
  /** The fingerprints to store. */
  readonly next: ReadonlyArray<KeyFingerprint>
  /** Its copy was found to have the keys that the file gives. */
  readonly isProven: boolean
}

type JudgedTopic = AllowedTopic | RefusedTopic

const judgeSwitches = Effect.fnUntraced(function*(context: KeyGuardContext, topics: ReadonlyArray<MirroredTopic>) {
  const { controlLog, flow } = context
  const switched = listSwitched(flow, controlLog.cached(), topics)
  const masksKeys = flow.transforms.some(({ type }) => type === "Mask")
  const examined = switched.filter(({ stored }) => masksKeys || stored.length > 0).map(({ topic }) => topic)
  const listCopies = examined.length === 0 ? () => [] : yield* readWrittenCopies(context, examined)
  const readRivals = yield* Effect.cached(listRivals(context))
  const probing = { ...context, readProcessed: yield* makeProcessedReader(context) }
  const judge = Effect.fnUntraced(function*(one: SwitchedTopic): Effect.fn.Return<JudgedTopic, WireError, Scope.Scope> {
    const { copies, earlier, own, stored, topic } = one
    const refuse = (obstacle: KeyObstacle): RefusedTopic => ({ ...one, obstacle })
    const rivals = copies.length === 0 && stored.length > 0 ? yield* readRivals : []
    if (copies.length + rivals.length === 0) return { ...one, obstacle: null, next: [own], isProven: false }
    const probed = stored.length === 0 ? yield* probeCopy(probing, topic, copies, earlier) : null
    if (probed === "different") return refuse({ kind: "other images" })
    if (probed !== null && probed !== "same") return refuse({ kind: "unprobed", reason: probed.unknown })
    const verdict = yield* compareMasks(context, one)
    if (verdict === "same") return { ...one, obstacle: null, next: [...stored, own], isProven: probed === "same" }
    if (copies.length === 0) return refuse({ kind: "rivals", rivals })
    return refuse({ kind: "changed", doubt: verdict === "different" ? null : verdict.unknown })
  })
  return yield* Effect.forEach(switched, (one) => judge({ ...one, copies: listCopies(one.topic) }), {
    concurrency: CONCURRENCY
  })
}, Effect.scoped)

/** The secrets of the file that a refused topic's copy may not have. */
const listSuspectSecrets = ({ earlier, obstacle, own }: RefusedTopic): ReadonlySet<string> => {
  if (obstacle.kind === "other images" || obstacle.kind === "unprobed") return listSecrets(listKeyMasks(own))
  const isReplaced = obstacle.kind === "changed" && isSecretReplaced(earlier, own)
  return isReplaced ? listSecrets(own).difference(listSecrets(earlier)) : new Set()
}

/** A copy that shows nothing itself must not adopt a secret that another copy speaks against, unless a third one has that secret. */
const refuseSuspectSecrets = (
  records: ControlRecords,
  topics: ReadonlyArray<MirroredTopic>,
  judged: ReadonlyArray<JudgedTopic>
): ReadonlyArray<RefusedTopic> => {
  const refused = judged.filter((one) => one.obstacle !== null)
  if (refused.length === 0) return []
  const allowed = judged.filter((one) => one.obstacle === null)
  const witnesses = new Map(refused.flatMap((one) => [...listSuspectSecrets(one)].map((secret) => [secret, one])))
  const provenSecrets = [
    ...listSecrets(topics.flatMap((topic) => listKeyFingerprints(records, topic).flat())),
    ...allowed.flatMap(({ isProven, own }) => isProven ? listKeySecrets(own) : [])
  ]
  for (const secret of provenSecrets) witnesses.delete(secret)
  const held = allowed.flatMap((one): ReadonlyArray<RefusedTopic> => {
    const [witness] = [...listSecrets(one.own)].flatMap((secret) => witnesses.get(secret) ?? [])
    if (witness === undefined) return []
    const { copies, obstacle } = witness
    return [{
      ...one,
      obstacle: obstacle.kind === "unprobed" ? obstacle : { kind: "suspect secret", witnesses: copies }
    }]
  })
  return [...refused, ...held]
}

/** One finding for each topic that must be left out. */
export const findSwitchedKeyMasks = (context: KeyGuardContext, topics: ReadonlyArray<MirroredTopic>) =>
  Effect.map(
    judgeSwitches(context, topics),
    (judged) => reportRefusedTopics(context, refuseSuspectSecrets(context.controlLog.cached(), topics, judged))
  )

/** For the topics that the flow is about to mirror. They are judged again, because another process may just have stored its fingerprint. */
export const planKeyMasks = Effect.fnUntraced(
  function*(context: KeyGuardContext, topics: ReadonlyArray<MirroredTopic>) {
    const { controlLog, flow } = context
    if (listSwitched(flow, controlLog.cached(), topics).length === 0) return []
    // An unavailable control topic must not keep the flow from its other topics.
    yield* Effect.ignore(Effect.timeout(controlLog.read, "2 seconds"))
    const judged = yield* judgeSwitches(context, topics)
    return judged.flatMap((one) => one.obstacle === null ? [planKeyFingerprints(one.topic, one.next)] : [])
  }
)

const OTHER_KEYS =
  "its keys or fields are masked with other settings than this process has. onceover check prints the remedies"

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
