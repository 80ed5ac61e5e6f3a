import type { HashKind } from "./hashes.ts"

export interface FittedHash {
  readonly kind: HashKind
  readonly json: string
}

/** A type whose name the table of named types lacks. */
export interface UnknownType {
  readonly name: string
  /** True if its blank is null or the default, which then replaces a container as a whole. */
  readonly hasBlank: boolean
}

export interface SecondAttempt {
  readonly mask: (type: JsonType | null) => Buffer
  /** The name that a map's key has in the copy if it is hashed. */
  readonly hashName: (name: string) => string
}

/** What a schema declares about a JSON value, so that a masked value still fits it. JSON Schema and Connect's envelope implement it. */
export interface JsonType {
  /** Null if the schema says nothing about it. */
  findMember(name: string): JsonType | null
  findElement(index: number): JsonType | null
  /** False if the name is data, such as a map's key. */
  declares(name: string): boolean
  readonly minItems: number
  /** True for an integer type of 32 bits. */
  readonly is32Bit: boolean
  /** As in NamedType. */
  readonly isUsuallyBlank: boolean
  readonly unknown: UnknownType | null
  /** The JSON for a value with this first byte that is blanked as a whole, or null if the usual blank fits. */
  findBlank(first: number): Buffer | null
  /** These fit a hash to the type. They return null if the type has so few values that the field must be blanked. */
  hashNumber(digest: string): FittedHash | null
  hashString(digest: string): FittedHash | null
  /**
   * For a whole document, whose JSON starts at `start`: returns its copy, or one that `again` has made with a more exact type.
   * Throws UnreadableDocument if the original fits the schema, and no copy does.
   */
  ensureFit?(original: Buffer, copy: Buffer, start: number, again: SecondAttempt): Buffer
}
