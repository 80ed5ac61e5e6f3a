/** The settings of a flow that mirrors schemas. */
import type { Decoded } from "./decode.ts"
import { oneOf, patterns, seconds } from "./setting.ts"

export const schemaSettings = {
  "schemas.mode": oneOf("off", "preserve-ids", "translate-ids").default("off").about(
    "Whether and how to [mirror schemas](schemas.md). Both clusters need `schema.registry.url`.\n\n- `preserve-ids`: copy schemas with their ids and versions. Records are not changed.\n- `translate-ids`: let the target registry assign ids, and rewrite the ids in records."
  ),
  "schemas.subjects": patterns.optional("the subjects of mirrored topics").about(
    "Source subjects to copy. Setting this replaces the default. Subjects of `RecordNameStrategy` must be listed, because their names contain no topic. Referenced schemas are always copied."
  ),
  "schemas.subjects.exclude": patterns.default([]).about(
    "Source subjects that are not copied, unless a copied schema references them."
  ),
  "schemas.ids.always": patterns.default([]).about(
    "Keys (`TOPIC-key`) and values (`TOPIC-value`) that carry [schema ids](schemas.md#finding-ids) although they have no subject."
  ),
  "schemas.ids.never": patterns.default([]).about(
    "Keys (`TOPIC-key`) and values (`TOPIC-value`) in which ids are neither translated nor verified. It overrides `schemas.ids.always`."
  ),
  "schemas.sync.interval.seconds": seconds.default(5).about("How often the source registry is checked for new schemas.")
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

export const resolveSchemaSettings = (
  v: Decoded<typeof schemaSettings>,
  translate: (pattern: string) => string
): SchemaSettings | null =>
  v["schemas.mode"] === "off" ? null : {
    mode: v["schemas.mode"],
    subjects: v["schemas.subjects"]?.map(translate) ?? null,
    subjectsExclude: v["schemas.subjects.exclude"].map(translate),
    ids: { always: v["schemas.ids.always"].map(translate), never: v["schemas.ids.never"].map(translate) },
    syncIntervalMs: v["schemas.sync.interval.seconds"] * 1_000
  }
