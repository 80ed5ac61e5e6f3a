/**
 * The HTTP server: /health/live, /health/ready, /metrics, /status, /history and the web page at "/".
 *
 * It uses node:http because Effect's server is unstable and six read-only routes do not need it. Only GET and HEAD are allowed.
 * Closing the scope closes the server and its open connections. An unusable address fails with HttpListenError.
 */
import { Cause, Duration, Effect, Exit, Schema } from "effect"
import { createServer, type IncomingMessage, type Server, type ServerResponse } from "node:http"
import type { AddressInfo } from "node:net"
import type { HistoryDocument } from "./history.ts"
import { isHostAllowed } from "./hostHeader.ts"
import { PAGE_FILES, PAGE_POLICY, type PageFile } from "./page.ts"
import { readiness, type StatusInput } from "./status.ts"
import { PROMETHEUS_CONTENT_TYPE, prometheusText } from "./text.ts"
import { showHostPort } from "../kafka/wire/settings.ts"

export class HttpListenError extends Schema.TaggedError<HttpListenError>()("HttpListenError", {
  /** "host:port" */
  address: Schema.String,
  what: Schema.String
}) {
  override get message(): string {
    return `cannot listen on ${this.address}: ${this.what}; choose another address with run --listen HOST:PORT or with http: { listen: "HOST:PORT" }, or disable the server with http: { listen: false }`
  }
}

export interface HttpOptions {
  readonly host: string
  /** 0 selects any free port. */
  readonly port: number
  /** Must not block. */
  readonly status: Effect.Effect<StatusInput>
  /** The last 15 minutes, for the page's plots. */
  readonly history: () => HistoryDocument
}

interface HttpResponse {
  readonly code: number
  readonly type: string
  readonly body: string
  readonly headers?: Readonly<Record<string, string>>
}

const JSON_TYPE = "application/json; charset=utf-8"
const json = (code: number, value: unknown): HttpResponse => ({
  code,
  type: JSON_TYPE,
  body: `${JSON.stringify(value)}\n`
})

const FOREIGN_HOST = json(403, {
  error:
    "the request has arrived on loopback, but its Host header names another host; use localhost or an IP address, or make your proxy send Host: localhost"
})

const pageResponse = (file: PageFile): HttpResponse => ({
  code: 200,
  ...file,
  headers: { "content-security-policy": PAGE_POLICY, "referrer-policy": "no-referrer" }
})

const routes = ({ history, status }: HttpOptions): Readonly<Record<string, Effect.Effect<HttpResponse>>> => ({
  // The process is live if it can respond at all.
  "/health/live": Effect.succeed(json(200, { live: true })),
  "/health/ready": Effect.map(status, (now) => {
    const state = readiness(now)
    return json(state.ready ? 200 : 503, state)
  }),
  "/metrics": Effect.map(prometheusText, (body) => ({ code: 200, type: PROMETHEUS_CONTENT_TYPE, body })),
  "/status": Effect.map(status, (now) => json(200, now)),
  "/history": Effect.sync(() => json(200, history())),
  ...Object.fromEntries(Object.entries(PAGE_FILES).map(([path, file]) => [path, Effect.succeed(pageResponse(file))]))
})

interface RouteRequest {
  readonly method: string
  readonly path: string
}

const respond = Effect.fnUntraced(function*(table: ReturnType<typeof routes>, { method, path }: RouteRequest) {
  const route = Object.hasOwn(table, path) ? table[path] : undefined
  if (route === undefined) {
    const paths = Object.keys(table).filter((known) => !known.startsWith("/page/"))
    return json(404, { error: `no such path; available paths: ${paths.join(", ")}` })
  }
  if (method !== "GET" && method !== "HEAD") {
    return { ...json(405, { error: "only GET and HEAD are allowed" }), headers: { allow: "GET, HEAD" } }
  }
  const exit = yield* Effect.exit(route)
  if (Exit.isSuccess(exit)) return exit.value
  yield* Effect.logError(`the request for ${path} failed: ${Cause.pretty(exit.cause)}`)
  return json(500, { error: "internal error; see the log" })
})

