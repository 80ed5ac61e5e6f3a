/**
 * One connection to one broker. It reads and writes the socket itself, so that bytes are copied at most once (network/frames.ts).
 * Requests are pipelined, and the broker responds in order.
 *
 * Every request gets a response or a typed failure by its deadline, even if the peer hangs, disconnects or sends
 * garbage. A response's declared size is checked before its body is awaited. No error is thrown or left unhandled.
 *
 * Notes:
 * - A timeout closes the connection and fails all requests in flight, as in Kafka's Java client, because the late
 *   response would no longer match a request. A connection with requests in flight is reset, so that fewer arrive late.
 * - Interrupting `send` does not cancel a request that was already written; the broker still processes it.
 * - Timers use setTimeout, not Effect's Clock, because sockets run in real time.
 * - After 85% of a SASL session, the next request triggers re-authentication (saslSession.ts), and requests queue until
 *   it ends. If re-authentication is not possible, the connection is marked as expiring and the pool replaces it.
 */
import { Effect, Exit, type Scope } from "effect"
import { isIP, type Socket } from "node:net"
import { ByteReader, ProtocolError } from "../protocol/bytes.ts"
import {
  type ConnectionContext,
  closedConnection,
  describeFailure,
  LARGE_REQUEST_BYTES,
  type ConnectionPhase,
  tlsRequired
} from "../network/connectionErrors.ts"
import { dial, reset } from "../network/dial.ts"
import { ConnectionError, type WireError } from "../errors.ts"
import { bytesOf, type EncodedRequest, FrameReader, FrameWriter } from "../network/frames.ts"
import { type LoginResult, RENEWED_AFTER, type SendSaslRequest, startSession } from "../security/saslSession.ts"
import {
  type Api,
  type Decoded,
  type Encoded,
  requestHeaderVersion,
  responseHeaderVersion
} from "../protocol/schema.ts"
import type { Security } from "../security/security.ts"
import { type HostPort, showHostPort } from "../settings.ts"
import { formatMs } from "../../../util/text.ts"

const NEVER_MS = 2_147_483_647
const API_VERSIONS = 18

export interface BrokerConnectionOptions extends HostPort {
  readonly clientId: string
  readonly connectTimeoutMs: number
  readonly maxResponseBytes: number
  readonly security: Security
  /** Called when a request times out. The broker may be frozen even though its host still accepts connections. */
  readonly onTimeout?: () => void
}

export interface RawRequest extends EncodedRequest {
  readonly timeoutMs: number
}

interface Pending {
  readonly settle: (result: Exit.Exit<Buffer, WireError>) => void
  timer: NodeJS.Timeout | null
  readonly request: EncodedRequest
  /** Assigned when the request is written. */
  correlationId: number
}

/** A broker connection. Create one with `openConnection`. */
export class BrokerConnection {
  readonly address: string
  /** It also grows during a long response, which distinguishes a slow link from a dead one. */
  receivedBytes = 0
  readonly #options: BrokerConnectionOptions
  /** Requests in flight, in send order, which is also response order. */
  readonly #pending = new Set<Pending>()
  /** Unsent requests that wait for SASL re-authentication. */
  readonly #queued = new Set<Pending>()
  #renewing = false
  #isResolved: boolean
  #hasBegunLogin = false
  #writer: FrameWriter | null = null
  #socket: Socket | null = null
  readonly #reader: FrameReader
  /** Completes `connect`. Only its first call counts. */
  #onOpened: (result: Exit.Exit<void, WireError>) => void = () => {}
  #nextCorrelationId = 0
  #phase: ConnectionPhase = "connecting"
  #failure: WireError | null = null
  /** When to re-authenticate, in `performance.now` time. */
  #renewAt = Infinity
  #expiring = false
  #lastUsedMs = performance.now()
  #throttledUntilMs = Number.NEGATIVE_INFINITY

  constructor(options: BrokerConnectionOptions) {
    this.address = showHostPort(options)
    this.#options = options
    this.#isResolved = isIP(options.host) !== 0
    this.#reader = new FrameReader(this.address, options.maxResponseBytes, (frame) => this.#onResponse(frame))
  }

