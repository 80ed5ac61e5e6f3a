/**
 * Limits what transforms add to the records. A lane sizes its fetches and transactions by the source's bytes, and a user's code can
 * multiply those. So the copies of one *round*, the deliveries that a lane prepares together, may exceed their source batches only by
 * an allowance. Once it is used up, the copy stops at the next record, and the round ends.
 */

/** A source batch whose records grow by less than this stays one batch. Any other is split, so that the target accepts its parts. */
export const SPLIT_GROWTH = 64 * 1024

/** How many more bytes the outputs of one round may have than their source batches. */
export class GrowthAllowance {
  #leftBytes: number

  constructor(bytes: number) {
    this.#leftBytes = bytes
  }

  /** `growth` is what transforms have added to the batch that is still being built, and so has not been counted yet. */
  isUsedUp(growth = 0): boolean {
    return growth >= this.#leftBytes
  }

  /** Credits a source batch. `addOutput` then charges the whole size of its copy, so only the difference counts. */
  addSource(storedBytes: number): void {
    this.#leftBytes += storedBytes
  }

  /** Charges a copy's size. That is known only after compression, so its uncompressed `growth` is charged in the meantime. */
  async addOutput<U extends { readonly bytes: number }>(unit: Promise<U>, growth: number): Promise<U> {
    const estimate = Math.max(0, growth)
    this.#leftBytes -= estimate
    const built = await unit
    this.#leftBytes += estimate - built.bytes
    return built
  }
}
