/** What the record path and the tools need from the code that copies schemas. */
import type { Effect } from "effect"
import type { IdRange } from "./hiddenIds.ts"
import type { Registry, RegistryCall, SchemaDefinition } from "./registry.ts"
import { plainError } from "../../util/plainError.ts"

export interface TopicSubject {
  readonly subject: string
  /** `either`: the subject is named after a record type, which may be a key or a value. */
  readonly role: "key" | "value" | "either"
}

export interface SourceSchema {
  readonly definition: SchemaDefinition
  /** The subjects that have it, among those that the topic may use. */
  readonly subjects: ReadonlyArray<TopicSubject>
  /** `schemas.subjects.exclude` matches every subject that has it. */
  readonly isExcluded: boolean
}

export interface TargetId {
  readonly id: number
  readonly guid?: string
}

/** A registry failed, or rejected a schema. The topic must wait, and the call can be repeated. */
export class SchemasUnavailable extends plainError("SchemasUnavailable") {}

export interface SchemaCopier {
  readonly source: Registry
  readonly target: Registry
  /** The selected source subjects that a source topic may use. The read starts after the call. Copies nothing. */
  readonly readTopicSubjects: (topic: string) => Effect.Effect<ReadonlyArray<TopicSubject>, SchemasUnavailable>
  /** The subjects of a source topic in other contexts. */
  readonly readContextSubjects: (topic: string) => Effect.Effect<ReadonlyArray<TopicSubject>, SchemasUnavailable>
  /** Null if the source does not know the id. */
  readonly describeId: (id: number, topic: string) => Effect.Effect<SourceSchema | null, SchemasUnavailable>
  /** The ids that the source may have issued so far, including those that it hides. */
  readonly readIssuedIds: RegistryCall<IdRange>
  /** What `schemas.ids.*` says about `TOPIC-key` or `TOPIC-value`. */
  readonly findRule: (name: string) => "always" | "never" | undefined
  /**
   * Copies the schema with this source id, after its references and its subject's earlier versions. It prefers the
   * subjects of the source topic, but copies any id. Null if the source does not know the id.
   */
  readonly copyId: (id: number, topic: string) => Effect.Effect<TargetId | null, SchemasUnavailable>
  /** The id under which the target has an equivalent schema, or null. Changes nothing. */
  readonly findId: (id: number, topic: string) => Effect.Effect<TargetId | null, SchemasUnavailable>
  /** Whether the two ids mean the same schema, including what it references. False if either is unknown. */
  readonly isEquivalent: (sourceId: number, targetId: number) => Effect.Effect<boolean, SchemasUnavailable>
}
