/** Generates docs/reference/configuration.md from the settings tables that the config reader uses. scripts/docs.ts writes it. */
import { controlSettings } from "../../src/config/controlSettings.ts"
import { MAX_FLOWS } from "../../src/config/file.ts"
import {
  errorSettings,
  flowSettings,
  guaranteeSettings,
  naming,
  readSettings,
  topicSettings
} from "../../src/config/flowSettings.ts"
import {
  FIXED,
  KAFKA_SETTINGS,
  LIBRDKAFKA,
  RESERVED,
  BUILT_IN_CLASSES,
  ENUM_VALUES
} from "../../src/config/kafkaSettings.ts"
import { offsetSettings } from "../../src/config/offsetSettings.ts"
import { REGISTRY_SETTINGS } from "../../src/config/registrySettings.ts"
import { schemaSettings } from "../../src/config/schemaSettings.ts"
import type { SettingInfo, Settings } from "../../src/config/setting.ts"
import { httpSettings, logSettings, topSettings } from "../../src/config/topSettings.ts"
import { PREDICATE_TYPES, TRANSFORM_TYPES, type TypeTable } from "../../src/config/transforms.ts"
import { MATCH_LIMIT_MS } from "../../src/util/boundedRegex.ts"

const MAX_LINE = 120

/** Wraps each line at spaces outside code spans, and indents the continuation of a list item. */
const wrap = (markdown: string): string =>
  markdown.split("\n").flatMap((line) => {
    const indent = line.startsWith("- ") ? "  " : ""
    const [first = "", ...words] = line.match(/(?:`[^`]*`|\S)+/g) ?? []
    const lines = [first]
    for (const word of words) {
      const joined = `${lines.at(-1)} ${word}`
      if (joined.length > MAX_LINE) lines.push(indent + word)
      else lines[lines.length - 1] = joined
    }
    return lines
  }).join("\n")

const code = (names: Iterable<string>): string => [...names].map((name) => `\`${name}\``).join(", ")

const bullets = (items: ReadonlyArray<string>): string => wrap(items.map((item) => `- ${item}`).join("\n"))

const renderDefault = ({ fallback, required }: SettingInfo): string => {
  if (required) return "Required"
  if (fallback === null) return "Default: none"
  return `Default: ${code(fallback.startsWith("[") ? JSON.parse(fallback) as Array<string> : [fallback])}`
}

const renderSetting = (name: string, info: SettingInfo): string =>
  `### \`${name}\`\n\n${bullets([`Allowed: ${info.allowed}`, renderDefault(info)])}\n\n${wrap(info.text)}\n`

const section = (title: string, settings: Settings, prefix = ""): string =>
  `## ${title}\n\n${
    Object.entries(settings).map(([name, { info }]) => renderSetting(`${prefix}${name}`, info)).join("\n")
  }`

const renderTypes = (table: TypeTable): string =>
  Object.entries(table).map(([type, params]) => {
    const list = Object.entries(params).map(([name, info]) =>
      `\`${name}\`${info.required ? "" : " (optional)"}: ${info.allowed}`
    ).join("; ")
    return `| \`${type}\` | ${list || "none"} |`
  }).join("\n")

const INTRO = `# Configuration

<!-- Generated from src/config by npm run docs. Do not edit. -->

The configuration is one YAML or JSON file. onceover validates it before it connects to anything, prints each problem
with its line number, and exits with code 2 if there are any. \`onceover check FILE\` also connects to the clusters and
reports what would run.

\`\`\`yaml
clusters:
  east: { bootstrap.servers: "east-1:9092,east-2:9092" }
  west:
    bootstrap.servers: "west-1:9093"
    security.protocol: SASL_SSL
    sasl.mechanism: SCRAM-SHA-512
    sasl.jaas.config: \${file:/run/secrets/west.properties:sasl.jaas.config}
flows:
  - source: east
    target: west
    topics: ["orders", "payments.*"]
\`\`\`

## File format

- Settings are flat, dotted keys: \`bootstrap.servers: ...\`, not \`bootstrap: { servers: ... }\`.
- An unknown key is an error that suggests the nearest valid one.
- Numbers and booleans may be quoted (\`"4"\`, \`"true"\`). Enumerated values are case-insensitive.
- Anchors, aliases and merge keys work. Top-level keys that start with \`x-\` are ignored, so they can hold anchors.
- The file may be UTF-8 or UTF-16, with or without a byte order mark. Non-breaking spaces, invisible characters,
  typographic quotes and invalid UTF-8 are reported with their line and column.
- A file may have up to ${MAX_FLOWS.toLocaleString("en-US")} flows and 10 MB.

## References

| reference | replaced by |
|---|---|
| \`\${env:NAME}\` | an environment variable |
| \`\${file:PATH:KEY}\` | a value from a Java properties file; a relative path starts from the configuration file's directory |
| \`\${java:PATH:KEY}\` | the same, as a Java client uses it: without surrounding spaces, and with the references in it replaced |
| \`\${librdkafka:PATH:KEY}\` | a value from a librdkafka or kcat file, in which a backslash is an ordinary character |
| \`$\${\` | a literal \`\${\` |

A reference may appear anywhere in a value. An unresolved reference is an error, and substituted text is not scanned
again. Secrets (passwords, keys, JAAS configs, tokens) never appear in logs, errors or /status.

## Patterns

Patterns for topics, groups, topic configs and transforms are regular expressions that must match the whole name, as in
MirrorMaker 2. In a comma-separated list, a comma inside brackets does not split.

The syntax is JavaScript's, plus a leading \`(?i)\`. Java-only syntax (\`\\p{...}\`, \`\\Q...\\E\`, \`\\z\`, \`&&\` in a class) is
rejected.

Matching takes bounded time. A pattern that could backtrack heavily runs on RE2, in linear time. If RE2 cannot run it
(lookarounds, backreferences, names that are not ASCII), each match is limited to ${MATCH_LIMIT_MS} ms. A match that exceeds the limit
fails with an error that names the pattern; it is never treated as a non-match.

## Clusters

\`clusters\` maps aliases to Kafka [client settings](#client-settings); \`bootstrap.servers\` is required. An alias consists
of letters, digits, dots, underscores and hyphens, because it becomes a topic prefix.

## Share group or consumer group

Three keys select the group type. Each accepts \`share\` or \`consumer\`, and a later one overrides an earlier one:

1. \`consumer.group.protocol\` at the top level
2. the flow's \`group.protocol\`
3. the flow's \`consumer.override.group.protocol\`

An invalid value is an error even if it is overridden. Metrics and /status report the effective type. Kafka's own
\`group.protocol\` (classic or KIP-848) is called \`group.membership\` here.
`

/** One list item for each first segment of the names. */
const listByPrefix = (names: ReadonlyArray<string>): string =>
  bullets([...Map.groupBy(names.toSorted(), (name) => name.split(".")[0]).values()].map(code))

const clientSection = (): string => {
  const all = [...KAFKA_SETTINGS.values()]
  const used = (filter: (scopes: ReadonlyArray<string>) => boolean): string =>
    listByPrefix(
      all.filter((s) =>
        s.ignored === null && !RESERVED.has(s.name) && !BUILT_IN_CLASSES.has(s.name) && s.name !== "group.protocol" &&
        filter(s.scopes)
      ).map((s) => s.name)
    )
  const ignored = Map.groupBy(all.filter((s) => s.ignored !== null), (s) => s.ignored as string)
  return `## Client settings

Client settings use Kafka's names and values. Set them under a cluster, or override them for one flow:

| prefix | applies to |
|---|---|
| \`consumer.override.\` | reading the source |
| \`producer.override.\` | writing to the target |
| \`admin.override.\` | creating and describing topics |

Share group configs also go under \`consumer.override.\`, for example \`consumer.override.share.record.lock.duration.ms\`.
The flow applies them on the source when it starts.

### All clients

${used((scopes) => scopes.length === 3)}

### Consumer

${used((scopes) => scopes.length < 3 && scopes.includes("consumer"))}

### Producer

${used((scopes) => scopes.length < 3 && scopes.includes("producer"))}

### Schema registry

These can be set only under a cluster. [Schemas](schemas.md#connecting) explains them.

${listByPrefix(REGISTRY_SETTINGS)}

### Enumerated values

${bullets([...ENUM_VALUES, ...FIXED].map(([name, words]) => `\`${name}\`: ${words.join(", ")}`))}

