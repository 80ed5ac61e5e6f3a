/**
 * Kafka 4.4.0's consumer, producer and admin client settings, with their types and whether onceover uses them, plus the
 * names that only librdkafka has.
 *
 * Kafka only warns about an unknown setting, so a misspelled `sasl.mechanisim` shows up as an authentication failure.
 * With this list, an unknown name is an error that suggests the nearest one.
 */
import { splitWords } from "../util/text.ts"

export type Scope = "consumer" | "producer" | "admin"
export type ValueType = "text" | "whole number" | "number" | "boolean"

export interface KafkaSetting {
  readonly name: string
  readonly type: ValueType
  readonly scopes: ReadonlyArray<Scope>
  /** Why the setting has no effect, or null if it is honored. */
  readonly ignored: string | null
}

const ALL: ReadonlyArray<Scope> = ["consumer", "producer", "admin"]

const BY_TYPE = [
  [
    ALL,
    "text",
    splitWords(`
    bootstrap.servers client.dns.lookup client.id client.rack config.providers metadata.recovery.strategy metric.reporters
    metrics.recording.level sasl.client.callback.handler.class sasl.jaas.config sasl.kerberos.kinit.cmd
    sasl.kerberos.service.name sasl.login.callback.handler.class sasl.login.class sasl.mechanism
    sasl.oauthbearer.assertion.algorithm sasl.oauthbearer.assertion.claim.aud sasl.oauthbearer.assertion.claim.iss
    sasl.oauthbearer.assertion.claim.sub sasl.oauthbearer.assertion.file sasl.oauthbearer.assertion.private.key.file
    sasl.oauthbearer.assertion.private.key.passphrase sasl.oauthbearer.assertion.template.file
    sasl.oauthbearer.client.credentials.client.id sasl.oauthbearer.client.credentials.client.secret
    sasl.oauthbearer.expected.audience sasl.oauthbearer.expected.issuer sasl.oauthbearer.jwks.endpoint.url
    sasl.oauthbearer.jwt.retriever.class sasl.oauthbearer.jwt.validator.class sasl.oauthbearer.scope
    sasl.oauthbearer.scope.claim.name sasl.oauthbearer.sub.claim.name sasl.oauthbearer.token.endpoint.url
    security.protocol security.providers ssl.cipher.suites ssl.enabled.protocols ssl.endpoint.identification.algorithm
    ssl.engine.factory.class ssl.key.password ssl.keymanager.algorithm ssl.keystore.certificate.chain ssl.keystore.key
    ssl.keystore.location ssl.keystore.password ssl.keystore.type ssl.protocol ssl.provider
    ssl.secure.random.implementation ssl.trustmanager.algorithm ssl.truststore.certificates ssl.truststore.location
    ssl.truststore.password ssl.truststore.type
    ssl.ca.location ssl.ca.pem ssl.certificate.location ssl.certificate.pem ssl.key.location ssl.key.pem
    sasl.username sasl.password sasl.oauthbearer.method sasl.oauthbearer.config sasl.oauthbearer.extensions
    https.ca.location sasl.kerberos.keytab sasl.kerberos.principal`)
  ],
  [
    ALL,
    "whole number",
    splitWords(`
    bootstrap.resolve.timeout.ms connections.max.idle.ms default.api.timeout.ms metadata.max.age.ms
    metadata.recovery.rebootstrap.trigger.ms metrics.num.samples metrics.sample.window.ms receive.buffer.bytes
    receive.message.max.bytes reconnect.backoff.max.ms reconnect.backoff.ms request.timeout.ms retries
    retry.backoff.max.ms retry.backoff.ms sasl.kerberos.min.time.before.relogin sasl.login.connect.timeout.ms
    sasl.login.read.timeout.ms sasl.login.refresh.buffer.seconds sasl.login.refresh.min.period.seconds
    sasl.login.retry.backoff.max.ms sasl.login.retry.backoff.ms sasl.oauthbearer.assertion.claim.exp.seconds
    sasl.oauthbearer.assertion.claim.nbf.seconds sasl.oauthbearer.clock.skew.seconds
    sasl.oauthbearer.jwks.endpoint.refresh.ms sasl.oauthbearer.jwks.endpoint.retry.backoff.max.ms
    sasl.oauthbearer.jwks.endpoint.retry.backoff.ms send.buffer.bytes socket.connection.setup.timeout.max.ms
    socket.connection.setup.timeout.ms`)
  ],
  [
    ALL,
    "number",
    splitWords(`
    sasl.kerberos.ticket.renew.jitter sasl.kerberos.ticket.renew.window.factor sasl.login.refresh.window.factor
    sasl.login.refresh.window.jitter`)
  ],
  [
    ALL,
    "boolean",
    splitWords(`
    enable.metrics.push enable.ssl.certificate.verification metadata.cluster.check.enable
    sasl.oauthbearer.allow.unverified.audience sasl.oauthbearer.allow.unverified.issuer
    sasl.oauthbearer.assertion.claim.jti.include sasl.oauthbearer.header.urlencode`)
  ],
  [
    ["consumer"],
    "boolean",
    splitWords("allow.auto.create.topics check.crcs enable.auto.commit exclude.internal.topics")
  ],
  [
    ["consumer"],
    "whole number",
    splitWords(`
    auto.commit.interval.ms fetch.max.bytes fetch.max.wait.ms fetch.min.bytes heartbeat.interval.ms
    max.partition.fetch.bytes max.poll.interval.ms max.poll.records session.timeout.ms
    share.assignment.interval.ms share.delivery.count.limit share.heartbeat.interval.ms
    share.partition.max.record.locks share.record.lock.duration.ms share.session.timeout.ms`)
  ],
  [["consumer"], "boolean", splitWords("share.assignor.offload.enable share.renew.acknowledge.enable")],
  [["consumer"], "text", splitWords("share.auto.offset.reset share.isolation.level")],
  [
    ["consumer"],
    "text",
    splitWords(`
    auto.offset.reset group.id group.instance.id group.protocol group.remote.assignor isolation.level key.deserializer
    partition.assignment.strategy share.acknowledgement.mode share.acquire.mode value.deserializer`)
  ],
  [["consumer", "producer"], "text", splitWords("interceptor.classes")],
  [
    ["producer"],
    "boolean",
    splitWords(`
    enable.idempotence partitioner.adaptive.partitioning.enable partitioner.ignore.keys partitioner.rack.aware
    transaction.two.phase.commit.enable`)
  ],
  [
    ["producer"],
    "whole number",
    splitWords(`
    batch.size buffer.memory compression.gzip.level compression.lz4.level compression.zstd.level delivery.timeout.ms
    linger.ms max.block.ms max.in.flight.requests.per.connection max.request.size metadata.max.idle.ms
    partitioner.availability.timeout.ms transaction.timeout.ms`)
  ],
  [
    ["producer"],
    "text",
    splitWords(`
    acks buffer.memory.allocation.strategy compression.type key.serializer partitioner.class transactional.id
    value.serializer`)
  ],
  [["admin"], "text", splitWords("bootstrap.controllers")]
] as const satisfies ReadonlyArray<readonly [ReadonlyArray<Scope>, ValueType, ReadonlyArray<string>]>

