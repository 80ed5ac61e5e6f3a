import { Schema } from "effect"

/** A transform cannot be opened: its module is unusable, no function was provided for it, or its schema registry cannot be used. */
export class TransformError extends Schema.TaggedError<TransformError>()("TransformError", {
  message: Schema.String
}) {}
