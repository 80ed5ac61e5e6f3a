/**
 * Parses `security.protocol` and the TLS (tlsSettings.ts) and SASL (saslSettings.ts) settings that it requires. As in
 * Kafka, settings that the protocol does not use are ignored.
 */
import { Effect } from "effect"
import type { ConnectionOptions as TlsOptions } from "node:tls"
import { type PackageUnavailable, requirePackage } from "../../../util/lazyRequire.ts"
import type { SecurityProtocol } from "../network/connectionErrors.ts"
import { kerberos } from "./kerberos.ts"
import { loadAwsSdk } from "./mskIam.ts"
import { usesMskIam } from "./oauthSettings.ts"
import type { SaslConfig } from "./sasl.ts"
import { mechanismOf, parseSasl } from "./saslSettings.ts"
import { type ClientSettings, oneOf, parsing, type SettingsError } from "../settings.ts"
import { parseTls, stampTlsFiles } from "./tlsSettings.ts"

export interface Security {
  readonly protocol: SecurityProtocol
  readonly tls: TlsOptions | null
  readonly sasl: SaslConfig | null
  /** With TLS: whether a certificate or key file has changed since it was read. */
  readonly isStale?: () => boolean
}

const PROTOCOLS: ReadonlyArray<SecurityProtocol> = ["PLAINTEXT", "SSL", "SASL_PLAINTEXT", "SASL_SSL"]

/** Throws SettingsError. */
export const securityProtocol = (settings: ClientSettings): SecurityProtocol =>
  oneOf(settings, "security.protocol", "PLAINTEXT", PROTOCOLS)

/** Validates all security settings and the files they name. Fails with a SettingsError that names the key. */
export const parseSecurity = (settings: ClientSettings): Effect.Effect<Security, SettingsError> =>
  parsing(() => {
    const protocol = securityProtocol(settings)
    const usesTls = protocol === "SSL" || protocol === "SASL_SSL"
    const stamp = usesTls ? stampTlsFiles(settings) : ""
    return {
      protocol,
      tls: usesTls ? parseTls(settings) : null,
      sasl: protocol === "SASL_PLAINTEXT" || protocol === "SASL_SSL" ? parseSasl(settings) : null,
      ...(usesTls ? { isStale: () => stampTlsFiles(settings) !== stamp } : {})
    }
  })

/** Loads the optional package that the SASL mechanism needs, if any. */
export const requireLoginPackage = Effect.fnUntraced(function*(
  settings: ClientSettings
): Effect.fn.Return<void, SettingsError | PackageUnavailable> {
  const mechanism = yield* parsing(() => securityProtocol(settings).startsWith("SASL_") ? mechanismOf(settings) : "")
  if (mechanism === "GSSAPI") yield* requirePackage(kerberos)
  if (usesMskIam(settings, mechanism)) yield* requirePackage(loadAwsSdk)
})
