/**
 * Token sources for SASL/OAUTHBEARER: an OAuth 2 token endpoint, a file, or Kafka's unsecured login
 * for tests.
 *
 * Concurrent callers share one token request. A token is cached for 80% of its lifetime (Java's
 * sasl.login.refresh.window.factor), and for the rest of it while no new one can be had. Error messages never contain the
 * client secret or the token.
 */
import { readFile } from "node:fs/promises"
import type { ConnectionOptions as TlsOptions } from "node:tls"
import { escapeControls } from "../../../util/escapeControls.ts"
import { describeTunnelError } from "../../../util/httpProxy.ts"
import { isObject } from "../../../util/json.ts"
import { exchange, type ExchangeResponse, makeAgent } from "../network/httpExchange.ts"
import { ConnectionError } from "../errors.ts"
import { describeFlaw, hasStrayUserInfo, SettingsError } from "../settings.ts"
import { formatMs, formatSpan } from "../../../util/text.ts"

export interface Token {
  readonly text: string
  /** How long the token may be cached. */
  readonly freshMs: number
}

export type TokenSource = () => Promise<Token>

export const REFRESH_FACTOR = 0.8
const MAX_RESPONSE_BYTES = 1_048_576
/** For a token that is not a JWT and comes without expires_in. */
const ASSUMED_LIFETIME_MS = 60_000
export const base64url = (value: unknown): string => Buffer.from(JSON.stringify(value)).toString("base64url")

/** Creates unsecured JWTs ("alg":"none") with these claims. Only test brokers accept them. */
export const unsecuredToken =
  (claims: Readonly<Record<string, unknown>>, lifetimeSeconds: number): TokenSource => async () => {
    // Wall clock: the broker compares these claims with its own.
    const now = new Date().getTime() / 1000
    const text = `${base64url({ alg: "none" })}.${base64url({ iat: now, exp: now + lifetimeSeconds, ...claims })}.`
    return { text, freshMs: lifetimeSeconds * 1000 * REFRESH_FACTOR }
  }

const tokenError = (address: string, kind: ConnectionError["kind"], what: string): ConnectionError =>
  new ConnectionError({
    address,
    kind,
    outcome: "unsent",
    what: `could not get a token from sasl.oauthbearer.token.endpoint.url: ${what}`
  })

/** The time until the token's `exp` claim, or null if it is not a JWT with one. */
const statedLifetimeMs = (token: string): number | null => {
  try {
    const claims = JSON.parse(Buffer.from(token.split(".")[1] ?? "", "base64url").toString("utf8")) as { exp?: unknown }
    return typeof claims.exp === "number" ? claims.exp * 1000 - new Date().getTime() : null
  } catch {
    return null
  }
}

/** Reads the token from a file: URL for every connection. Another process must keep the file up to date. */
export const tokenFile = (url: URL): TokenSource => {
  let hasWorked = false
  return async () => {
    const text = await readFile(url, "utf8").then((read) => read.trim(), (error: NodeJS.ErrnoException) => error)
    if (typeof text !== "string" || text === "") {
      const what = typeof text === "string" ? "the file is empty" : `the file cannot be read (${String(text.code)})`
      // A file that has held a token is probably being replaced.
      throw tokenError(url.href, hasWorked ? "refused" : "authentication", what)
    }
    hasWorked = true
    return { text, freshMs: 0 }
  }
}

export interface TokenRequest {
  /** The body. Fields that are undefined are left out. */
  readonly form: Readonly<Record<string, string | undefined>>
  /** "id:secret" */
  readonly basicAuth: string | null
  /** What to check if the endpoint rejects the credentials. */
  readonly advice: string
  readonly tls: TlsOptions
}

export const adviseOnSecret = (id: string, secret: string): string =>
  `check the client id, the secret and the scope${describeFlaw("the client id", id)}${
    describeFlaw("the client secret", secret)
  }`

/** Only an assertion from a file can have expired, because onceover signs its own for each request. */
export const adviseOnAssertion = (assertion: string): string => {
  const lifetimeMs = statedLifetimeMs(assertion) ?? Infinity
  return lifetimeMs > 0
    ? "check the assertion's claims and signing key, the client id and the scope"
    : `the assertion in sasl.oauthbearer.assertion.file expired ${
      formatSpan(-lifetimeMs / 1000)
    } ago. Renew that file, which is read for each request`
}

export interface TokenEndpoint {
  readonly url: URL
  readonly timeoutMs: number
  /** Called for every request, so that rotated files are read. May throw SettingsError. */
  readonly buildRequest: () => TokenRequest
}

const post = ({ timeoutMs, url }: TokenEndpoint, { basicAuth, form, tls }: TokenRequest): Promise<ExchangeResponse> => {
  const fields = Object.entries(form).filter((field): field is [string, string] => field[1] !== undefined)
  return exchange({
    url,
    method: "POST",
    headers: {
      ...(basicAuth === null ? {} : { authorization: `Basic ${Buffer.from(basicAuth).toString("base64")}` }),
      "accept": "application/json",
      "content-type": "application/x-www-form-urlencoded"
    },
    body: new URLSearchParams(fields).toString(),
    agent: makeAgent(url, timeoutMs, tls),
    signal: AbortSignal.timeout(timeoutMs),
    maxResponseBytes: MAX_RESPONSE_BYTES
  })
}

