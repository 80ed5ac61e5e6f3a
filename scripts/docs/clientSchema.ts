/** The part of the JSON Schema that describes Kafka's client settings, under a cluster and as a flow's overrides. */
import { allowedFor, FLOW_ONLY } from "../../src/config/clientSettings.ts"
import {
  ENUM_VALUES,
  FIXED,
  KAFKA_SETTINGS,
  type KafkaSetting,
  LIBRDKAFKA,
  MAY_BE_MINUS_ONE,
  RANGES,
  RESERVED,
  VALUE_FORMATS
} from "../../src/config/kafkaSettings.ts"
import { REGISTRY_SETTINGS, registrySettingName } from "../../src/config/registrySettings.ts"
import { offsetReset, type ValueShape } from "../../src/config/setting.ts"
import { type JsonSchema, listForms, refer } from "./valueSchema.ts"

const SCALARS = ["string", "number", "boolean"]

/** The program converts any scalar to text, and joins a list with commas. */
export const CLIENT_TEXT: JsonSchema = { type: [...SCALARS, "null", "array"], items: { type: SCALARS } }

/** Returns null for free text. */
const findShape = ({ name, type }: KafkaSetting): ValueShape | null => {
  const words = FIXED.get(name) ?? ENUM_VALUES.get(name)
  if (words !== undefined) return { kind: "word", words }
  switch (type) {
    case "whole number": {
      const [min, max] = RANGES.get(name) ?? [0, Infinity]
      return { kind: "integer", min, max, extra: MAY_BE_MINUS_ONE.has(name) ? [-1] : [] }
    }
    case "number":
      return { kind: "number" }
    case "boolean":
      return { kind: "boolean", values: [true, false] }
    case "text":
      return VALUE_FORMATS.has(name) ? offsetReset.info.shape : null
  }
}

/** YAML reads the words of `acks: -1` and `enable.idempotence: true` as a number and a boolean. */
const listUnquotedForms = (name: string): ReadonlyArray<JsonSchema> =>
  (FIXED.get(name) ?? []).filter((word) => /^(-?\d+|true|false)$/.test(word))
    .map((word) => ({ const: JSON.parse(word) as unknown }))

const describeSetting = (setting: KafkaSetting): JsonSchema => {
  const { ignored, name } = setting
  const description = ignored === null
    ? `Kafka's client setting ${name}. Allowed: ${allowedFor(setting)}.`
    : `This setting has no effect: ${ignored}.`
  const shape = findShape(setting)
  if (shape === null) return { description, anyOf: [refer("clientText")] }
  // A list of one item is joined to that item.
  const list = { type: "array", minItems: 1, maxItems: 1, items: refer(name) }
  return { description, anyOf: [...listForms(shape), ...listUnquotedForms(name), refer("reference"), list] }
}

const SETTINGS = [...KAFKA_SETTINGS.values()].filter(({ name }) => !RESERVED.has(name))

/** Each setting is defined once under its Kafka name, because up to four keys and their aliases share it. */
export const defineClientSettings = (): JsonSchema =>
  Object.fromEntries(SETTINGS.map((setting) => [setting.name, describeSetting(setting)]))

/** Kafka's name for the setting, and librdkafka's. */
const listNames = ({ name }: KafkaSetting): ReadonlyArray<string> => [
  name,
  ...[...LIBRDKAFKA].filter(([, kafkaName]) => kafkaName === name).map(([alias]) => alias)
]

const describeRegistrySettings = (): JsonSchema => {
  const prefixed = REGISTRY_SETTINGS.map((name) => `schema.registry.${name}`)
    .filter((name) => REGISTRY_SETTINGS.includes(registrySettingName(name)))
  const schema = { description: "A setting of this cluster's schema registry.", anyOf: [refer("clientText")] }
  return Object.fromEntries([...REGISTRY_SETTINGS, ...prefixed].map((name) => [name, schema]))
}

const PRINCIPAL: JsonSchema = {
  description: "The name that this cluster's brokers have for the mirror, such as User:mirror.",
  type: "string"
}

export const describeCluster = (): JsonSchema => {
  const settings = SETTINGS.filter(({ name }) => !FLOW_ONLY.has(name))
  const entries = settings.flatMap((setting) => listNames(setting).map((key) => [key, refer(setting.name)] as const))
  return {
    type: "object",
    properties: { ...Object.fromEntries(entries), ...describeRegistrySettings(), "acls.principal": PRINCIPAL },
    additionalProperties: false,
    anyOf: settings.filter(({ name }) => name === "bootstrap.servers").flatMap(listNames)
      .map((key) => ({ required: [key] }))
  }
}

/** The keys `consumer.override.*`, `producer.override.*` and `admin.override.*` of a flow. */
export const describeOverrides = (): JsonSchema =>
  Object.fromEntries(
    SETTINGS.flatMap((setting) =>
      setting.scopes.flatMap((scope) =>
        listNames(setting).map((key) => [`${scope}.override.${key}`, refer(setting.name)])
      )
    )
  )
