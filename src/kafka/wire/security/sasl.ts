/** The message exchange of each SASL mechanism. saslSession.ts carries it to the broker. */
import { SaslError } from "../network/connectionErrors.ts"
import { exchangeGssapi, type KerberosConfig } from "./kerberos.ts"
import type { TokenSource } from "./oauth.ts"
import { exchangeScram, type ScramConfig } from "./scram.ts"

export type SaslConfig =
  | { readonly mechanism: "PLAIN"; readonly username: string; readonly password: string }
  | ScramConfig
  | KerberosConfig
  | {
    readonly mechanism: "OAUTHBEARER"
    readonly token: TokenSource
    readonly extensions: Readonly<Record<string, string>>
  }

/** `send` returns the broker's response to one message. It is not called until there is a token or ticket. */
export const exchange = async (
  config: SaslConfig,
  host: string,
  send: (bytes: Buffer) => Promise<Buffer>
): Promise<void> => {
  switch (config.mechanism) {
    case "PLAIN":
      await send(Buffer.from(`\0${config.username}\0${config.password}`))
      return
    case "SCRAM-SHA-256":
    case "SCRAM-SHA-512":
      return exchangeScram(config, send)
    case "GSSAPI":
      return exchangeGssapi(config, host, send)
    case "OAUTHBEARER": {
      const extensions = Object.entries(config.extensions).map(([name, value]) => `\x01${name}=${value}`).join("")
      const { text } = await config.token()
      // A broker responds to a valid token with no bytes (RFC 7628).
      const challenge = await send(Buffer.from(`n,,\x01auth=Bearer ${text}${extensions}\x01\x01`))
      if (challenge.length > 0) throw new SaslError("the broker does not accept the token")
    }
  }
}