type SettingsRow = (typeof BY_TYPE)[number]

/** The value type of each setting that a client of one of these scopes has. */
export type KafkaSettingTypes<Scopes extends Scope> = {
  [Row in SettingsRow as Scopes & Row[0][number] extends never ? never : Row[2][number]]: Row[1]
}

const IGNORED: ReadonlyArray<readonly [string, ReadonlyArray<string>]> = [
  [
    "onceover copies keys and values as bytes",
    splitWords("key.deserializer value.deserializer key.serializer value.serializer")
  ],
  [
    "no Java class is loaded",
    splitWords(`
    interceptor.classes metric.reporters partitioner.class security.providers ssl.provider config.providers`)
  ],
  [
    "onceover serves its own metrics at /metrics",
    splitWords("enable.metrics.push metrics.num.samples metrics.recording.level metrics.sample.window.ms")
  ],
  [
    "each record keeps its source partition number",
    splitWords(`
    partitioner.adaptive.partitioning.enable partitioner.availability.timeout.ms partitioner.ignore.keys
    partitioner.rack.aware`)
  ],
  [
    "whole batches pass through, so the producer does no batching",
    splitWords(`
    batch.size linger.ms buffer.memory buffer.memory.allocation.strategy max.block.ms`)
  ],
  [
    "onceover chooses the compression level",
    splitWords("compression.gzip.level compression.lz4.level compression.zstd.level")
  ],
  [
    "offsets are committed only after the target confirms the write; see offset.flush.interval.ms",
    splitWords("enable.auto.commit auto.commit.interval.ms")
  ],
  ["the flow selects and creates its topics itself", splitWords("allow.auto.create.topics exclude.internal.topics")],
  ["checksums are always verified", splitWords("check.crcs")],
  ["requests are retried until the target is available", splitWords("retries")],
  ["reads are limited by transaction size, max.in.flight.bytes and tasks.max", splitWords("max.poll.records")],
  [
    "onceover's network client has no such option",
    splitWords(`
    bootstrap.resolve.timeout.ms client.dns.lookup metadata.max.idle.ms
    metadata.recovery.rebootstrap.trigger.ms receive.buffer.bytes send.buffer.bytes bootstrap.controllers`)
  ],
  [
    "Node.js provides TLS",
    splitWords(`
    ssl.keymanager.algorithm ssl.protocol ssl.secure.random.implementation ssl.trustmanager.algorithm`)
  ],
  [
    "the Kerberos library renews tickets from the keytab; a ticket cache must be renewed by its owner",
    splitWords(`
    sasl.kerberos.kinit.cmd sasl.kerberos.min.time.before.relogin sasl.kerberos.ticket.renew.jitter
    sasl.kerberos.ticket.renew.window.factor`)
  ],
  [
    "tokens are renewed before they expire",
    splitWords(`
    sasl.login.read.timeout.ms sasl.login.refresh.buffer.seconds sasl.login.refresh.min.period.seconds
    sasl.login.refresh.window.factor sasl.login.refresh.window.jitter sasl.login.retry.backoff.max.ms
    sasl.login.retry.backoff.ms`)
  ],
  [
    "only brokers validate tokens",
    splitWords(`
    sasl.oauthbearer.allow.unverified.audience sasl.oauthbearer.allow.unverified.issuer
    sasl.oauthbearer.clock.skew.seconds sasl.oauthbearer.expected.audience sasl.oauthbearer.expected.issuer
    sasl.oauthbearer.jwks.endpoint.refresh.ms sasl.oauthbearer.jwks.endpoint.retry.backoff.max.ms
    sasl.oauthbearer.jwks.endpoint.retry.backoff.ms sasl.oauthbearer.jwks.endpoint.url
    sasl.oauthbearer.jwt.validator.class sasl.oauthbearer.scope.claim.name sasl.oauthbearer.sub.claim.name`)
  ]
]

