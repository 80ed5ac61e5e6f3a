/** Parses ssl.cipher.suites, which takes Java's (IANA) names and OpenSSL's. */
import { createSecureContext, getCiphers } from "node:tls"
import { type ClientSettings, text } from "../settings.ts"

export interface CipherSuites {
  /** For TLS 1.2 and older, under OpenSSL's names. */
  readonly tls12: ReadonlyArray<string>
  readonly tls13: ReadonlyArray<string>
  /** Java offers only the listed suites, so a list of its names without a TLS 1.3 suite turns that version off. */
  readonly excludesTls13: boolean
}

const isJavaName = (name: string): boolean => /^(TLS|SSL)_/.test(name)

/** TLS_ECDHE_RSA_WITH_AES_128_CBC_SHA256 becomes ECDHE-RSA-AES128-SHA256. TLS 1.3 suites have the same name in both. */
const toOpensslName = (name: string): string =>
  name.includes("_WITH_")
    ? name.replace(/^(TLS|SSL)_(RSA_WITH_)?/, "").replace(/WITH_|CBC_|(?<=POLY1305)_SHA256/g, "")
      .replace(/(AES|ARIA|CAMELLIA|CCM)_(?=\d)/g, "$1").replaceAll("_", "-")
    : name

/** `getCiphers` omits the DHE suites, so TLS 1.2 suites are tried instead. */
const isAvailable = (name: string): boolean => {
  if (isJavaName(name)) return getCiphers().includes(name.toLowerCase())
  try {
    createSecureContext({ ciphers: name })
    return true
  } catch {
    return false
  }
}

/** Null if the setting is empty. Java's suites that OpenSSL lacks (3DES, RC4) are left out. */
export const parseCipherSuites = (settings: ClientSettings): CipherSuites | null => {
  const given = (text(settings, "ssl.cipher.suites") ?? "").split(/[,:]/).map((name) => name.trim()).filter(Boolean)
  if (given.length === 0) return null
  const names = given.flatMap((name) =>
    !isJavaName(name) ? [name] : isAvailable(toOpensslName(name)) ? [toOpensslName(name)] : []
  )
  const tls13 = names.filter(isJavaName)
  return {
    tls12: names.filter((name) => !isJavaName(name)),
    tls13,
    excludesTls13: tls13.length === 0 && given.every(isJavaName)
  }
}
