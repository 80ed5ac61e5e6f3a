import type { LookupError } from "../mirror/tasks/schemas/topicIds.ts"
import type { ProducerError } from "../txn/producer/produceErrors.ts"
import type { TimedOut } from "../util/timeout.ts"
import type { OpenError, Unavailable } from "../mirror/errors.ts"
import type { CommandError } from "../mirror/state/commandRecords/sender.ts"
import type { BindingStopped } from "../txn/bindingErrors.ts"
import type { AclError } from "../mirror/tasks/access/aclRequests.ts"
import type { TransformError } from "../mirror/records/transforms/parameters.ts"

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