const KAFKA = "org.apache.kafka.common.security"
const MSK = "software.amazon.msk.auth.iam"

/** The Java classes whose behavior is built in. Ignoring another class would cause obscure login or TLS failures. */
export const BUILT_IN_CLASSES: ReadonlyMap<string, ReadonlyArray<string>> = new Map<string, ReadonlyArray<string>>([
  [
    "sasl.login.callback.handler.class",
    splitWords(`
    ${KAFKA}.oauthbearer.OAuthBearerLoginCallbackHandler ${KAFKA}.oauthbearer.secured.OAuthBearerLoginCallbackHandler
    ${KAFKA}.oauthbearer.internals.unsecured.OAuthBearerUnsecuredLoginCallbackHandler
    ${MSK}.IAMOAuthBearerLoginCallbackHandler io.strimzi.kafka.oauth.client.JaasClientOauthLoginCallbackHandler`)
  ],
  [
    "sasl.client.callback.handler.class",
    splitWords(`
    ${KAFKA}.authenticator.SaslClientCallbackHandler ${KAFKA}.kerberos.KerberosClientCallbackHandler
    ${KAFKA}.oauthbearer.internals.OAuthBearerSaslClientCallbackHandler
    ${MSK}.IAMClientCallbackHandler ${MSK}.IAMOAuthBearerLoginCallbackHandler`)
  ],
  [
    "sasl.login.class",
    splitWords(`
    ${KAFKA}.authenticator.DefaultLogin ${KAFKA}.kerberos.KerberosLogin
    ${KAFKA}.oauthbearer.internals.OAuthBearerRefreshingLogin`)
  ],
  [
    "sasl.oauthbearer.jwt.retriever.class",
    ["Default", "ClientCredentials", "File", "JwtBearer"].map((kind) => `${KAFKA}.oauthbearer.${kind}JwtRetriever`)
  ],
  ["ssl.engine.factory.class", [`${KAFKA}.ssl.DefaultSslEngineFactory`]]
])

