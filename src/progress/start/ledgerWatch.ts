/** Ends a flow when its ledger fails, permanently if the error is fatal. */
import { Effect, type Scope } from "effect"
import { type BindingCandidate, BindingStopped } from "../../txn/binding.ts"
import { FlowStopped } from "../../flow/errors.ts"

/** Fails when the ledger can no longer be read, even if no lane is waiting for it. */
export const watchLedger = ({ ledger }: BindingCandidate): Effect.Effect<never, BindingStopped, Scope.Scope> =>
  ledger === undefined ? Effect.never : Effect.flatMap(ledger, ({ reader }) => reader.ended)

/** Turns a fatal binding error into `FlowStopped`, which prevents a restart: a restarted flow would not remember the error. */
export const stopIfFatal = <E>(error: E): E | FlowStopped =>
  error instanceof BindingStopped && error.isPermanent === true ? new FlowStopped({ what: error.message }) : error
