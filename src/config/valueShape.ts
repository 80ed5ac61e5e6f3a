/**
 * The form of a setting's value, from which scripts/docs/configSchema.ts generates the JSON Schema. A shape may admit
 * more than its setting does, but never less: an editor must not mark a valid file.
 */
export type ValueShape =
  | { readonly kind: "integer"; readonly min: number; readonly max: number; readonly extra: ReadonlyArray<number> }
  | { readonly kind: "number" }
  | { readonly kind: "boolean"; readonly values: ReadonlyArray<boolean> }
  /** One of the words, in any case. */
  | { readonly kind: "word"; readonly words: ReadonlyArray<string> }
  /** Text that starts with the prefix, in any case. */
  | { readonly kind: "prefixed"; readonly prefix: string }
  /** The pattern must have no flags, because JSON Schema cannot express them. */
  | { readonly kind: "text"; readonly pattern?: RegExp }
  /** A list, or one string with commas between the items. */
  | { readonly kind: "list"; readonly item: ValueShape }
  | { readonly kind: "map"; readonly key?: RegExp; readonly value: ValueShape }
  | { readonly kind: "union"; readonly members: ReadonlyArray<ValueShape> }
