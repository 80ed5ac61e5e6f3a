/**
 * How the real registries differ, as read from their source: Confluent's Schema Registry 8, Karapace of June 2026 and
 * Redpanda of December 2024. Each value that departs from the plain API names the code that causes it.
 */

export interface RegistryProfile {
  /** A subject that ACLs deny is left out of the lists, and it and its ids get a 404. So does an id without a live version. */
  readonly hidesSubjects: boolean
  /** The fields of a config besides the compatibility level, such as `normalize` and `alias`. */
  readonly otherConfigs: "stored" | "ignored" | "rejected"
  /** A schema's metadata and rules. */
  readonly metadata: "stored" | "ignored" | "rejected"
  /** The error code of a request for IMPORT mode. */
  readonly importMode: "accepted" | number
  readonly hasGuids: boolean
  readonly hasPaging: boolean
  readonly hasSubjectPrefix: boolean
  readonly reportsMaxId: boolean
  /** `/schemas` exists. */
  readonly listsSchemas: boolean
  /** `/schemas/ids/N/subjects` exists. */
  readonly listsSubjectsOfId: boolean
  /** `/schemas/ids/N/versions` honours `deleted=true`. */
  readonly listsDeletedVersionsOfId: boolean
  /** For a schema with two ids, both those routes list the uses of the id that was stored last. */
  readonly listsLastIdOfSchema: boolean
  /** Registering a schema again erases its soft-deleted version. */
  readonly erasesRegisteredAgain: boolean
  /** A lookup returns the oldest version that matches, and not the newest. */
  readonly findsOldestMatch: boolean
}

export type RegistryKind = "confluent" | "karapace" | "redpanda"

export const REGISTRY_KINDS: ReadonlyArray<RegistryKind> = ["confluent", "karapace", "redpanda"]

export const PROFILES: Readonly<Record<RegistryKind, RegistryProfile>> = {
  confluent: {
    hidesSubjects: false,
    // InMemoryCache.config returns a subject's config without the global one. AliasFilter rewrites the subject in a path.
    otherConfigs: "stored",
    metadata: "stored",
    importMode: "accepted",
    hasGuids: true,
    hasPaging: true,
    hasSubjectPrefix: true,
    reportsMaxId: true,
    listsSchemas: true,
    listsSubjectsOfId: true,
    listsDeletedVersionsOfId: true,
    // listVersionsForId finds the uses by the schema's hash, for which InMemoryCache keeps one id.
    listsLastIdOfSchema: true,
    // KafkaSchemaRegistry.register writes a tombstone for it.
    erasesRegisteredAgain: true,
    findsOldestMatch: false
  },
  karapace: {
    // subjects_list and schemas_get in api/controller.py. The latter uses subjects_for_schema, which skips deleted versions.
    hidesSubjects: true,
    // CompatibilityRequest in api/routers/requests.py has one field.
    otherConfigs: "ignored",
    // SchemaRequest accepts both, and subject_post uses neither.
    metadata: "ignored",
    // api/routers/mode.py has only GET routes.
    importMode: 405,
    hasGuids: false,
    // The routes in api/routers take no offset, limit or prefix.
    hasPaging: false,
    hasSubjectPrefix: false,
    reportsMaxId: true,
    listsSchemas: true,
    listsSubjectsOfId: false,
    listsDeletedVersionsOfId: true,
    listsLastIdOfSchema: false,
    erasesRegisteredAgain: false,
    findsOldestMatch: false
  },
  redpanda: {
    hidesSubjects: false,
    // The parser in requests/config.h fails at any other key.
    otherConfigs: "rejected",
    // The parser in requests/post_subject_versions.h accepts only null for them.
    metadata: "rejected",
    // requests/mode.h
    importMode: 42204,
    hasGuids: false,
    hasPaging: false,
    hasSubjectPrefix: true,
    // get_schemas_ids_id in handlers.cc reads no query, and service.cc has no route for /schemas.
    reportsMaxId: false,
    listsSchemas: false,
    listsSubjectsOfId: true,
    // get_schema_subject_versions in store.h skips them.
    listsDeletedVersionsOfId: false,
    listsLastIdOfSchema: false,
    erasesRegisteredAgain: false,
    // has_schema in sharded_store.cc stops at the first match.
    findsOldestMatch: true
  }
}