/** Node omits the body if the request is HEAD. The responses share one buffer. */
const send = (responses: ReadonlyArray<ServerResponse>, { body, code, headers, type }: HttpResponse): void => {
  const bytes = Buffer.from(body)
  for (const response of responses) {
    response.writeHead(code, {
      "content-type": type,
      "content-length": bytes.length,
      "cache-control": "no-store",
      "x-content-type-options": "nosniff",
      ...headers
    })
    response.end(bytes)
  }
}

/** A response also takes long if the process was frozen meanwhile. */
const MAX_REST = Duration.seconds(1)

/** Lets the event loop poll its sockets, which yielding to other fibers does not guarantee. */
const nextIteration = Effect.callback<void>((resume) => void setImmediate(() => resume(Effect.void)))

/**
 * Equal requests that wait at the same time share one response, which is made after the last of them has arrived. A route that was
 * slow to render then rests for as long. So a flood of requests for /metrics delays neither the other routes nor the flows for long.
 */
const makeHandler = (table: ReturnType<typeof routes>, listenHost: string) => {
  const waiting = new Map<string, Array<ServerResponse>>()
  const serve = Effect.fnUntraced(function*(key: string, request: RouteRequest, responses: Array<ServerResponse>) {
    yield* nextIteration
    while (responses.length > 0) {
      const served = responses.splice(0)
      const [took, response] = yield* Effect.timed(respond(table, request))
      send(served, response)
      yield* Duration.toMillis(took) < 1 ? nextIteration : Effect.sleep(Duration.min(took, MAX_REST))
    }
    waiting.delete(key)
  })
  return (
    { headers, method = "", socket, url = "/" }: IncomingMessage,
    response: ServerResponse
  ): Effect.Effect<void> =>
    Effect.suspend(() => {
      if (!isHostAllowed({ host: headers.host, localAddress: socket.localAddress ?? "127.0.0.1" }, listenHost)) {
        return Effect.sync(() => send([response], FOREIGN_HOST))
      }
      const [path = "/"] = url.split("?")
      const key = `${method} ${path}`
      const responses = waiting.get(key) ?? []
      responses.push(response)
      if (waiting.has(key)) return Effect.void
      waiting.set(key, responses)
      return serve(key, { method, path }, responses)
    })
}

const REASONS: Readonly<Record<string, string>> = {
  EADDRINUSE: "the port is in use",
  EACCES: "permission denied",
  EADDRNOTAVAIL: "this machine has no such address",
  ENOTFOUND: "unknown host",
  EAI_AGAIN: "the DNS lookup failed temporarily"
}

const listen = (server: Server, options: HttpOptions): Effect.Effect<AddressInfo, HttpListenError> =>
  Effect.callback<AddressInfo, HttpListenError>((resume) => {
    const failed = (error: NodeJS.ErrnoException): void => {
      const what = REASONS[error.code ?? ""] ?? error.message
      resume(Effect.fail(new HttpListenError({ address: showHostPort(options), what })))
    }
    server.once("error", failed)
    // Without a host, Node also listens on "::", but falls back to 0.0.0.0 if the kernel has no IPv6.
    server.listen({ host: options.host === "::" ? undefined : options.host, port: options.port }, () => {
      server.removeListener("error", failed)
      resume(Effect.succeed(server.address() as AddressInfo))
    })
  })

const close = (server: Server): Effect.Effect<void> =>
  Effect.callback<void>((resume) => {
    server.close(() => resume(Effect.void))
    server.closeAllConnections()
  }).pipe(Effect.timeoutOrElse({ duration: "2 seconds", orElse: () => Effect.void }))

/** Serves until the scope closes. Returns the address with the port actually bound. */
export const serveHttp = Effect.fnUntraced(function*(options: HttpOptions) {
  const handle = makeHandler(routes(options), options.host)
  const run = Effect.runForkWith(yield* Effect.context<never>())
  const server = yield* Effect.acquireRelease(
    Effect.sync(() => createServer((request, response) => run(handle(request, response)))),
    (created) => created.listening ? close(created) : Effect.void
  )
  const address = { host: options.host, port: (yield* listen(server, options)).port }
  // Once the server is listening, a connection error must not stop mirroring.
  server.on("error", () => {})
  server.on("clientError", (_, socket) => socket.destroy())
  return { ...address, url: `http://${showHostPort(address)}` }
})
