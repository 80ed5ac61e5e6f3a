/** Generates docs/reference/configuration.md from the settings tables that the config reader uses. scripts/docs.ts writes it. */
import { controlSettings } from "../../src/config/controlSettings.ts"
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
import type { TypeTable } from "../../src/config/transformParams.ts"
import { PREDICATE_TYPES, TRANSFORM_TYPES } from "../../src/config/transforms.ts"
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
  if (fallback === null || fallback === "[]") return "Default: none"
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

The configuration is one YAML or JSON file. onceover validates the file before it connects to any cluster. If the file has
problems, onceover prints each one with its line number and exits with code 2. \`onceover check FILE\` validates the file
too, and then connects to the clusters and reports what \`run\` would do. [Design](../design/architecture.md#terms) explains terms
such as flow, lane and ledger.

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
- An unknown key is an error, and the error message suggests the most similar valid key.
- Numbers and booleans may be quoted (\`"4"\`, \`"true"\`). Enumerated values are case-insensitive.
- YAML's anchors, aliases and merge keys work. onceover ignores top-level keys that start with \`x-\`, so you can define
  anchors under such keys.
- The file, and each file that it refers to, may be UTF-8, or UTF-16 with a byte order mark. A value in another encoding is an error.
  onceover reports non-breaking spaces, invisible characters and typographic quotes with their line and column.

## Limits

onceover refuses a configuration that exceeds one of these limits. Within them, the cost of loading it grows linearly.

| in a configuration | limit |
| --- | --- |
| a file, also a referenced file or a checkpoint | 10,000,000 bytes |
| values, including the entries of lists and maps, with every YAML alias expanded | 100,000 |
| the text of all values, and that of all references | 100,000,000 characters each |
| nesting | 50 levels |
| flows | 1,000 |
| clusters | 2,000 |
| a flow's transforms, and its predicates | 1,000 each |
| a list of patterns, paths or header keys that is written with commas | 100,000 entries |
| a pattern | 1,000,000 characters |
| groups within groups in a pattern | 1,000 levels |
| the problems that a refusal lists | 100 |

## References

A reference is a placeholder in a value. onceover replaces it when it reads the file, so that you can keep secrets
outside the file.

| reference | replaced by |
|---|---|
| \`\${env:NAME}\` | the value of the environment variable \`NAME\` |
| \`\${file:PATH:KEY}\` | the value of \`KEY\` in the Java properties file \`PATH\`; a relative path starts from the configuration file's directory |
| \`\${directory:PATH:FILE}\` | the content of the file \`FILE\` in the directory \`PATH\`, without a final line break; use it for a file that holds only a password, as in a mounted Kubernetes Secret |
| \`\${java:PATH:KEY}\` | the value of \`KEY\` in a Java client's properties file, read as that client would read it: surrounding spaces are removed, and references inside the value are replaced too |
| \`\${librdkafka:PATH:KEY}\` | the value of \`KEY\` in a librdkafka or kcat configuration file, in which a backslash is an ordinary character and not an escape |
| \`$\${\` | a literal \`\${\` |

A reference may appear anywhere in a value. A reference that onceover cannot resolve is an error. Except with \`java\`,
onceover does not look for further references in the text that it has substituted.

Secrets (passwords, keys, JAAS configs, tokens) never appear in logs, errors or /status.

## Patterns

Patterns for topics, groups, topic configs and transforms are regular expressions that must match the whole name, as in
MirrorMaker 2. If you give several patterns as one comma-separated string, a comma inside brackets, as in \`a{1,3}\`, is
part of the pattern and does not separate two patterns.

Patterns use JavaScript's syntax. In addition, a leading \`(?i)\` makes a pattern case-insensitive, as in Java. onceover
rejects syntax that Java reads differently, such as \`\\p{...}\`, \`\\Q...\\E\`, \`\\z\`, and \`&&\` or \`[\` in a character class.

No pattern can make onceover hang. If a pattern could backtrack heavily, onceover runs it on the regular expression
engine RE2, which needs only linear time. RE2 cannot run lookarounds or backreferences, and onceover does not use it for
names that are not ASCII. In those cases, each match has a time limit of ${MATCH_LIMIT_MS} ms. A match that exceeds the limit fails
with an error that names the pattern. onceover never takes such a timeout to mean that the name does not match.

## Clusters

Under the top-level key \`clusters\`, give each cluster an alias, and under the alias its Kafka
[client settings](#client-settings). Only \`bootstrap.servers\` is required. An alias may contain only letters, digits, dots,
underscores and hyphens, because it becomes the prefix of topic names.

## Share group or consumer group

Three settings decide whether a flow reads the source through a share group or a consumer group. Each accepts \`share\`
or \`consumer\`. A setting that is later in this list overrides the earlier ones:

1. \`consumer.group.protocol\` at the top level
2. the flow's \`group.protocol\`
3. the flow's \`consumer.override.group.protocol\`

An invalid value is an error even if a later setting overrides it. The metrics and /status report the type of group that
the flow uses.

Kafka's consumers also have a setting named \`group.protocol\`, which chooses between the classic rebalance protocol and
that of KIP-848. In onceover, you make that choice with [\`group.membership\`](#groupmembership).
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

Client settings use Kafka's names and values. Set them under a cluster. To override a client setting for one flow, put
it in the flow with one of these prefixes:

| prefix | applies to |
|---|---|
| \`consumer.override.\` | reading the source |
| \`producer.override.\` | writing to the target |
| \`admin.override.\` | admin requests to either cluster, such as creating and describing topics |

Share group configs also go under \`consumer.override.\`, for example \`consumer.override.share.record.lock.duration.ms\`.
When the flow starts, it sets these configs on its share group on the source.

### All clients

${used((scopes) => scopes.length === 3)}

### Consumer

${used((scopes) => scopes.length < 3 && scopes.includes("consumer"))}

### Producer

${used((scopes) => scopes.length < 3 && scopes.includes("producer"))}

### \`acls.principal\`

The name that a cluster's brokers have for the mirror, such as \`User:CN=mirror\` or \`User:sa-1a2b3c\`. Set it under the
cluster if the login does not show that name, as with a certificate, a token or an API key. The flow
[confirms it](mirrored.md#the-mirrors-principal) before an ACL relies on it. \`check --print-acls\` and the printed
commands use it too.

### Schema registry

These settings can be set only under a cluster, not in a flow. [Schemas](mirrored.md#schemas) explains them.

\`basic.auth.credentials.source\` may be \`URL\`, \`USER_INFO\` or \`SASL_INHERIT\`. \`bearer.auth.credentials.source\` may be
\`STATIC_TOKEN\`, \`OAUTHBEARER\` or \`SASL_OAUTHBEARER_INHERIT\`. Without either, onceover infers the login from the other
settings.

${listByPrefix(REGISTRY_SETTINGS)}

### Enumerated values

These settings accept only the listed values.

${bullets([...ENUM_VALUES, ...FIXED].map(([name, words]) => `\`${name}\`: ${words.join(", ")}`))}

