/**
 * Learns how large a request to a cluster may be. There is no error code for that: a broker closes the connection on a request
 * above socket.request.max.bytes, and over a slow link a request runs into request.timeout.ms. So the only evidence is that
 * large requests keep failing. Pure.
 */
import type { WireError } from "../errors.ts"

/** A restart or a network fault fails a large request too, but rarely this often in a row. */
const FAILURES_IN_A_ROW = 3
/** A learned limit is dropped after this time, in case the operator has raised it or it was a network fault. */
const LIMIT_TTL_MS = 300_000

export interface RequestSizeLimit {
  readonly cause: "closed" | "timeout"
  /** Requests of this size fail. */
  readonly rejectedBytes: number
  /** The size to stay below. */
  readonly maxBytes: number
}

export class RequestSize {
  #lastError: WireError | null = null
  #failures = 0
  /** Of the requests in the current run of failures. */
  #smallestBytes = Infinity
  #limit: RequestSizeLimit | null = null
  #learnedAtMs = 0

  /** Null while no limit is known. */
  limit(now: number): RequestSizeLimit | null {
    return now - this.#learnedAtMs < LIMIT_TTL_MS ? this.#limit : null
  }

  /** A broker has responded to a request of this size. */
  accepted(bytes: number): void {
    if (bytes >= this.#smallestBytes) this.#reset()
  }

  failed(error: WireError, now: number): void {
    // All requests in flight on a connection fail with the same error.
    if (error._tag !== "ConnectionError" || error.requestBytes === undefined || error === this.#lastError) return
    this.#lastError = error
    this.#smallestBytes = Math.min(this.#smallestBytes, error.requestBytes)
    if (++this.#failures < FAILURES_IN_A_ROW) return
    const rejectedBytes = Math.min(this.#smallestBytes, this.limit(now)?.rejectedBytes ?? Infinity)
    const cause = error.kind === "timeout" ? "timeout" : "closed"
    this.#limit = { cause, rejectedBytes, maxBytes: Math.floor(rejectedBytes / 2) }
    this.#learnedAtMs = now
    this.#reset()
  }

  #reset(): void {
    this.#failures = 0
    this.#smallestBytes = Infinity
  }
}
