/** The calls of the Confluent-compatible REST API that onceover makes. None of them overwrites a schema or deletes it permanently. */
import { Effect, Schema } from "effect"

/** Whether the subject is in a context other than the default (`:.name:subject`). Each context has its own ids. */
export const hasContext = (subject: string): boolean => subject.startsWith(":.")

/** The subject that a name means in the schemas of `parent`, which is in that one's context unless it names another. */
export const qualifySubject = (subject: string, parent: string): string =>
  hasContext(subject) ? subject : (/^:\.[^:]*:/.exec(parent)?.[0] ?? "") + subject

export interface VersionName {
  readonly subject: string
  readonly version: number
}

export interface SchemaReference extends VersionName {
  /** The name that the referring schema uses: a type name, an import path or a URL. */
  readonly name: string
}

export interface SchemaDefinition {
  readonly schema: string
  /** "AVRO", "PROTOBUF", "JSON" or the name of a plugin. */
  readonly schemaType: string
  readonly references: ReadonlyArray<SchemaReference>
  readonly metadata?: unknown
  readonly ruleSet?: unknown
}

export interface SchemaVersion extends SchemaDefinition, VersionName {
  readonly id: number
  /** What newer serializers write into a header, in lowercase with hyphens. */
  readonly guid?: string
  /** Soft-deleted. Only `SubjectCatalog` sets it. */
  readonly isDeleted?: boolean
}

/** The settings of a subject, or the global ones. Only Confluent's registry has more than `compatibility`. */
export interface SubjectConfig {
  readonly compatibility?: string
  readonly compatibilityPolicy?: unknown
  readonly compatibilityGroup?: unknown
  /** The subject that requests for this one go to. */
  readonly alias?: string
  readonly normalize?: boolean
  readonly validateFields?: unknown
  readonly validateNewSchemas?: unknown
  readonly validateRules?: unknown
  readonly defaultMetadata?: unknown
  readonly overrideMetadata?: unknown
  readonly defaultRuleSet?: unknown
  readonly overrideRuleSet?: unknown
}

/** A request failed. The message names the registry and the request, and contains no secret. */
export class RegistryError extends Schema.TaggedError<RegistryError>()("RegistryError", {
  /** `unavailable`: no usable response, even after retries. `denied`: 401 or 403. `rejected`: another 4xx status. */
  kind: Schema.Literals(["unavailable", "denied", "rejected"]),
  /** The HTTP status; 0 if there was no response. */
  status: Schema.Number,
  what: Schema.String
}) {
  override get message(): string {
    return this.what
  }
}

export type RegistryCall<A> = Effect.Effect<A, RegistryError>

export const orIfRejected = <A, B>(call: RegistryCall<A>, fallback: B): RegistryCall<A | B> =>
  Effect.catchIf(call, ({ kind }) => kind === "rejected", () => Effect.succeed(fallback))

/** Reads include soft-deleted subjects and versions, because records may still use them. Null means not found. */
export interface Registry {
  /** For messages: `the schema registry of "east"`. */
  readonly name: string
  readonly subjects: (prefix?: string) => RegistryCall<ReadonlyArray<string>>
  /** In ascending order; empty if the subject does not exist. */
  readonly versions: (subject: string, only?: "live") => RegistryCall<ReadonlyArray<number>>
  /** `latest` is the newest that is not deleted. */
  readonly version: (subject: string, version: number | "latest") => RegistryCall<SchemaVersion | null>
  /** The latest version of the `count` subjects with this prefix. Null if the registry cannot list schemas. */
  readonly latestVersions: (
    prefix: string,
    count: number
  ) => RegistryCall<ReadonlyArray<VersionName & { readonly id: number }> | null>
  /** The subjects that are aliases. Empty if the registry does not list them. */
  readonly aliases: () => RegistryCall<ReadonlyArray<string>>
  /** The highest id, which a registry reports together with a known one. Null if it does not. */
  readonly maxId: (knownId: number) => RegistryCall<number | null>
  /**
   * With `subject`, the id is that of the context in which the subject has it, as for a deserializer. Otherwise, and if no context has
   * both, it is that of the default context.
   */
  readonly schemaById: (id: number, subject?: string) => RegistryCall<SchemaDefinition | null>
  /** The id, in the default context, of the schema with this GUID. Null also if the registry has no GUIDs. */
  readonly idOfGuid: (guid: string) => RegistryCall<number | null>
  /** Its id in any context, if possible the default one. `subject` names just that context. */
  readonly locateGuid: (guid: string) => RegistryCall<{ readonly id: number; readonly subject?: string } | null>
  /**
   * The versions that have this id. Redpanda leaves out the soft-deleted ones. If a schema has two ids, Confluent's registry
   * returns the versions of the later one for both.
   */
  readonly versionsOfId: (id: number, subject?: string) => RegistryCall<ReadonlyArray<VersionName>>
  /** The subjects of those versions. If there are none, also those that Redpanda has left out. */
  readonly subjectsOfId: (id: number, subject?: string) => RegistryCall<ReadonlyArray<string>>
  /** The subject's version that the registry considers equal to the definition, if possible a live one. Changes nothing. */
  readonly lookUp: (subject: string, definition: SchemaDefinition) => RegistryCall<SchemaVersion | null>
  /** Returns the id in the response. A registry may ignore `wanted`, which needs IMPORT mode. */
  readonly register: (
    subject: string,
    definition: SchemaDefinition,
    wanted?: { readonly id: number; readonly version: number }
  ) => RegistryCall<number>
  readonly softDelete: (subject: string, version: number) => RegistryCall<unknown>
  /** The subject's own config, or the global one if `subject` is null. `effective` includes what the subject inherits. */
  readonly config: (subject: string | null, scope?: "effective") => RegistryCall<SubjectConfig | null>
  /** The fields that are left out keep their values, but a subject's first config may hide all global settings. */
  readonly setConfig: (subject: string, config: SubjectConfig) => RegistryCall<void>
  /** The subject's own mode, or the registry's if `subject` is null. */
  readonly mode: (subject: string | null) => RegistryCall<string | null>
  readonly setMode: (subject: string, mode: "IMPORT" | "READWRITE") => RegistryCall<void>
}
