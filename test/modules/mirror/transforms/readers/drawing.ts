/** What the generators of all formats share: the paths of the values that they have drawn, and the markers that they have planted. */
import type { SchemaText } from "../../../../../src/mirror/transforms/fields/schemaText.ts"
import { Draw } from "../fields/drawnRecords.ts"

export interface DrawnSchema {
  /** Null for an envelope, which has its schema in it. */
  readonly schema: SchemaText | null
  /** With the schema id 1, if there is a schema. */
  readonly drawRecord: () => Buffer
}

/** A type in a format's own terms, and a way to draw its values. */
export interface Shape<Schema, Value = unknown> {
  readonly schema: Schema
  /** If it is or contains a named type, its field's name ends with this, so that valueChecks.ts finds it. */
  readonly label?: string | undefined
  readonly draw: (path: string) => Value
}

export const joinPath = (path: string, name: string): string => path === "" ? name : `${path}.${name}`

export class Drawing extends Draw {
  readonly paths = new Set<string>()
  readonly markers: Array<{ readonly path: string; readonly text: string }> = []
  #count = 0

  constructor(seed: number) {
    super(seed, [])
  }

  isOneIn(count: number): boolean {
    return this.below(count) === 0
  }

  list<A>(min: number, max: number, make: (index: number) => A): Array<A> {
    return Array.from({ length: min + this.below(max - min + 1) }, (_, index) => make(index))
  }

  /** Digits that no other value has. */
  nextDigits(): string {
    return String(++this.#count).padStart(4, "0")
  }

  nextName(label?: string): string {
    return `f${++this.#count}${label === undefined ? "" : `_${label}`}`
  }

  plant(path: string, text = `secret-${this.nextDigits()}`): string {
    this.markers.push({ path, text })
    return text
  }

  /** Returns the member's path, which a mask may then name. */
  enter(path: string, name: string): string {
    const inner = joinPath(path, name)
    this.paths.add(inner)
    return inner
  }

  /** A map's entries. No path names their keys. */
  entries<A>(path: string, min: number, drawValue: (path: string) => A): Array<readonly [string, A]> {
    return this.list(min, 2, () => [this.plant(joinPath(path, "*")), drawValue(joinPath(path, "*"))])
  }

  drawMask(): { readonly keep: ReadonlyArray<string>; readonly hashed: ReadonlyArray<string> } {
    const paths = [...this.paths].filter((path) => !path.includes("*"))
    const hashed = paths.filter(() => this.isOneIn(4))
    const keep = paths.filter(() => this.isOneIn(6)).map((path) => path + this.pick(["", "", ".*"]))
    return { keep: ["missing", ...keep], hashed }
  }
}
