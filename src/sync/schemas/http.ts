/** Sends requests to one schema registry, with retries, failover between its URLs and bounded concurrency. */
import { Clock, Context, Effect, Semaphore } from "effect"
import type { Agent } from "node:http"
import type { RegistryConnection, RegistryEndpoint } from "../../config/registrySettings.ts"
import { describeTunnelError } from "../../util/httpProxy.ts"
import { isObject } from "../../util/json.ts"
import { RegistryError } from "./registry.ts"
import { exchange, makeAgent } from "../../kafka/wire/network/httpExchange.ts"
import { formatMs } from "../../util/text.ts"

export interface HttpRequest {
  readonly method: "GET" | "POST" | "PUT" | "DELETE"
  /** Escaped, and sent as it is. */
  readonly path: string
  readonly body?: unknown
}

export interface HttpResponse {
  readonly status: number
  /** Undefined if it is not JSON. */
  readonly body: unknown
  readonly retryAfter: string | undefined
}

/** Fails only if the registry is unavailable. Every other status is a response. */
export type SendRequest = (request: HttpRequest) => Effect.Effect<HttpResponse, RegistryError>

/** What each request of the current fiber waits for first. Polling uses it to spread its requests. */
export const RequestDelay = Context.Reference<Effect.Effect<void>>("onceover/RequestDelay", {
  defaultValue: () => Effect.void
})

export const MAX_CONCURRENT_REQUESTS = 8
export const MAX_RESPONSE_BYTES = 64 * 1024 * 1024
const ATTEMPTS = 3
const BACKOFF_MS = 100
/** A request fails instead of waiting longer for a rate limit, so that /status shows the reason. */
const MAX_THROTTLE_MS = 10_000
const MAX_RETRY_AFTER_MS = 300_000
/** How long requests fail without being sent after the registry did not respond. */
const DOWN_MS = 1_000
const MEDIA_TYPE = "application/vnd.schemaregistry.v1+json"

const sendTo = async (
  endpoint: RegistryEndpoint,
  agent: Agent,
  { body, method, path }: HttpRequest,
  signal: AbortSignal
): Promise<HttpResponse> => {
  const url = new URL(endpoint.url)
  const response = await exchange({
    url,
    path: url.pathname.replace(/\/$/, "") + path,
    method,
    headers: {
      ...await endpoint.headers(),
      accept: `${MEDIA_TYPE}, application/json`,
      ...(body === undefined ? {} : { "content-type": MEDIA_TYPE })
    },
    body: body === undefined ? undefined : JSON.stringify(body),
    agent,
    signal,
    maxResponseBytes: MAX_RESPONSE_BYTES
  })
  return { status: response.status, body: response.body, retryAfter: response.headers["retry-after"] }
}

const describeFailure = (thrown: unknown): string => {
  const { code, message } = thrown as NodeJS.ErrnoException
  if (/CERT|VERIFY/.test(code ?? "")) return `${code}; check schema.registry.ssl.truststore.location and the host name`
  return describeTunnelError(thrown) ?? code ??
    message.replace("sasl.oauthbearer.token.endpoint.url", "the token endpoint")
}

/** The registry's own explanation, for the end of a message. */
export const describeStatus = ({ body, status }: HttpResponse): string => {
  const message = isObject(body) ? body["message"] : undefined
  return `HTTP ${status}${typeof message === "string" ? ` (${message.slice(0, 300)})` : ""}`
}

/** Retry-After holds seconds or a date. */
const parseRetryAfterMs = (header: string | undefined, wallMs: number): number => {
  const ms = /^[\d.]+$/.test(header ?? "") ? Number(header) * 1_000 : Date.parse(header ?? "") - wallMs
  return Number.isNaN(ms) ? 0 : Math.min(ms, MAX_RETRY_AFTER_MS)
}

const isTransient = (status: number): boolean => status === 408 || (status >= 500 && status !== 501)

