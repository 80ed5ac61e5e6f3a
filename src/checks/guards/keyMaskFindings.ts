/** The findings for the topics that keyMaskSwitch.ts refuses. Pure. */
import { isDeepStrictEqual } from "node:util"
import type { ResolvedFlow } from "../../config/types.ts"
import { makeTopicDeletion, toClusterAddress } from "../../flow/findings/adminCommand.ts"
import { makeCommand } from "../../flow/findings/commandText.ts"
import { aboutTopic, type Advice, type Finding, makeFinding, type Remedy } from "../../flow/findings/finding.ts"
import { toSteps } from "../../flow/findings/remedy.ts"
import type { KeyFingerprint, StoredKeyMask } from "../../flow/state/keyFingerprints.ts"
import type { ConnectedFlow } from "../../topics/connectedFlow.ts"
import { hasSecretsOf, isSecretReplaced, listKeyMasks } from "../../topics/keyImages.ts"
import type { MirroredTopic } from "../../topics/selectTopics.ts"
import { listFirst } from "../../util/text.ts"

/** So that a command stays short enough for a log line. */
const TOPICS_PER_COMMAND = 50

/** A topic whose fingerprint is not stored. */
export interface SwitchedTopic {
  readonly topic: MirroredTopic
  readonly own: KeyFingerprint
  readonly stored: ReadonlyArray<KeyFingerprint>
  /** What has made the keys and hashes that its copy may have. */
  readonly earlier: KeyFingerprint
  /** The target topics that have records. */
  readonly copies: ReadonlyArray<string>
}

export type KeyObstacle =
  /** `earlier` gives other keys or hashes. With a `doubt`, that could not be determined. */
  | { readonly kind: "changed"; readonly doubt: string | null }
  /** The copy has no record, but these processes may write some. */
  | { readonly kind: "rivals"; readonly rivals: ReadonlyArray<string> }
  /** The copy has no fingerprint, and other keys than the file gives. */
  | { readonly kind: "other images" }
  /** The copy has no fingerprint, and its keys could not be probed. */
  | { readonly kind: "unprobed"; readonly reason: string }
  /** The copies of another topic speak against the secret. */
  | { readonly kind: "suspect secret"; readonly witnesses: ReadonlyArray<string> }

export interface RefusedTopic extends SwitchedTopic {
  readonly obstacle: KeyObstacle
}

const describeMasks = (masks: ReadonlyArray<StoredKeyMask>): string =>
  masks.length === 0 ? "no mask of the key" : masks.map(({ key }) => `key: ${key}`).join(" and then ")

/** `was` completes "written with", and `undo` completes "To continue as before,". */
const describeSwitch = (flow: ResolvedFlow, switched: SwitchedTopic) => {
  const [earlier, own] = [listKeyMasks(switched.earlier), listKeyMasks(switched.own)]
  if (describeMasks(earlier) !== describeMasks(own)) {
    const methods = describeMasks(earlier)
    return { was: methods, undo: earlier.length === 0 ? "set key: keep, or remove the mask" : `restore ${methods}` }
  }
  if (isSecretReplaced(switched.earlier, switched.own) || !hasSecretsOf(flow, earlier)) {
    return { was: "another hash.secret", undo: "restore the earlier hash.secret" }
  }
  const mask = earlier.find((one, n) => !isDeepStrictEqual(one, own[n]))
  if (mask?.key !== "fields") return { was: `key.format: ${mask?.format}`, undo: `set key.format: ${mask?.format}` }
  const [keep, hashed] = [mask.keep, mask.hashed].map((paths) => listFirst(paths, 20) || "nothing")
  return { was: `${keep} in keep, and ${hashed} in hash.fields`, undo: "list the key's fields as they were" }
}

const OTHER_KEYS = "With this file, a key's new records and its tombstone would miss its earlier records"
const OTHER_HASHES =
  "With this file, new hashes would not join with those records, and a tombstone would miss a hashed key"

const RESTORE_MASK = {
  text: "If hash.secret or the key's settings are not those of the last run, restore them. Otherwise this release " +
    "hashes those keys differently, as its changelog describes"
}

const adviseOnRefusal = (flow: ResolvedFlow, refused: RefusedTopic, rotation: ReadonlyArray<Remedy>): Advice => {
  const { copies, earlier, obstacle, own, topic } = refused
  switch (obstacle.kind) {
    case "changed": {
      const { undo, was } = describeSwitch(flow, refused)
      const harm = obstacle.doubt !== null
        ? `It could not be determined whether this file gives the same keys: ${obstacle.doubt}`
        : isSecretReplaced(earlier, own)
        ? OTHER_HASHES
        : OTHER_KEYS
      return {
        message: `${listFirst(copies)} has records that were written with ${was}. ${harm}`,
        remedies: [{ text: `To continue as before, ${undo}` }, ...rotation]
      }
    }
    case "rivals":
      return {
        message: `another process may still write ${topic.target} with ${describeSwitch(flow, refused).was} ` +
          `(${listFirst([...new Set(obstacle.rivals)], 3, "; ")}), so a key or field could be masked in two ways`,
        remedies: [{ text: "Stop that process, or restart it with this file" }]
      }
    case "other images":
      return {
        message: `the records in ${listFirst(copies)} have other keys than this file gives them. ${OTHER_KEYS}`,
        remedies: [RESTORE_MASK, ...rotation]
      }
    case "unprobed":
      return {
        message: `it could not be determined whether this file masks as the last run did: ${obstacle.reason}`,
        remedies: [{ text: "Correct that. The flow tries again at each topic refresh" }]
      }
    case "suspect secret":
      return {
        message: `${topic.source} would be hashed with a hash.secret that does not give the hashes in ` +
          `${listFirst(obstacle.witnesses)}, so its records might not join with earlier ones`,
        remedies: [{ text: "If hash.secret has changed, restore the earlier one" }, ...rotation]
      }
  }
}

const needsRotation = ({ obstacle: { kind } }: RefusedTopic): boolean => kind !== "rivals" && kind !== "unprobed"

/** The findings share their commands, so that a rotation of many topics is printed once. */
export const reportRefusedTopics = (
  { config, flow }: Pick<ConnectedFlow, "config" | "flow">,
  all: ReadonlyArray<RefusedTopic>
): ReadonlyArray<Finding> =>
  [...Map.groupBy(all, (_, n) => Math.floor(n / TOPICS_PER_COMMAND)).values()].flatMap((batch) => {
    const deleted = new Set(batch.filter(needsRotation).flatMap(({ copies }) => copies))
    const rotation = deleted.size === 0 ? [] : toSteps(
      "To replace the copies, stop every process of the flow, and save any records that only they have. After that",
      [
        makeTopicDeletion(toClusterAddress(config, flow.target), deleted),
        makeCommand("run", config.path, { "until-caught-up": true })
      ]
    )
    return batch.map((refused) => {
      const { message, remedies } = adviseOnRefusal(flow, refused, rotation)
      return makeFinding("key-mask-changed", aboutTopic(refused.topic.source), message, { remedies })
    })
  })