/** Proxy Authentication Required, Request Timeout and Too Many Requests do not mean that the credentials are wrong. */
const TRANSIENT_STATUSES: ReadonlySet<number> = new Set([407, 408, 429])

const MAX_REASON_LENGTH = 300

/** The endpoint's reason for an error (RFC 6749, section 5.2). A text that repeats a credential is left out. */
const describeReason = ({ basicAuth, form }: TokenRequest, fields: Readonly<Record<string, unknown>>): string => {
  const password = basicAuth?.slice(basicAuth.indexOf(":") + 1)
  const credentials = [
    password,
    password && new URLSearchParams(`password=${password}`).get("password"),
    basicAuth && Buffer.from(basicAuth).toString("base64"),
    form["assertion"],
    form["client_assertion"]
  ]
  const texts = [fields["error"], fields["error_description"]].filter((text) =>
    typeof text === "string" && !credentials.some((secret) => secret && text.includes(secret))
  )
  return texts.length === 0 ? "" : ` (${escapeControls(texts.join(": ").slice(0, MAX_REASON_LENGTH))})`
}

const parseToken = (address: string, request: TokenRequest, { body, status }: ExchangeResponse): Token => {
  const fields = isObject(body) ? body : {}
  if (status !== 200) {
    const what = `the endpoint returned HTTP ${status}${describeReason(request, fields)}`
    // Other 4xx statuses mean bad credentials. Every other failure is retriable.
    if (status < 400 || status >= 500 || TRANSIENT_STATUSES.has(status)) throw tokenError(address, "refused", what)
    const advice = fields["error"] === "invalid_scope"
      ? "check sasl.oauthbearer.scope, or the option scope in sasl.jaas.config"
      : request.advice
    throw tokenError(address, "authentication", `${what}; ${advice}`)
  }
  // Kafka's Java client accepts either.
  const text = fields["access_token"] || fields["id_token"]
  if (typeof text !== "string" || text === "") {
    const what = `the response has no access_token or id_token${describeReason(request, fields)}`
    throw tokenError(address, "authentication", what)
  }
  const seconds = fields["expires_in"]
  const lifeMs = statedLifetimeMs(text) ?? (typeof seconds === "number" ? seconds * 1000 : ASSUMED_LIFETIME_MS)
  return { text, freshMs: lifeMs * REFRESH_FACTOR }
}

/** Requests tokens from an OAuth 2 token endpoint (RFC 6749, section 3.2). */
export const tokenEndpoint = (options: TokenEndpoint): TokenSource => async () => {
  const address = hasStrayUserInfo(options.url) ? "token endpoint" : options.url.host
  try {
    const request = options.buildRequest()
    return parseToken(address, request, await post(options, request))
  } catch (error) {
    if (error instanceof ConnectionError) throw error
    // Retriable, because the file was valid at start-up and may be half written now.
    if (error instanceof SettingsError) throw tokenError(address, "refused", error.message)
    const { code, message, name } = error as NodeJS.ErrnoException
    const remedy = /CERT|VERIFY/.test(code ?? "")
      ? "; set https.ca.location, or the option ssl.truststore.location in sasl.jaas.config"
      : ""
    throw tokenError(
      address,
      name === "AbortError" || name === "TimeoutError" ? "timeout" : "refused",
      describeTunnelError(error) ?? `${code ?? message}${remedy}`
    )
  }
}

export const withTimeout = <A>(work: Promise<A>, timeoutMs: number): Promise<A> =>
  new Promise((resolve, reject) => {
    const timer = setTimeout(() => reject(new Error(`no response within ${formatMs(timeoutMs)}`)), timeoutMs).unref()
    void work.then(resolve, reject).finally(() => clearTimeout(timer))
  })

/** How long a login waits for a new token while the old one is valid. */
const REFRESH_WAIT_MS = 1_000
/** A token must outlast that wait and the login, because a rejected login stops the flow. */
const EXPIRY_MARGIN_MS = 3_000

/**
 * Caches a source's token until it is due for refresh. If the refresh fails or is slow, the token is used until it expires. A
 * cached token's `freshMs` is the time that is left.
 */
export const cacheToken = (source: TokenSource): TokenSource => {
  let cached = { text: "", refreshAtMs: -Infinity, expiresAtMs: -Infinity }
  let inFlight: Promise<Token> | null = null
  const refresh = async (): Promise<Token> => {
    try {
      const token = await source()
      const now = performance.now()
      cached = { text: token.text, refreshAtMs: now + token.freshMs, expiresAtMs: now + token.freshMs / REFRESH_FACTOR }
      return token
    } finally {
      inFlight = null
    }
  }
  return () => {
    const { expiresAtMs, refreshAtMs, text } = cached
    const now = performance.now()
    if (now < refreshAtMs) return Promise.resolve({ text, freshMs: refreshAtMs - now })
    inFlight ??= refresh()
    if (now >= expiresAtMs - EXPIRY_MARGIN_MS) return inFlight
    return withTimeout(inFlight, REFRESH_WAIT_MS).catch(() => ({ text, freshMs: (expiresAtMs - now) * REFRESH_FACTOR }))
  }
}
