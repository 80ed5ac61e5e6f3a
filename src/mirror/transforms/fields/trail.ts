/** The path of the value that a reader is at. Reading is synchronous, so all readers share this. */

/** Stands for a name that is data, such as a map's key, which no message may show. */
export const ANY_NAME = "*"

class Trail {
  /** By depth. Null for a level that paths do not name, such as an array's element. */
  readonly #names: Array<string | null> = [null]
  #depth = 0

  /** Depth 0 is the whole document. */
  enter(depth: number, name: string | null): void {
    this.#names[depth] = name
    this.#depth = depth
  }

  toPath(): string {
    return this.#names.slice(0, this.#depth + 1).filter((name) => name !== null).join(".")
  }
}

export const trail = new Trail()