/** Returns why this value of a Kafka setting is not supported, or null if it is. Without a value: why some are not. */
export const whyUnsupported = (name: string, value?: unknown): string | null => {
  const classes = BUILT_IN_CLASSES.get(name)
  if (classes === undefined || value === null) return null
  const given = typeof value === "string" ? value.trim() : undefined
  // A shaded jar adds a prefix to the package.
  if (given === "" || classes.some((known) => given?.endsWith(known))) return null
  const builtIn = new Set(classes.map((known) => known.slice(known.lastIndexOf(".") + 1)))
  return `is not supported: no Java class is loaded; only these are built in, under their full names: ${
    [...builtIn].join(", ")
  }`
}

/** Settings that accept -1. */
export const MAY_BE_MINUS_ONE: ReadonlySet<string> = new Set(
  splitWords(
    "connections.max.idle.ms receive.buffer.bytes send.buffer.bytes compression.gzip.level compression.zstd.level"
  )
)

/** Settings that onceover sets itself, by unprefixed name, with the alternative or the reason. */
export const RESERVED: ReadonlyMap<string, string> = new Map([
  ["group.id", "is set by the flow: write group.id there"],
  ["share.acknowledgement.mode", "is set by the flow: write share.acknowledgement.mode there"],
  ["share.acquire.mode", "is set by onceover, which fetches whole batches"],
  ["transactional.id", "is set by onceover: the delivery guarantee depends on it"],
  ["transaction.two.phase.commit.enable", "is set by onceover: the delivery guarantee depends on it"]
])

/** Settings that accept only one value. */
export const FIXED: ReadonlyMap<string, ReadonlyArray<string>> = new Map([
  ["enable.idempotence", ["true"]],
  ["acks", ["all", "-1"]]
])

/** Inclusive bounds of integer settings. */
export const RANGES: ReadonlyMap<string, readonly [min: number, max: number]> = new Map([
  // A broker detects duplicates only among a producer's last five batches.
  ["max.in.flight.requests.per.connection", [1, 5]],
  ["max.request.size", [1, 2_147_483_647]],
  ["request.timeout.ms", [1, 2_147_483_647]],
  ["delivery.timeout.ms", [1, 2_147_483_647]],
  ["transaction.timeout.ms", [1, 2_147_483_647]],
  ["fetch.max.bytes", [1, 2_147_483_647]],
  ["fetch.min.bytes", [0, 2_147_483_647]],
  ["fetch.max.wait.ms", [0, 2_147_483_647]],
  ["max.partition.fetch.bytes", [1, 2_147_483_647]],
  // These are librdkafka's bounds, because it can be the group member.
  ["session.timeout.ms", [1, 3_600_000]],
  ["heartbeat.interval.ms", [1, 3_600_000]],
  ["max.poll.interval.ms", [1_000, 86_400_000]]
])

