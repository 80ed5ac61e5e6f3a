/** A key or value cannot be read, and no retry would help. The message never quotes the record. */
export class UnreadableDocument extends Error {
  override readonly name: string = "UnreadableDocument"
  /** Completes a sentence about the key or the value. */
  readonly problem: string

  constructor(problem: string, part = "value") {
    super(`the ${part} ${problem}`)
    this.problem = problem
  }
}

/**
 * The file does not state how a key is to be masked. The record itself is sound, and may be a tombstone, so the flow neither
 * dead-letters nor skips it.
 */
export class IncompleteKeyMask extends UnreadableDocument {
  constructor(problem: string) {
    super(problem, "key")
  }
}

/** A registered schema cannot be parsed. The message completes a sentence about the schema. */
export class UnusableSchema extends Error {}
