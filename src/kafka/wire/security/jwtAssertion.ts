/** JWT assertions for a token endpoint (RFC 7523), from the `sasl.oauthbearer.assertion.*` settings. */
import { createPrivateKey, type KeyObject, randomUUID, sign } from "node:crypto"
import { base64url } from "./oauth.ts"
import { type ClientSettings, integer, oneOf, secret, text, wrongSetting } from "../settings.ts"
import { readSettingFile } from "./tlsSettings.ts"

const PREFIX = "sasl.oauthbearer.assertion"

/** Whether the settings ask for an assertion, by the Java client's rule. */
export const hasAssertion = (settings: ClientSettings): boolean =>
  Boolean(text(settings, `${PREFIX}.file`) || text(settings, `${PREFIX}.claim.iss`))

const readPrivateKey = (settings: ClientSettings, algorithm: "RS256" | "ES256"): KeyObject => {
  const [file, passphrase] = [`${PREFIX}.private.key.file`, `${PREFIX}.private.key.passphrase`]
  const pem = readSettingFile(settings, file)
  const type = algorithm === "RS256" ? "rsa" : "ec"
  try {
    const key = createPrivateKey({ key: pem, passphrase: secret(settings, passphrase) ?? "" })
    if (key.asymmetricKeyType === type) return key
  } catch {
    if (pem.includes("ENCRYPTED")) throw wrongSetting(settings, passphrase, `the passphrase of ${file}`)
  }
  throw wrongSetting(settings, file, `an ${type.toUpperCase()} private key in PEM, for ${algorithm}`)
}

const readTemplate = (settings: ClientSettings): { readonly header?: object; readonly payload?: object } => {
  const key = `${PREFIX}.template.file`
  if (!text(settings, key)) return {}
  const json = readSettingFile(settings, key).toString("utf8")
  try {
    const { header, payload } = JSON.parse(json) as { header?: object; payload?: object }
    return { header: header ?? {}, payload: payload ?? {} }
  } catch {
    throw wrongSetting(settings, key, "a JSON file with the objects header and payload")
  }
}

/** Reads or signs an assertion. Every call reads the files, so they can be rotated. Throws SettingsError. */
export const createAssertion = (settings: ClientSettings): string => {
  if (text(settings, `${PREFIX}.file`)) return readSettingFile(settings, `${PREFIX}.file`).toString("utf8").trim()
  const algorithm = oneOf(settings, `${PREFIX}.algorithm`, "RS256", ["RS256", "ES256"])
  const key = readPrivateKey(settings, algorithm)
  const template = readTemplate(settings)
  const claim = (name: string) => text(settings, `${PREFIX}.claim.${name}`) || undefined
  // Wall clock: the endpoint compares these claims with its own.
  const now = Math.floor(new Date().getTime() / 1000)
  const payload = {
    aud: claim("aud"),
    iss: claim("iss"),
    sub: claim("sub"),
    ...template.payload,
    iat: now,
    exp: now + integer(settings, `${PREFIX}.claim.exp.seconds`, 300, 0, 86_400),
    nbf: now - integer(settings, `${PREFIX}.claim.nbf.seconds`, 60, 0, 3_600),
    ...(claim("jti.include")?.toLowerCase() === "true" ? { jti: randomUUID() } : {})
  }
  const signed = `${base64url({ ...template.header, alg: algorithm, typ: "JWT" })}.${base64url(payload)}`
  return `${signed}.${sign("sha256", Buffer.from(signed), { key, dsaEncoding: "ieee-p1363" }).toString("base64url")}`
}
