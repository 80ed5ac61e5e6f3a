/** Maps ConsumerGroupHeartbeat error codes (KIP-848) to what the member does next. */
import { TOPIC_AUTHORIZATION_FAILED, UNRELEASED_INSTANCE_ID } from "../../wire/protocol/errorCodes.ts"

/** Codes that mean a leave was not processed: server error, timeout, or a loading or moved coordinator. */
export const LEAVE_RETRY_CODES: ReadonlySet<number> = new Set([-1, 7, 14, 15, 16])
/** FENCED_MEMBER_EPOCH and UNRELEASED_INSTANCE_ID. On a join, they may come from this member's own stale entry. */
export const STALE_MEMBER_CODES: ReadonlySet<number> = new Set([110, 111])

export type HeartbeatAction = "ok" | "fenced" | "retry" | "fatal"
export const classifyHeartbeatError = (code: number, joined: boolean): HeartbeatAction => {
  switch (code) {
    case 0:
      return "ok"
    case 25: // UNKNOWN_MEMBER_ID
    case 110: // FENCED_MEMBER_EPOCH
      return "fenced"
    case 69: // GROUP_ID_NOT_FOUND: deleted meanwhile, or of another type from the start
      return joined ? "fenced" : "fatal"
    case -1: // UNKNOWN_SERVER_ERROR
    case 7: // REQUEST_TIMED_OUT
    case 14: // COORDINATOR_LOAD_IN_PROGRESS
    case 15: // COORDINATOR_NOT_AVAILABLE
    case 16: // NOT_COORDINATOR
    // The ACL has not propagated yet, or was removed. In that case the next topic discovery drops the topic.
    case TOPIC_AUTHORIZATION_FAILED:
    // A dead process holds the instance id until its session times out.
    case UNRELEASED_INSTANCE_ID:
      return "retry"
    default:
      return "fatal"
  }
}
