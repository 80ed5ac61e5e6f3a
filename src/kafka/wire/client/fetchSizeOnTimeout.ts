/**
 * Shrinks the fetch size after a timeout. request.timeout.ms covers the whole response, so on a slow link a fetch of the
 * same size would time out forever. Brokers always return at least one whole batch, however small the limit.
 */
import type { WireError } from "../errors.ts"

/** The step is large because in a share group every failed fetch uses up a delivery attempt. */
const STEP = 8
const MAX_DIVISOR = STEP * STEP
/** The size grows again if a response takes less than this fraction of the timeout. From a distant broker it may quadruple. */
const QUICK = 1 / 6

export class FetchSizeOnTimeout {
  #divisor = 1
  #quickMs = 0

  /** Whether the fetch size is currently reduced. */
  get isReduced(): boolean {
    return this.#divisor > 1
  }

  /** The fetch size to request, given the normal size. At least 1. */
  of(bytes: number): number {
    return Math.ceil(bytes / this.#divisor)
  }

  /** Records a failed fetch. Only a timeout of a sent request shrinks the size. */
  failed(error: WireError, tookMs: number): void {
    if (error._tag !== "ConnectionError" || error.kind !== "timeout" || error.outcome === "unsent") return
    this.#divisor = Math.min(MAX_DIVISOR, STEP * this.#divisor)
    this.#quickMs = QUICK * tookMs
  }

  /** Records a fetch response. A small one is no evidence of bandwidth. */
  succeeded(requested: number, bytes: number, tookMs: number): void {
    if (bytes >= requested / 2 && tookMs < this.#quickMs) this.#divisor = Math.max(1, this.#divisor / 2)
  }
}
