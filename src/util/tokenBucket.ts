/** Allows a burst of `capacity` tokens, and after that one in every `msPerToken`. It starts full. */
export class TokenBucket {
  readonly #capacity: number
  readonly #msPerToken: number
  #refilledAtMs = -Infinity
  /** The user subtracts what it spends. A debt is paid from the next refills. */
  tokens = 0

  constructor(capacity: number, msPerToken: number) {
    this.#capacity = capacity
    this.#msPerToken = msPerToken
  }

  refill(nowMs: number): void {
    this.tokens = Math.min(this.#capacity, this.tokens + (nowMs - this.#refilledAtMs) / this.#msPerToken)
    this.#refilledAtMs = nowMs
  }
}
