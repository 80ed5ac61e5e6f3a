/** The error that stops a binding. It is separate from binding.ts so that the ledger can import it without a cycle. */
import { Schema } from "effect"
import { quoteWord } from "../util/quoteWord.ts"
import { isPermanentRejection } from "./producer/produceErrors.ts"
import type { ProduceOutcome } from "./producer/produceState.ts"

export type BindingName = "kip-1289" | "ledger" | "at-least-once" | "equal-offsets"

/** The binding cannot continue, so the lane must end. It may be restarted unless `isPermanent` is set. */
export class BindingStopped extends Schema.TaggedError<BindingStopped>()("BindingStopped", {
  binding: Schema.Literals(["kip-1289", "ledger", "at-least-once", "equal-offsets"]),
  what: Schema.String,
  remedy: Schema.optional(Schema.Struct({ text: Schema.String, command: Schema.Array(Schema.String) })),
  /** True if a restart would break the delivery guarantee, so the flow stays stopped until the operator intervenes. */
  isPermanent: Schema.optional(Schema.Boolean)
}) {
  override get message(): string {
    return `${this.binding}: ${describeProblem(this)}`
  }

  /** The message with its remedy set apart. */
  get advice() {
    return { message: `${this.binding}: ${this.what}`, remedies: this.remedy === undefined ? [] : [this.remedy] }
  }
}

export type BindingProblem = Pick<BindingStopped, "what" | "remedy">

/** One line for the log, with the command last. */
export const describeProblem = ({ remedy, what }: BindingProblem): string =>
  remedy === undefined ? what : `${what}. ${remedy.text}, run ${remedy.command.map(quoteWord).join(" ")}`

/**
 * Checks the records that every transaction writes besides its outputs: ledger entries and offset-map records. If one is
 * rejected permanently, no commit can succeed, and the flow would stall silently. A restart recreates the topic, continues
 * without it, or reports the cause. Returns null if all were written or a retry may succeed.
 */
export const findFatalRejection = (
  binding: BindingName,
  outcomes: ReadonlyArray<ProduceOutcome>
): BindingStopped | null => {
  const rejected = outcomes.find((outcome) => !outcome.ok && isPermanentRejection(outcome.error))
  return rejected?.ok === false
    ? new BindingStopped({ binding, what: `${rejected.error.message}; every transaction must write to that topic` })
    : null
}