  #context(): ConnectionContext {
    const { protocol, sasl } = this.#options.security
    const [request] = Array.from(this.#pending, ({ request: { body, name } }) => ({
      name,
      bytes: bytesOf(body)
    })).sort((a, b) => b.bytes - a.bytes)
    const mechanism = sasl === null ? "" : sasl.mechanism
    return { address: this.address, protocol, mechanism, phase: this.#phase, request }
  }

  get isOpen(): boolean {
    return this.#failure === null
  }
  /** The number of requests in flight or queued. */
  get inflight(): number {
    return this.#pending.size + this.#queued.size
  }
  /** Milliseconds since the last response. */
  get idleMs(): number {
    return performance.now() - this.#lastUsedMs
  }
  /** True if the SASL session ends soon and cannot be renewed, so the caller should open a new connection. */
  get isExpiring(): boolean {
    return this.#expiring
  }

  #error(kind: ConnectionError["kind"], outcome: ConnectionError["outcome"], what: string): ConnectionError {
    return new ConnectionError({ address: this.address, kind, outcome, what })
  }

  /** Closes the connection. The broker may have processed the requests in flight. */
  close(why: string): void {
    this.fail(this.#error("closed", "unknown", why))
  }

  #failWith(error: unknown): void {
    this.fail(describeFailure(this.#context(), error))
  }

  /** Closes the connection and fails all its requests. Only the first reason is kept. */
  fail(reason: WireError): void {
    this.#end(reason, this.#pending.size > 0)
  }

  #end(reason: WireError, abandonsRequests: boolean): void {
    if (this.#failure !== null) return
    this.#failure = reason
    if (this.#socket !== null && abandonsRequests) reset(this.#socket)
    else this.#socket?.destroy()
    this.#onOpened(Exit.fail(reason))
    for (const pending of this.#pending) this.#settle(pending, Exit.fail(reason))
    for (const queued of this.#queued) this.#settle(queued, Exit.fail(unsent(reason)))
  }

  /** Stops tracking a request. Returns false if it has already completed. */
  #take(pending: Pending): boolean {
    if (pending.timer !== null) clearTimeout(pending.timer)
    return this.#pending.delete(pending) || this.#queued.delete(pending)
  }

  #settle(pending: Pending, result: Exit.Exit<Buffer, WireError>): void {
    if (!this.#take(pending)) return
    this.#lastUsedMs = performance.now()
    pending.settle(result)
  }

  #connectTimedOut(): void {
    const limit = `within ${formatMs(this.#options.connectTimeoutMs)} (socket.connection.setup.timeout.ms)`
    if (!this.#isResolved) {
      return this.fail(
        this.#error("resolve", "unsent", `the host name was not resolved ${limit}; check the DNS servers`)
      )
    }
    const awaitsBroker = !this.#hasBegunLogin || this.#pending.size > 0
    if (awaitsBroker) return this.fail(this.#error("timeout", "unsent", `could not connect ${limit}`))
    const what = `the SASL login got no token or ticket ${limit}; check the token endpoint or the KDC`
    this.#failWith(toLoginFailure(this.#error("timeout", "unsent", what)))
  }

  /** TCP, TLS and SASL. Interrupting it closes the connection. */
  readonly connect: Effect.Effect<void, WireError> = Effect.callback<void, WireError>((resume) => {
    const timer = setTimeout(() => this.#connectTimedOut(), this.#options.connectTimeoutMs)
    this.#onOpened = (result) => {
      clearTimeout(timer)
      resume(result)
    }
    const { clientId, security } = this.#options
    const onread = { buffer: () => this.#reader.room(), callback: (bytes: number) => (this.#filled(bytes), true) }
    try {
      this.#socket = dial(this.#options, security.tls, onread, () => this.#logIn())
        .on("lookup", () => this.#isResolved = true)
        .on("error", (error) => this.#failWith(error))
        .on("close", () => this.fail(closedConnection(this.#context())))
      this.#writer = new FrameWriter(this.#socket, clientId)
    } catch (error) {
      this.#failWith(error)
    }
    return Effect.sync(() => this.fail(closedConnection(this.#context())))
  })

  /** Passes received bytes to the reader, and closes the connection if they are not Kafka's protocol. */
  #filled(bytes: number): void {
    if (this.#failure !== null) return
    this.receivedBytes += bytes
    try {
      const problem = this.#reader.filled(bytes)
      if (problem !== null) this.fail(problem === "tls" ? tlsRequired(this.#context()) : problem)
    } catch (error) {
      const what = `${this.address} sent data that is not Kafka's protocol: ${String((error as Error).message)}`
      this.fail(new ProtocolError({ what }))
    }
  }

  #onResponse(frame: Buffer): void {
    if (this.#failure !== null) return
    const correlationId = frame.readInt32BE(0)
    const [pending] = this.#pending
    if (pending?.correlationId !== correlationId) {
      const expected = pending === undefined ? "no request is in flight" : `${pending.correlationId} was expected`
      throw new ProtocolError({ what: `a response has correlation id ${correlationId}, but ${expected}` })
    }
    if (this.#phase === "greeting" && pending.request.key !== API_VERSIONS) this.#phase = "serving"
    this.#settle(pending, Exit.succeed(frame.subarray(4)))
  }

  /** The broker reads no further request for this long (KIP-219), so the time does not count for those in flight. */
  throttled(ms: number): void {
    this.#throttledUntilMs = performance.now() + ms
  }

  #timeOut(request: RawRequest, pending: Pending): void {
    const leftMs = this.#throttledUntilMs + request.timeoutMs - performance.now()
    if (leftMs >= 1) {
      pending.timer = setTimeout(() => this.#timeOut(request, pending), Math.min(leftMs, NEVER_MS))
      return
    }
    this.#options.onTimeout?.()
    const hint = request.key === API_VERSIONS ? "; is this a listener of a Kafka broker?" : ""
    const what = `no response to ${request.name} within ${formatMs(request.timeoutMs)}${hint}`
    const outcome = this.#queued.has(pending) ? "unsent" : "unknown"
    this.#take(pending)
    // Close first, so that a caller that retries immediately does not get this connection again.
    this.#end(this.#error("closed", "unknown", `closed because there was ${what}`), true)
    const requestBytes = bytesOf(request.body)
    const size = outcome === "unknown" && requestBytes >= LARGE_REQUEST_BYTES ? { requestBytes } : {}
    pending.settle(Exit.fail(new ConnectionError({ address: this.address, kind: "timeout", outcome, what, ...size })))
  }

  /** Sends an encoded request and returns the response bytes that follow the correlation id. */
  sendRaw(request: RawRequest): Effect.Effect<Buffer, WireError> {
    return Effect.callback<Buffer, WireError>((resume) => {
      if (this.#failure !== null) {
        const why = this.#failure instanceof ConnectionError ? this.#failure.what : this.#failure.message
        return resume(Effect.fail(this.#error("closed", "unsent", `the connection is closed (${why})`)))
      }
      const pending: Pending = {
        settle: resume,
        timer: setTimeout(() => this.#timeOut(request, pending), Math.min(request.timeoutMs, NEVER_MS)),
        request,
        correlationId: -1
      }
      if (performance.now() > this.#renewAt) this.#renew(pending)
      else if (this.#renewing) this.#queued.add(pending)
      else this.#write(pending)
      // On interruption, drop a queued request: the caller may reuse its buffers.
      return Effect.sync(() => this.#queued.has(pending) && this.#take(pending))
    })
  }

  #write(pending: Pending): void {
    pending.correlationId = this.#nextCorrelationId
    this.#nextCorrelationId = (this.#nextCorrelationId + 1) % NEVER_MS
    this.#pending.add(pending)
    this.#writer?.write(pending.request, pending.correlationId)
  }

  /** Re-authenticates. `first` is queued meanwhile, so its timeout also limits the re-authentication. */
  #renew(first: Pending): void {
    this.#renewAt = Infinity
    this.#renewing = true
    this.#queued.add(first)
    this.#logIn()
  }

  #logIn(): void {
    const { host, security: { sasl } } = this.#options
    if (sasl === null) return this.#loggedIn({ kind: "started", lifetimeMs: 0 })
    this.#hasBegunLogin = true
    const send: SendSaslRequest = ({ key, name, request, response }, version, value) =>
      new Promise((resolve) => {
        if (this.#failure !== null) return
        this.#write({
          settle: (exit) => Exit.isSuccess(exit) ? resolve(response.decode(version, exit.value)) : undefined,
          timer: null,
          request: { key, name, version, flexible: false, body: request.encode(version, value) },
          correlationId: -1
        })
      })
    void startSession(sasl, host, send, this.#renewing).then((result) => this.#loggedIn(result))
  }

  #loggedIn(result: LoginResult): void {
    if (this.#failure !== null) return
    if (result.kind === "not begun" && this.#renewing) this.#expiring = true
    else if (result.kind !== "started") return this.#failWith(toLoginFailure(result.error))
    else if (result.lifetimeMs > 0) this.#renewAt = performance.now() + result.lifetimeMs * RENEWED_AFTER
    if (!this.#renewing) {
      this.#phase = "greeting"
      return this.#onOpened(Exit.void)
    }
    this.#renewing = false
    const queued = [...this.#queued]
    this.#queued.clear()
    for (const pending of queued) this.#write(pending)
  }

  /** Sends one request in this version and decodes the response. `timeoutMs` counts from now. */
  send<Req, Res>(
    api: Api<Req, Res>,
    version: number,
    value: Encoded<Req>,
    timeoutMs: number
  ): Effect.Effect<Decoded<Res>, WireError> {
    const flexible = requestHeaderVersion(api, version) === 2
    const decode = (bytes: Buffer): Decoded<Res> => {
      const reader = new ByteReader(bytes)
      if (responseHeaderVersion(api, version) === 1) reader.skipTaggedFields()
      return api.response.decode(version, bytes.subarray(reader.position), "refuse", this.#options.maxResponseBytes)
    }
    return Effect.flatMap(
      catchProtocolError(() => api.request.encode(version, value)),
      (body) =>
        Effect.flatMap(
          this.sendRaw({ key: api.key, name: api.name, version, flexible, body, timeoutMs }),
          (bytes) => catchProtocolError(() => decode(bytes), (error) => this.fail(error))
        )
    )
  }
}

/** The part of a connection that the client uses. The in-memory broker (test/kit/embedded) also implements it. */
export type ConnectionPort =
  & Pick<BrokerConnection, "address" | "isOpen" | "isExpiring" | "inflight" | "idleMs" | "receivedBytes">
  & Pick<BrokerConnection, "send" | "sendRaw" | "fail">
  & Partial<Pick<BrokerConnection, "throttled">>

const toLoginFailure = (error: unknown): unknown =>
  error instanceof ConnectionError ? new ConnectionError({ ...error, isLogin: true }) : error

/** Copies a failure with outcome "unsent", for a request that was still queued. */
const unsent = (reason: WireError): WireError =>
  reason instanceof ConnectionError
    ? new ConnectionError({ address: reason.address, kind: reason.kind, outcome: "unsent", what: reason.what })
    : reason

/** Turns a ProtocolError thrown by the codec into a typed failure. Any other exception is a defect. */
export const catchProtocolError = <A>(
  run: () => A,
  onError: (error: ProtocolError) => void = () => {}
): Effect.Effect<A, ProtocolError> =>
  Effect.suspend(() => {
    try {
      return Effect.succeed(run())
    } catch (error) {
      if (!(error instanceof ProtocolError)) return Effect.die(error)
      onError(error)
      return Effect.fail(error)
    }
  })

/** Opens a connection (TCP, TLS, SASL) that is closed with the scope. Bounded by `connectTimeoutMs`. */
export const openConnection = (
  options: BrokerConnectionOptions
): Effect.Effect<BrokerConnection, WireError, Scope.Scope> =>
  Effect.acquireRelease(
    Effect.sync(() => new BrokerConnection(options)),
    (link) => Effect.sync(() => link.close("closed by this client"))
  ).pipe(Effect.tap((link) => link.connect))