/** Settings with an enumerated set of values. */
export const ENUM_VALUES: ReadonlyMap<string, ReadonlyArray<string>> = new Map([
  ["security.protocol", ["PLAINTEXT", "SSL", "SASL_PLAINTEXT", "SASL_SSL"]],
  ["sasl.mechanism", ["PLAIN", "SCRAM-SHA-256", "SCRAM-SHA-512", "OAUTHBEARER", "GSSAPI", "AWS_MSK_IAM"]],
  ["isolation.level", ["read_committed", "read_uncommitted"]],
  ["share.isolation.level", ["read_committed", "read_uncommitted"]],
  ["compression.type", ["none", "gzip", "snappy", "lz4", "zstd"]],
  ["metadata.recovery.strategy", ["rebootstrap", "none"]]
])

/** The syntax of auto.offset.reset (KIP-1106), without fractional seconds. */
export const OFFSET_RESET = /^(earliest|latest|by_duration:P(?=\d|T\d)(\d+D)?(T(?=\d)(\d+H)?(\d+M)?(\d+S)?)?)$/i
export const OFFSET_RESET_ALLOWED = "earliest, latest, or by_duration:PnDTnHnMnS"
/** Settings whose value must match a pattern. */
export const VALUE_FORMATS: ReadonlyMap<string, readonly [form: RegExp, allowed: string]> = new Map([
  ["auto.offset.reset", [OFFSET_RESET, OFFSET_RESET_ALLOWED]],
  ["share.auto.offset.reset", [OFFSET_RESET, OFFSET_RESET_ALLOWED]],
  ["acls.principal", [/^User:(?!\*$).+$/, "one user as ACLs name it, such as User:mirror or User:CN=mirror"]]
])

/** Maps librdkafka's names to the equivalent Kafka names. */
export const LIBRDKAFKA: ReadonlyMap<string, string> = new Map([
  ["metadata.broker.list", "bootstrap.servers"],
  ["sasl.mechanisms", "sasl.mechanism"],
  ["socket.timeout.ms", "request.timeout.ms"],
  ["topic.metadata.refresh.interval.ms", "metadata.max.age.ms"],
  ["fetch.wait.max.ms", "fetch.max.wait.ms"],
  ["fetch.message.max.bytes", "max.partition.fetch.bytes"],
  ["message.max.bytes", "max.request.size"],
  ["queue.buffering.max.ms", "linger.ms"],
  ["compression.codec", "compression.type"],
  ["request.required.acks", "acks"],
  ["message.timeout.ms", "delivery.timeout.ms"],
  ["sasl.oauthbearer.client.id", "sasl.oauthbearer.client.credentials.client.id"],
  ["sasl.oauthbearer.client.secret", "sasl.oauthbearer.client.credentials.client.secret"]
])

const whyIgnored = (name: string): string | null => IGNORED.find(([, list]) => list.includes(name))?.[0] ?? null

export const KAFKA_SETTINGS: ReadonlyMap<string, KafkaSetting> = new Map(
  BY_TYPE.flatMap(([scopes, type, list]) =>
    list.map((name) => [name, { name, type, scopes, ignored: whyIgnored(name) }] as const)
  )
)

/** The names that a scope accepts. A null scope is a cluster, which accepts all. */
export const namesOf = (scope: Scope | null): ReadonlyArray<string> =>
  [...KAFKA_SETTINGS.values()].filter((s) => scope === null || s.scopes.includes(scope)).map((s) => s.name)
