/**
 * Translates connection settings to librdkafka's names, for the classic group member and the auditors. Most differences are in
 * security: librdkafka gets certificates as PEM text and tokens through a callback, both from onceover's own parsers.
 *
 * The translation never fails. It omits settings that are invalid (parseClientConfig and parseSecurity have already rejected
 * them), have no librdkafka equivalent, or do not concern the connection.
 */
import { parseCipherSuites } from "../../wire/security/cipherSuites.ts"
import { setDefaultPrincipal } from "../../wire/security/kerberos.ts"
import { REFRESH_FACTOR, type TokenSource } from "../../wire/security/oauth.ts"
import type { SaslConfig } from "../../wire/security/sasl.ts"
import { parseSasl } from "../../wire/security/saslSettings.ts"
import { securityProtocol } from "../../wire/security/security.ts"
import { loadIdentity, loadTrustedCas } from "../../wire/security/tlsSettings.ts"
import {
  type ClientSettings,
  parseHostPort,
  secret,
  SettingsError,
  type SettingValue,
  text
} from "../../wire/settings.ts"

interface NativeToken {
  readonly tokenValue: string
  /** The expiry time, in milliseconds since the epoch. */
  readonly lifetime: number
  readonly principal: string
  readonly extensions: Readonly<Record<string, string>>
}
export type TokenCallback = (config: string, done: (error: Error | null, token?: NativeToken) => void) => void

type Mapped = Record<string, SettingValue | TokenCallback>
export type LibrdkafkaConf = Readonly<Mapped>

/** Kafka's name -> librdkafka's name and the range it takes there. */
const TIMES: Readonly<Record<string, readonly [name: string, min: number, max: number]>> = {
  "request.timeout.ms": ["socket.timeout.ms", 10, 300_000],
  "socket.connection.setup.timeout.ms": ["socket.connection.setup.timeout.ms", 1_000, 2_147_483_647],
  "retry.backoff.ms": ["retry.backoff.ms", 1, 300_000],
  "retry.backoff.max.ms": ["retry.backoff.max.ms", 1, 300_000],
  "reconnect.backoff.ms": ["reconnect.backoff.ms", 0, 3_600_000],
  "reconnect.backoff.max.ms": ["reconnect.backoff.max.ms", 0, 3_600_000],
  "metadata.max.age.ms": ["metadata.max.age.ms", 1, 86_400_000],
  "connections.max.idle.ms": ["connections.max.idle.ms", 0, 2_147_483_647],
  "receive.message.max.bytes": ["receive.message.max.bytes", 1_000, 2_147_483_647]
}
const SAME = ["bootstrap.servers", "client.id", "client.rack", "metadata.recovery.strategy"]

/** Returns null if the settings are invalid. */
const attempt = <A>(run: () => A): A | null => {
  try {
    return run()
  } catch (error) {
    if (error instanceof SettingsError) return null
    throw error
  }
}

const copy = (settings: ClientSettings, names: ReadonlyArray<string>, into: Mapped): void => {
  for (const name of names) {
    const value = secret(settings, name)
    if (value !== undefined && value.trim() !== "") into[name] = value
  }
}

const copyTimes = (settings: ClientSettings, into: Mapped): void => {
  for (const [key, [name, min, max]] of Object.entries(TIMES)) {
    const value = Number(text(settings, key) ?? NaN)
    // Kafka writes "never" as -1, librdkafka as 0.
    if (Number.isFinite(value)) into[name] = value < 0 ? min : Math.min(max, Math.max(min, value))
  }
}

/** A PEM key store also contains the key. */
const CERTIFICATES = /^-----BEGIN [A-Z0-9 ]*CERTIFICATE-----[^]*?^-----END [A-Z0-9 ]+-----/gm

