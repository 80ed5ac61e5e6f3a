/** What the record path and the tools need from the code that copies schemas. */
import { type Effect, Schema } from "effect"
import type { Registry, SchemaId } from "./registry.ts"

/** Where a record carries a schema id. */
export interface SchemaUse {
  /** The source topic. */
  readonly topic: string
  readonly part: "key" | "value"
}

export type IdResolution =
  /** The schema and its references are on the target. A GUID resolves to a GUID. This never changes. */
  | { readonly kind: "copied"; readonly targetId: SchemaId }
  /** The key or value has a subject, but the source registry does not know the id. */
  | { readonly kind: "unknown" }
  /** No subject of the topic has the id, so the bytes only resemble one. True for records fetched before the call. */
  | { readonly kind: "not-an-id" }

/** A registry failed, or rejected a schema. The topic must wait, and the call can be repeated. */
export class SchemasUnavailable extends Schema.TaggedError<SchemasUnavailable>()("SchemasUnavailable", {
  what: Schema.String
}) {
  override get message(): string {
    return this.what
  }
}

export interface SchemaCopier {
  readonly source: Registry
  readonly target: Registry
  /** Copies the schemas with these source ids, unless the target has them. The result has an entry for every id. */
  readonly ensureIds: (
    use: SchemaUse,
    ids: ReadonlyArray<SchemaId>
  ) => Effect.Effect<ReadonlyMap<SchemaId, IdResolution>, SchemasUnavailable>
}
