/**
 * Generates onceover.schema.json from the settings tables that the config reader uses. scripts/docs.ts writes it.
 * The schema checks each key and value by itself. Only the program checks the rules that involve several settings.
 */
import { ALIAS } from "../../src/config/file.ts"
import { MAX_FLOWS } from "../../src/config/limits.ts"
import { flowSettings } from "../../src/config/flowSettings.ts"
import { ENTRY_PARAMS } from "../../src/config/masks.ts"
import { flag, patterns, type SettingInfo, type Settings } from "../../src/config/setting.ts"
import { httpSettings, logSettings, topSettings } from "../../src/config/topSettings.ts"
import type { TypeTable } from "../../src/config/transformParams.ts"
import { PREDICATE_TYPES, TRANSFORM_TYPES, USER_PARAM } from "../../src/config/transforms.ts"
import { CLIENT_TEXT, defineClientSettings, describeCluster, describeOverrides } from "./clientSchema.ts"
import { escapePattern, type JsonSchema, refer, REFERENCE, toPattern, toValueSchema } from "./valueSchema.ts"

/** The links are relative to the reference page, so an editor cannot follow them. */
const removeLinks = (markdown: string): string => markdown.replaceAll(/\[([^\]]+)\]\([^)]+\)/g, "$1")

const describeSetting = ({ allowed, fallback, shape, text }: SettingInfo): JsonSchema => {
  const limits = `Allowed: ${allowed}.${fallback === null ? "" : ` Default: \`${fallback}\`.`}`
  return { description: `${removeLinks(text)}\n\n${limits}`, ...toValueSchema(shape) }
}

const describeMap = (settings: Settings, otherProperties: JsonSchema = {}): JsonSchema => {
  const entries = Object.entries(settings)
  return {
    type: "object",
    properties: {
      ...Object.fromEntries(entries.map(([key, { info }]) => [key, describeSetting(info)])),
      ...otherProperties
    },
    required: entries.filter(([, { info }]) => info.required).map(([key]) => key),
    additionalProperties: false
  }
}

const describeType = (table: TypeTable): JsonSchema => {
  const name = `(${Object.keys(table).join("|")})`
  const className = `org\\.apache\\.kafka\\.connect\\.transforms\\.(predicates\\.)?${name}(\\$(Key|Value))?`
  return {
    anyOf: [
      { enum: Object.keys(table) },
      { type: "string", pattern: `^\\s*(${name}|${className})\\s*$` },
      refer("reference")
    ]
  }
}

/** A user's parameter may have any name, also `type` or `negate`. */
const toKeyPattern = (kind: string, key: string): string =>
  key === USER_PARAM ? `^${kind}\\..+\\.params\\..+$` : `^${kind}\\.(?!.+\\.params\\.).+\\.${escapePattern(key)}$`

const describeText = (allowed: string): JsonSchema => ({
  description: `Allowed: ${allowed}.`,
  anyOf: [refer("clientText")]
})

const describeMaskTable = (allowed: string): JsonSchema => {
  const properties = Object.entries(ENTRY_PARAMS).map(([name, info]) => [name, describeText(info.allowed)])
  const entry = {
    type: "object",
    properties: Object.fromEntries(properties),
    required: ["key"],
    additionalProperties: false
  }
  return {
    description: `Allowed: ${allowed}.`,
    type: "object",
    minProperties: 1,
    additionalProperties: { anyOf: [{ enum: ["public"] }, entry, refer("reference")] }
  }
}

/** The keys `KIND.NAME.PARAMETER`, as patterns. */
const describeBlocks = (kind: string, table: TypeTable, common: JsonSchema = {}): JsonSchema => {
  const byName = Map.groupBy(Object.values(table).flatMap((type) => Object.entries(type)), ([name]) => name)
  const parameters = [...byName].map(([name, uses]) => {
    const allowed = [...new Set(uses.map(([, info]) => info.allowed))].join(". Or: ")
    return [
      name,
      uses.some(([, info]) => info.isMap === true) ? describeMaskTable(allowed) : describeText(allowed)
    ] as const
  })
  const keys = { type: describeType(table), ...common, ...Object.fromEntries(parameters) }
  return Object.fromEntries(
    Object.entries(keys).map(([key, schema]) => [toKeyPattern(kind, key), schema])
  )
}

const describeNames = (description: string): JsonSchema => ({ description, ...toValueSchema(patterns.info.shape) })

const describeFlow = (): JsonSchema => ({
  ...describeMap(flowSettings, {
    transforms: describeNames("The names of the flow's transforms, in order. Each needs `transforms.NAME.type`."),
    predicates: describeNames("The names of the flow's predicates. Each needs `predicates.NAME.type`."),
    ...describeOverrides(),
    "consumer.override.group.protocol": describeSetting(flowSettings["group.protocol"].info)
  }),
  patternProperties: {
    ...describeBlocks("transforms", TRANSFORM_TYPES, {
      predicate: { description: "The predicate that selects the records for this transform.", type: "string" },
      negate: { description: "Whether to invert the predicate.", ...toValueSchema(flag.info.shape) }
    }),
    ...describeBlocks("predicates", PREDICATE_TYPES)
  }
})

const describeFile = (): JsonSchema => ({
  $schema: "http://json-schema.org/draft-07/schema#",
  $comment: "Generated from src/config by npm run docs. Do not edit.",
  title: "onceover configuration",
  ...describeMap(topSettings, {
    clusters: {
      description: "Maps the alias of each cluster to its Kafka client settings.",
      type: "object",
      minProperties: 1,
      propertyNames: { pattern: toPattern(ALIAS) },
      additionalProperties: refer("cluster")
    },
    flows: {
      description: "Each flow mirrors topics from one cluster to another.",
      type: "array",
      minItems: 1,
      maxItems: MAX_FLOWS,
      items: refer("flow")
    },
    http: { description: "The server for health checks, metrics and the status.", ...describeMap(httpSettings) },
    log: { description: "The level and format of the log.", ...describeMap(logSettings) }
  }),
  required: ["clusters", "flows"],
  patternProperties: { "^x-": { description: "This key is ignored, so it can hold YAML anchors." } },
  definitions: {
    cluster: describeCluster(),
    flow: describeFlow(),
    reference: REFERENCE,
    clientText: CLIENT_TEXT,
    ...defineClientSettings()
  }
})

export const renderConfigSchema = (): string => `${JSON.stringify(describeFile(), null, 2)}\n`
