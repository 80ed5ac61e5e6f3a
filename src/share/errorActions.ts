/**
 * Maps error codes to what a share consumer does next (Kafka 4.4.0: KafkaApis, SharePartitionManager, SharePartition).
 * The general error classes are not enough here: whether a retry helps depends on whether the acquisition lock survives.
 */
import * as Code from "../kafka/wire/protocol/errorCodes.ts"

export type ResponseAction =
  | "ok"
  /** The broker has no such session: open a new one. */
  | "reopen"
  /** The broker is temporarily unavailable: open a new session after a backoff. */
  | "back-off"
  /** The operator must intervene. */
  | "fatal"

/** Classifies the top-level error code of a ShareFetch or ShareAcknowledge response. */
export const classifyResponseError = (code: number): ResponseAction => {
  switch (code) {
    case Code.NONE:
      return "ok"
    case Code.SHARE_SESSION_NOT_FOUND:
    case Code.INVALID_SHARE_SESSION_EPOCH:
      return "reopen"
    case Code.GROUP_AUTHORIZATION_FAILED:
    case Code.CLUSTER_AUTHORIZATION_FAILED:
    case Code.UNSUPPORTED_VERSION:
    case Code.INVALID_REQUEST:
    case Code.INVALID_GROUP_ID:
      return "fatal"
    default:
      return "back-off"
  }
}

export type FetchAction =
  | "ok"
  /** The leader changed. Acquisitions do not move to the new leader, so they are lost. Refresh metadata. */
  | "moved"
  /** The broker does not know the partition. Refresh metadata after a backoff. */
  | "unknown"
  /** The principal may not read the topic. Retry periodically, because the ACL may be added. */
  | "denied"
  /** This partition cannot be read now. */
  | "pause"

/** Classifies a partition's error code in a ShareFetch response. */
export const classifyFetchError = (code: number): FetchAction => {
  switch (code) {
    case Code.NONE:
      return "ok"
    case Code.NOT_LEADER_OR_FOLLOWER:
    case Code.FENCED_LEADER_EPOCH:
    // A newer leader has taken over the share partition's state: another broker leads, or is about to.
    case Code.FENCED_STATE_EPOCH:
      return "moved"
    case Code.UNKNOWN_TOPIC_OR_PARTITION:
    case Code.UNKNOWN_TOPIC_ID:
    case Code.LEADER_NOT_AVAILABLE:
    case Code.KAFKA_STORAGE_ERROR:
      return "unknown"
    case Code.TOPIC_AUTHORIZATION_FAILED:
      return "denied"
    default:
      return "pause"
  }
}

export type AckAction =
  | "done"
  /** The member lost the lock on at least one offset. The broker applied none of the partition's acknowledgements. */
  | "gone"
  /** The leader changed, so all locks on the partition are lost. */
  | "moved"
  /** The broker could not write the state and rolled back. The lock is still held. */
  | "again"
  /** The request was denied. The lock is still held. */
  | "refused"

/** Classifies a partition's acknowledgement error code, from ShareFetch or ShareAcknowledge. */
export const classifyAckError = (code: number): AckAction => {
  switch (code) {
    case Code.NONE:
      return "done"
    case Code.INVALID_RECORD_STATE:
    // The broker returns this for offsets past those it tracks, for example after the group's offsets were reset.
    case Code.INVALID_REQUEST:
      return "gone"
    case Code.NOT_LEADER_OR_FOLLOWER:
    case Code.FENCED_LEADER_EPOCH:
    case Code.FENCED_STATE_EPOCH:
    case Code.UNKNOWN_TOPIC_OR_PARTITION:
    case Code.UNKNOWN_TOPIC_ID:
    case Code.LEADER_NOT_AVAILABLE:
      return "moved"
    case Code.TOPIC_AUTHORIZATION_FAILED:
    case Code.GROUP_AUTHORIZATION_FAILED:
      return "refused"
    default:
      return "again"
  }
}

export type ShareHeartbeatAction =
  | "ok"
  /** The group does not know this member or epoch: join again with epoch 0. */
  | "rejoin"
  | "coordinator"
  | "retry"
  /** The principal is not authorized for one of the subscribed topics. */
  | "denied"
  | "fatal"

/** Classifies the error code of a ShareGroupHeartbeat response. `joined` is true if the member had joined before. */
export const classifyShareHeartbeatError = (code: number, joined: boolean): ShareHeartbeatAction => {
  switch (code) {
    case Code.NONE:
      return "ok"
    case Code.UNKNOWN_MEMBER_ID:
    case Code.FENCED_MEMBER_EPOCH:
      return "rejoin"
    // Joining creates the group, so a member whose group was deleted or lost recreates it by rejoining.
    case Code.GROUP_ID_NOT_FOUND:
      return joined ? "rejoin" : "fatal"
    case Code.COORDINATOR_NOT_AVAILABLE:
    case Code.COORDINATOR_LOAD_IN_PROGRESS:
    case Code.NOT_COORDINATOR:
      return "coordinator"
    case Code.INVALID_REQUEST:
    case Code.INVALID_GROUP_ID:
    case Code.GROUP_MAX_SIZE_REACHED:
    case Code.GROUP_AUTHORIZATION_FAILED:
    case Code.UNSUPPORTED_VERSION:
      return "fatal"
    case Code.TOPIC_AUTHORIZATION_FAILED:
      return "denied"
    default:
      return "retry"
  }
}
