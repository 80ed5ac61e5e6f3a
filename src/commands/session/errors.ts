import type { ResolvedFlow } from "../../config/types.ts"
import type { LookupError } from "../../sync/schemas/topicIds.ts"
import type { ProducerError } from "../../txn/producer/produceErrors.ts"
import type { TimedOut } from "../../util/timeout.ts"
import type { OpenError, Unavailable } from "../../flow/errors.ts"
import type { CommandError } from "../../flow/commands/sender.ts"
import type { BindingStopped } from "../../txn/bindingErrors.ts"
import type { AclError } from "../../sync/acls/aclRequests.ts"
import type { TransformError } from "../../mirror/transforms/transformError.ts"
import { aboutFlow, type Finding, makeFinding } from "../../flow/findings/finding.ts"
import { toAdvice } from "../../flow/findings/remedy.ts"

/** Everything that a step of a command can fail with. */
export type CommandFailure =
  | CommandError
  | OpenError
  | Unavailable
  | TimedOut
  | AclError
  | TransformError
  | LookupError
  | ProducerError
  | BindingStopped

/** One finding for each line of a step's error. */
export const toFailures = ({ name }: ResolvedFlow, error: Error): ReadonlyArray<Finding> => {
  const { message, remedies } = toAdvice(error)
  return message.split("\n").map((line) => makeFinding("step-failed", aboutFlow(name), line, { remedies }))
}