### Ignored with a warning

onceover accepts these settings, but warns that they have no effect. Each entry ends with the reason.

${bullets([...ignored].map(([why, list]) => `${code(list.map((s) => s.name))}: ${why}`))}

### Java classes

onceover loads no Java classes. It accepts the following class names, because it has the behavior of those classes built
in. It rejects any other class in these settings.

${
  [...BUILT_IN_CLASSES].map(([name, classes]) => `\`${name}\`:\n\n${bullets(classes.map((one) => code([one])))}`)
    .join("\n\n")
}

### Rejected because onceover sets them

onceover rejects these as client settings, both under a cluster and with an override prefix. \`group.id\` and
\`share.acknowledgement.mode\` are flow settings instead: write them directly in the flow, without a prefix.

${bullets([...RESERVED].map(([name, why]) => `\`${name}\` ${why}`))}

### Accepted librdkafka names

onceover accepts each of these librdkafka names in place of the Kafka name beside it.

| librdkafka | Kafka |
|---|---|
${[...LIBRDKAFKA].map(([from, to]) => `| \`${from}\` | \`${to}\` |`).join("\n")}
`
}

const TRANSFORMS = `## Transforms

You configure a flow's [transforms](transforms.md) with Kafka Connect's syntax. A flow with transforms has to decode every
batch, whereas a flow without transforms can pass batches through as bytes.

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

\`transforms.NAME.predicate\` applies a transform only to the records that match the predicate. With
\`transforms.NAME.negate: true\`, the transform applies only to the records that do not match. As a \`type\`, you can also
give Connect's full class name, such as \`org.apache.kafka.connect.transforms.InsertHeader\`.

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
