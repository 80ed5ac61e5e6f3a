/** Converts the Java key stores that OpenSSL cannot read to PEM: JKS, PKCS#12 trust stores, and PKCS#12 in Java 8's ciphers. */
import { createPrivateKey, hash, X509Certificate } from "node:crypto"
import { lazyRequire, PackageUnavailable } from "../../../util/lazyRequire.ts"
import { type ClientSettings, secret, wrongSetting } from "../settings.ts"

export interface BinaryStore {
  readonly kind: "jks" | "pkcs12"
  readonly bytes: Buffer
}

export interface PemIdentity {
  /** The certificate chain, leaf first. */
  readonly cert: string
  readonly key: string
}

type StoreSetting = "ssl.keystore" | "ssl.truststore"

interface Pkcs12Parser {
  parse(): ReadonlyArray<object>
  toPem(bags: ReadonlyArray<object>): Readonly<Record<string, { readonly ca?: string; readonly key?: string }>>
}

const jks = lazyRequire<typeof import("jks-js")>("jks-js", "A Java key store")
/** The package's own `toPem` needs an alias on every entry and keeps one certificate per alias, so it loses chains. */
const pkcs12Parser = lazyRequire<new(bytes: Buffer, password: string) => Pkcs12Parser>(
  "jks-js/lib/keystore/PKCS12Parser.js",
  "A Java key store"
)

const encryptedKeyInfo = lazyRequire<new(der: Buffer) => { getEncryptedData(): Buffer }>(
  "jks-js/lib/encryption/EncryptedPrivateKeyInfo.js",
  "A Java key store"
)

/**
 * The package's own `decrypt` reads only RSA, DSA and EC keys. JKS stores a salt, the key XORed with a chain of SHA-1
 * digests, and a checksum.
 */
const decryptJksKey = (der: Buffer, password: string): string => {
  const digest = (bytes: Buffer) =>
    hash("sha1", Buffer.concat([Buffer.from(password, "utf16le").swap16(), bytes]), "buffer")
  const data = new (encryptedKeyInfo())(der).getEncryptedData()
  let pad = data.subarray(0, 20)
  const key = Buffer.from(data.subarray(20, -20))
  for (const [at, byte] of key.entries()) {
    if (at % 20 === 0) pad = digest(pad)
    key[at] = byte ^ pad.readUInt8(at % 20)
  }
  if (!digest(key).equals(data.subarray(-20))) throw new Error("wrong password")
  return createPrivateKey({ key, format: "der", type: "pkcs8" }).export({ format: "pem", type: "pkcs8" }).toString()
}

interface StoreContent {
  /** For PKCS#12, every certificate. For JKS, one for each entry, which are those that Java trusts. */
  readonly certificates: ReadonlyArray<string>
  /** Returns the first private key and its chain, or null. Throws if the password is wrong. */
  readonly identity: (keyPassword: string) => PemIdentity | null
}

const decodeJks = (bytes: Buffer, password: string): StoreContent => {
  const toPem = ({ value }: { readonly value: Buffer }) => new X509Certificate(value).toString()
  const entries = jks().parseJks(bytes, password)
  const keyEntry = entries.find((entry) => "chain" in entry)
  return {
    certificates: entries.flatMap((entry) => "chain" in entry ? entry.chain.slice(0, 1) : [entry.cert]).map(toPem),
    identity: (keyPassword) =>
      keyEntry === undefined
        ? null
        : { cert: keyEntry.chain.map(toPem).join(""), key: decryptJksKey(keyEntry.protectedPrivateKey, keyPassword) }
  }
}

const decodePkcs12 = (bytes: Buffer, password: string): StoreContent => {
  const parser = new (pkcs12Parser())(bytes, password)
  const bags = parser.parse().map((bag, i) => ({ ...bag, attributes: { friendlyName: [String(i)] } }))
  const entries = Object.values(parser.toPem(bags))
  const certificates = entries.flatMap(({ ca }) => ca ?? [])
  const key = entries.find((entry) => entry.key !== undefined)?.key
  return {
    certificates,
    identity: () => {
      if (key === undefined) return null
      const leaf = certificates.find((pem) => new X509Certificate(pem).checkPrivateKey(createPrivateKey(key)))
      return leaf === undefined ? null : { cert: [...new Set([leaf, ...certificates])].join(""), key }
    }
  }
}

/** The last content of each file. Every client of every flow opens the same stores, and PKCS#12 is slow by design. */
const decoded = new Map<string, { readonly bytes: Buffer; readonly password: string; readonly content: StoreContent }>()

const openStore = (settings: ClientSettings, setting: StoreSetting, { bytes, kind }: BinaryStore): StoreContent => {
  const path = String(settings[`${setting}.location`])
  const password = secret(settings, `${setting}.password`) ?? ""
  const cached = decoded.get(path)
  if (cached?.password === password && cached.bytes.equals(bytes)) return cached.content
  try {
    const content = kind === "jks" ? decodeJks(bytes, password) : decodePkcs12(bytes, password)
    decoded.set(path, { bytes, password, content })
    return content
  } catch (error) {
    if (error instanceof PackageUnavailable) {
      throw wrongSetting(settings, `${setting}.location`, `a PEM file. ${error.message}`)
    }
    throw /password/i.test((error as Error).message)
      ? wrongSetting(settings, `${setting}.password`, `the password of ${setting}.location`)
      : wrongSetting(settings, `${setting}.location`, `an intact ${kind === "jks" ? "JKS" : "PKCS#12"} file`)
  }
}

/** The certificates in ssl.truststore.location. Throws SettingsError. */
export const readTrustStore = (settings: ClientSettings, store: BinaryStore): string => {
  const { certificates } = openStore(settings, "ssl.truststore", store)
  if (certificates.length === 0) {
    throw wrongSetting(settings, "ssl.truststore.location", "a store that contains a certificate")
  }
  return certificates.join("")
}

/** The first private key in ssl.keystore.location, with its certificate chain. Throws SettingsError. */
export const readKeyStore = (settings: ClientSettings, store: BinaryStore): PemIdentity => {
  const content = openStore(settings, "ssl.keystore", store)
  let identity: PemIdentity | null
  try {
    identity = content.identity(
      secret(settings, "ssl.key.password") || (secret(settings, "ssl.keystore.password") ?? "")
    )
  } catch (error) {
    throw /password/.test((error as Error).message)
      ? wrongSetting(settings, "ssl.key.password", "the password of the private key in ssl.keystore.location")
      : wrongSetting(
        settings,
        "ssl.keystore.location",
        "a store whose private key has an algorithm that OpenSSL supports"
      )
  }
  if (identity === null) {
    throw wrongSetting(settings, "ssl.keystore.location", "a store that contains a private key and its certificate")
  }
  return identity
}
