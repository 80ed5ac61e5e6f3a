/** The settings of a flow that mirrors schemas. */
import type { DecodedSettings } from "./decode.ts"
import type { FlowSettings } from "./flowRole.ts"
import { translatePattern } from "./pattern.ts"
import { oneOf, patterns, seconds, toMillis } from "./setting.ts"

export const schemaSettings = {
  "schemas.mode": oneOf("off", "preserve-ids", "translate-ids").default("off").about(
    "Whether and how to [mirror schemas](mirrored.md#schemas). With any value but `off`, both clusters need the setting `schema.registry.url`.\n\n- `preserve-ids`: copy schemas with their ids and versions. Records are not changed.\n- `translate-ids`: let the target registry assign ids, and rewrite the ids in records."
  ).composed({
    processes: ({ schemas }) => schemas?.mode ?? "off",
    reverse: ({ schemas }) => ({ schemas: schemas?.mode === "translate-ids" ? schemas : null })
  }),
  "schemas.subjects": patterns.optional("the subjects of mirrored topics").about(
    "The source's subjects that the flow copies. Your list replaces the default, so to keep the mirrored topics' own subjects, include `.*-key` and `.*-value`. You must list the subjects of `RecordNameStrategy` here, because their names contain no topic name. If a copied schema references another schema, the flow always copies that one too."
  ).composed({
    processes: ({ schemas }) => schemas === null ? undefined : schemas.subjects ?? "the default",
    reverse: "same"
  }),
  "schemas.subjects.exclude": patterns.default([]).about(
    "Source subjects that are not copied, unless a copied schema references them."
  ).composed({ processes: ({ schemas }) => schemas?.subjectsExclude, reverse: "same" }),
  "schemas.ids.always": patterns.default([]).about(
    "The topics whose keys or values carry [schema ids](mirrored.md#translate-ids) although the topic has no subject for them. Write `TOPIC-key` for a topic's keys, and `TOPIC-value` for its values.\n\nIn other topics without a subject, onceover replaces an id only if the remaining bytes are valid for that schema, and never in 8 bytes that could be a `long`. A partition waits for access to a hidden subject if its records begin with a few unknown ids that the registry could have issued. It does not wait if all of them have one length and most are other data, such as UUIDs or windowed integers."
  ).composed({ processes: ({ schemas }) => schemas?.ids?.always, reverse: "same" }),
  "schemas.ids.never": patterns.default([]).about(
    "The topics in whose keys or values onceover neither translates nor verifies schema ids. Write `TOPIC-key` for a topic's keys, and `TOPIC-value` for its values. If `schemas.ids.always` matches the same name, this setting wins."
  ).composed({ processes: ({ schemas }) => schemas?.ids?.never, reverse: "same" }),
  "schemas.sync.interval.seconds": seconds.default(5).about(
    "How often the flow checks the source's registry for new schemas."
  ).composed({ processes: "may-differ", reverse: "same" })
} satisfies FlowSettings<SchemaPart>

export interface SchemaPart {
  /** Null if schemas are not mirrored. */
  readonly schemas: SchemaSettings | null
}

export interface SchemaSettings {
  readonly mode: "preserve-ids" | "translate-ids"
  /** Regular expressions; match them with `compilePatterns`. Null: the subjects of mirrored topics. */
  readonly subjects: ReadonlyArray<string> | null
  readonly subjectsExclude: ReadonlyArray<string>
  /** Regular expressions for `TOPIC-key` and `TOPIC-value`. */
  readonly ids?: Readonly<Record<"always" | "never", ReadonlyArray<string>>>
  readonly syncIntervalMs: number
}

export const resolveSchemaSettings = (v: DecodedSettings<typeof schemaSettings>): SchemaSettings | null =>
  v["schemas.mode"] === "off" ? null : {
    mode: v["schemas.mode"],
    subjects: v["schemas.subjects"]?.map(translatePattern) ?? null,
    subjectsExclude: v["schemas.subjects.exclude"].map(translatePattern),
    ids: { always: v["schemas.ids.always"].map(translatePattern), never: v["schemas.ids.never"].map(translatePattern) },
    syncIntervalMs: toMillis(v["schemas.sync.interval.seconds"])
  }