/** Connects on first use. Closing the scope closes the connections. */
export const openTransport = Effect.fnUntraced(function*(name: string, connection: RegistryConnection) {
  const { endpoints, timeoutMs } = connection
  const permits = Semaphore.makeUnsafe(MAX_CONCURRENT_REQUESTS)
  /** By URL. `stamp` changes with the TLS files. */
  const agents = new Map<string, { readonly agent: Agent; readonly stamp: string }>()
  /** The index of the URL that is in use. */
  let current = 0
  let throttledUntilMs = 0
  let down: { readonly error: RegistryError; readonly untilMs: number } | null = null
  yield* Effect.addFinalizer(() => Effect.sync(() => agents.forEach(({ agent }) => agent.destroy())))

  const agentFor = ({ url }: RegistryEndpoint): Agent => {
    const isSecure = url.startsWith("https:")
    const stamp = isSecure ? connection.stampTls() : ""
    const known = agents.get(url)
    if (known?.stamp === stamp) return known.agent
    const agent = makeAgent(new URL(url), timeoutMs, { ...isSecure ? connection.loadTls() : {}, keepAlive: true })
    known?.agent.destroy()
    agents.set(url, { agent, stamp })
    return agent
  }

  const unavailable = (status: number, what: string) =>
    new RegistryError({ kind: "unavailable", status, what: `${name} ${what}` })

  /** A failure is returned as its description. */
  const sendOnce = (endpoint: RegistryEndpoint, request: HttpRequest): Effect.Effect<HttpResponse | string> =>
    Effect.promise(async (signal) => {
      try {
        return await sendTo(endpoint, agentFor(endpoint), request, signal)
      } catch (thrown) {
        return describeFailure(thrown)
      }
    }).pipe(
      Effect.timeoutOrElse({
        duration: timeoutMs,
        orElse: () => Effect.succeed(`no response in ${formatMs(timeoutMs)}`)
      })
    )

  const sendWithRetries = Effect.fnUntraced(function*(request: HttpRequest) {
    let [failures, throttles, throttledMs] = [0, 0, 0]
    while (true) {
      const wallMs = yield* Clock.currentTimeMillis
      if (down !== null && wallMs < down.untilMs) return yield* down.error
      const waitMs = Math.max(0, throttledUntilMs - wallMs)
      throttledMs += waitMs
      if (throttledMs > MAX_THROTTLE_MS) return yield* unavailable(429, "is rate-limiting requests (HTTP 429)")
      if (waitMs > 0) yield* Effect.sleep(waitMs)

      const index = current
      const endpoint = endpoints[index] as RegistryEndpoint
      const response = yield* sendOnce(endpoint, request)
      const endMs = yield* Clock.currentTimeMillis
      if (typeof response !== "string" && response.status === 429) {
        const pauseMs = Math.max(parseRetryAfterMs(response.retryAfter, endMs), BACKOFF_MS * 2 ** throttles++)
        throttledUntilMs = Math.max(throttledUntilMs, endMs + pauseMs)
        continue
      }
      if (typeof response !== "string" && !isTransient(response.status)) return response

      current = (index + 1) % endpoints.length
      // A timeout has already used the time of several attempts.
      const attempts = endMs - wallMs >= timeoutMs ? 1 : ATTEMPTS
      if (++failures < Math.max(attempts, endpoints.length)) {
        yield* Effect.sleep(BACKOFF_MS * failures)
      } else if (typeof response === "string") {
        const error = unavailable(0, `is unavailable at ${endpoint.url}: ${response}`)
        down = { error, untilMs: endMs + DOWN_MS }
        return yield* error
      } else {
        return yield* unavailable(response.status, `is unavailable at ${endpoint.url}: ${describeStatus(response)}`)
      }
    }
  })

  return (request: HttpRequest) =>
    RequestDelay.use((delay) => Effect.andThen(delay, permits.withPermit(sendWithRetries(request))))
})
