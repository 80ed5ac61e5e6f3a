/**
 * Parses the `sasl.*` settings into a mechanism and its credentials. Both the Java client's sasl.jaas.config and
 * librdkafka's individual settings are accepted; the individual settings take precedence.
 */
import { type JaasEntry, parseJaas } from "./jaas.ts"
import { parseKerberos } from "./kerberos.ts"
import { cacheToken } from "./oauth.ts"
import { parseExtensions, parseTokenSource } from "./oauthSettings.ts"
import type { SaslConfig } from "./sasl.ts"
import { type ClientSettings, HIDDEN, secret, text, invalidSetting, wrongSetting } from "../settings.ts"

export const MECHANISMS = ["PLAIN", "SCRAM-SHA-256", "SCRAM-SHA-512", "OAUTHBEARER", "GSSAPI", "AWS_MSK_IAM"] as const
export type Mechanism = (typeof MECHANISMS)[number]

const MODULES: Readonly<Record<Mechanism, string>> = {
  "PLAIN": "PlainLoginModule",
  "SCRAM-SHA-256": "ScramLoginModule",
  "SCRAM-SHA-512": "ScramLoginModule",
  "OAUTHBEARER": "OAuthBearerLoginModule",
  "GSSAPI": "Krb5LoginModule",
  "AWS_MSK_IAM": "IAMLoginModule"
}

/** Both only carry a user name and a password, so working Java files mix them up. */
const PASSWORD_MODULES = new Set(["PlainLoginModule", "ScramLoginModule"])

const mentionsKerberos = (settings: ClientSettings): boolean =>
  ["service.name", "keytab"].some((name) => text(settings, `sasl.kerberos.${name}`)) ||
  (text(settings, "sasl.jaas.config") ?? "").includes(MODULES.GSSAPI)

/** Kafka's default, GSSAPI, applies only if another setting is for Kerberos. Throws SettingsError. */
export const mechanismOf = (settings: ClientSettings): Mechanism => {
  const key = text(settings, "sasl.mechanism") === undefined && text(settings, "sasl.mechanisms") !== undefined
    ? "sasl.mechanisms"
    : "sasl.mechanism"
  const given = text(settings, key)?.toUpperCase() ?? (mentionsKerberos(settings) ? "GSSAPI" : undefined)
  const found = MECHANISMS.find((mechanism) => mechanism === given)
  if (found === undefined) throw wrongSetting(settings, key, MECHANISMS.join(", "))
  return found
}

/** Parses the JAAS entry, if any, and checks that its login module fits the mechanism. Throws SettingsError. */
export const jaasOf = (settings: ClientSettings, mechanism: Mechanism): JaasEntry | null => {
  const line = secret(settings, "sasl.jaas.config")
  if (line === undefined || line.trim() === "") return null
  const entry = parseJaas(line)
  const hasPassword = PASSWORD_MODULES.has(entry.module) && PASSWORD_MODULES.has(MODULES[mechanism])
  if (entry.module !== MODULES[mechanism] && !hasPassword) {
    throw invalidSetting(
      "sasl.jaas.config",
      line,
      `${MODULES[mechanism]} for sasl.mechanism ${mechanism} (it names ${entry.module})`
    )
  }
  return entry
}

const parseCredentials = (settings: ClientSettings, mechanism: Mechanism, jaas: JaasEntry | null) => {
  const username = secret(settings, "sasl.username") ?? jaas?.options["username"]
  const password = secret(settings, "sasl.password") ?? jaas?.options["password"]
  const where = `a value, or sasl.jaas.config with ${MODULES[mechanism]} required username="..." password="...";`
  if (username === undefined || username === "") throw invalidSetting("sasl.username", undefined, where)
  if (password === undefined) throw invalidSetting("sasl.password", undefined, where)
  if (username.includes("\0") || password.includes("\0")) {
    throw invalidSetting("sasl.username", HIDDEN, "user and password without NUL characters")
  }
  return { username, password }
}

/** Throws SettingsError. */
export const parseSasl = (settings: ClientSettings): SaslConfig => {
  const mechanism = mechanismOf(settings)
  const jaas = jaasOf(settings, mechanism)
  switch (mechanism) {
    case "PLAIN":
      return { mechanism, ...parseCredentials(settings, mechanism, jaas) }
    case "SCRAM-SHA-256":
    case "SCRAM-SHA-512": {
      const isDelegationToken = jaas?.options["tokenauth"]?.toLowerCase() === "true"
      return { mechanism, ...parseCredentials(settings, mechanism, jaas), isDelegationToken }
    }
    case "GSSAPI":
      return parseKerberos(settings, jaas)
    case "OAUTHBEARER":
    case "AWS_MSK_IAM":
      return {
        mechanism: "OAUTHBEARER",
        token: cacheToken(parseTokenSource(settings, mechanism, jaas)),
        extensions: parseExtensions(settings, jaas)
      }
  }
}
