/** Decides how serious it is that the target rejects a topic, for `check` and for the running flow. */
import { isDenied } from "../kafka/wire/denied.ts"
import type { BrokerError } from "../kafka/wire/errors.ts"
import { isRetriable } from "../kafka/wire/retry.ts"

/**
 * A retriable error is only a risk. So is a missing ACL while another topic can be mirrored, because a file may select more than
 * the mirror was granted.
 */
export const classifyRejection = (
  error: BrokerError,
  { areAllFailed, exists }: { areAllFailed: boolean; exists: boolean }
) => {
  if (isRetriable(error) || (isDenied(error) && !areAllFailed)) return "topic-unavailable"
  return exists ? "target-too-narrow" : "topic-not-creatable"
}