### Ignored with a warning

${bullets([...ignored].map(([why, list]) => `${code(list.map((s) => s.name))}: ${why}`))}

### Java classes

No Java class is loaded. The behavior of these classes is built in, and any other class is rejected.

${
    [...BUILT_IN_CLASSES].map(([name, classes]) => `\`${name}\`:\n\n${bullets(classes.map((one) => code([one])))}`)
      .join("\n\n")
  }

### Rejected because onceover sets them

${bullets([...RESERVED].map(([name, why]) => `\`${name}\` ${why}`))}

### Accepted librdkafka names

| librdkafka | Kafka |
|---|---|
${[...LIBRDKAFKA].map(([from, to]) => `| \`${from}\` | \`${to}\` |`).join("\n")}
`
}

const TRANSFORMS = `## Transforms

A flow's transforms use Kafka Connect's syntax. A flow with transforms decodes every batch; a flow without them passes
batches through as bytes.

\`\`\`yaml
    transforms: [origin, cut]
    transforms.origin.type: InsertHeader
    transforms.origin.header: origin
    transforms.origin.value.literal: east
    transforms.cut.type: Filter
    transforms.cut.predicate: tombstones
    predicates: [tombstones]
    predicates.tombstones.type: RecordIsTombstone
\`\`\`

\`transforms.NAME.predicate\` applies a transform only to records that match the predicate; \`transforms.NAME.negate: true\`
inverts that. Connect's class names (\`org.apache.kafka.connect.transforms.InsertHeader\`) are also accepted.

| type | parameters |
|---|---|
${renderTypes(TRANSFORM_TYPES)}

| predicate | parameters |
|---|---|
${renderTypes(PREDICATE_TYPES)}
`

/** The whole page. */
export const configurationReference = (): string =>
  [
    INTRO,
    section("Flows: name, source and target", naming),
    section("Flows: topics", topicSettings),
    section("Flows: recreated topics, topic configs, ACLs, loops", controlSettings),
    section("Flows: offsets, groups, heartbeats", offsetSettings),
    section("Flows: schemas", schemaSettings),
    section("Flows: reading the source", readSettings),
    section("Flows: guarantee", guaranteeSettings),
    section("Flows: failed records", errorSettings),
    section("Flows: shutdown", { "shutdown.timeout.ms": flowSettings["shutdown.timeout.ms"] }),
    TRANSFORMS,
    clientSection(),
    section("Top level", topSettings),
    section("HTTP", httpSettings, "http: "),
    section("Log", logSettings, "log: ")
  ].join("\n")