const tls = (settings: ClientSettings, into: Mapped): void => {
  const ca = attempt(() => loadTrustedCas(settings))
  if (ca !== null) into["ssl.ca.pem"] = ca.text
  const identity = attempt(() => loadIdentity(settings))
  if (identity !== null && "pfx" in identity) {
    into["ssl.keystore.location"] = text(settings, "ssl.keystore.location") ?? ""
    into["ssl.keystore.password"] = identity.passphrase
  } else if (identity !== null) {
    into["ssl.certificate.pem"] = identity.cert.match(CERTIFICATES)?.join("\n") ?? ""
    into["ssl.key.pem"] = identity.key
    if (identity.passphrase !== "") into["ssl.key.password"] = identity.passphrase
  }
  // librdkafka cannot restrict TLS 1.3 suites.
  const suites = parseCipherSuites(settings)?.tls12 ?? []
  if (suites.length > 0) into["ssl.cipher.suites"] = suites.join(":")
  const algorithm = text(settings, "ssl.endpoint.identification.algorithm")
  if (algorithm !== undefined) {
    into["ssl.endpoint.identification.algorithm"] = algorithm === ""
      ? "none"
      : algorithm.toLowerCase()
  }
  if (text(settings, "enable.ssl.certificate.verification")?.toLowerCase() === "false") {
    into["enable.ssl.certificate.verification"] = false
  }
}

/** librdkafka checks its token once a second. A token file, which is never cached, is read that often. */
const MIN_FRESH_MS = 1_000

const toTokenCallback = (source: TokenSource, extensions: NativeToken["extensions"]): TokenCallback => (_, done) => {
  source().then(
    // librdkafka refreshes at the same fraction of the lifetime as onceover.
    ({ freshMs, text: tokenValue }) => {
      const lifetime = new Date().getTime() + Math.ceil(Math.max(freshMs, MIN_FRESH_MS) / REFRESH_FACTOR)
      done(null, { tokenValue, lifetime, principal: "onceover", extensions })
    },
    // The binding assigns to `message`, which is read-only in onceover's errors.
    (error: Error) => done(new Error(error.message))
  ).catch(() => {
    // `done` throws if the client has disconnected meanwhile.
  })
}

const sasl = (config: SaslConfig, into: Mapped): void => {
  into["sasl.mechanism"] = config.mechanism
  if (config.mechanism === "OAUTHBEARER") {
    into["oauthbearer_token_refresh_cb"] = toTokenCallback(config.token, config.extensions)
  } else if (config.mechanism === "GSSAPI") {
    into["sasl.kerberos.service.name"] = config.serviceName
    // Turns off kinit: `prepareLogin` provides the ticket.
    into["sasl.kerberos.min.time.before.relogin"] = 0
  } else {
    into["sasl.username"] = config.username
    into["sasl.password"] = config.password
  }
}

const findSasl = (settings: ClientSettings): SaslConfig | null =>
  attempt(() => securityProtocol(settings).startsWith("SASL_") ? parseSasl(settings) : null)

/** Must complete before librdkafka connects. Rejects if librdkafka cannot log in with these settings. */
export const prepareLogin = async (settings: ClientSettings): Promise<void> => {
  const config = findSasl(settings)
  if (config?.mechanism === "GSSAPI") {
    const [first = ""] = (text(settings, "bootstrap.servers") ?? "").split(",")
    await setDefaultPrincipal(config, parseHostPort(first.trim())?.host ?? "")
  } else if (config !== null && "isDelegationToken" in config && config.isDelegationToken) {
    throw new Error(
      "librdkafka, the member of classic groups, does not support tokenauth=true in sasl.jaas.config; use a SCRAM user, or group.membership: consumer with Kafka 4.0 or later"
    )
  }
}

/** Translates Kafka connection settings to librdkafka's. */
export const toLibrdkafka = (settings: ClientSettings): LibrdkafkaConf => {
  const into: Mapped = {}
  copy(settings, SAME, into)
  copyTimes(settings, into)
  const protocol = attempt(() => securityProtocol(settings))
  if (protocol === null) return into
  into["security.protocol"] = protocol.toLowerCase()
  if (protocol === "SSL" || protocol === "SASL_SSL") tls(settings, into)
  const login = findSasl(settings)
  if (login !== null) sasl(login, into)
  return into
}
