/**
 * Dotted paths, compiled so that a field of a record costs one lookup however many paths there are. The paths form a tree of names.
 * A reader is in a `PathState`, which is a set of the tree's nodes, and takes a `PathStep` for each field. Both are built once.
 */

/** What becomes of a value. */
export type Treatment =
  /** It is a container on the way to a listed field, and the paths decide for each of its members. */
  | "select"
  | "copy"
  /** It becomes a constant of its type. */
  | "blank"
  | "hash"
  /** It passes, and each plain value in it is reported. */
  | "report"
  /** Only in JSON: it becomes a fixed text, or is removed. */
  | "replace"
  | "omit"

export interface FieldPath {
  /** Its position in the transform's list. */
  readonly index: number
  readonly names: ReadonlyArray<string>
  /** False if it matches only a plain value or a list of them. */
  readonly matchesObjects: boolean
  readonly treatment: Treatment
}

export interface PathNode {
  readonly id: number
  readonly children: Map<string, PathNode>
  readonly ending: Array<FieldPath>
  /** The paths that go on to one of the children. */
  readonly passing: Array<FieldPath>
}

const WHOLE_OBJECT = ".*"

export const parseKeptPath = (path: string, index: number): FieldPath => {
  const matchesObjects = path.endsWith(WHOLE_OBJECT)
  const names = (matchesObjects ? path.slice(0, -WHOLE_OBJECT.length) : path).split(".")
  return { index, names, matchesObjects, treatment: "copy" }
}

/** A path that takes the whole value at its end. */
export const parsePath = (path: string, index: number, treatment: Treatment): FieldPath => ({
  index,
  names: path.split("."),
  matchesObjects: true,
  treatment
})

export const buildPathTree = (paths: ReadonlyArray<FieldPath>): PathNode => {
  let count = 0
  const makeNode = (): PathNode => ({ id: count++, children: new Map(), ending: [], passing: [] })
  const root = makeNode()
  for (const path of paths) {
    let node = root
    for (const name of path.names) {
      node.passing.push(path)
      node = node.children.getOrInsertComputed(name, makeNode)
    }
    node.ending.push(path)
  }
  return root
}

/** The node that a member leads to. The member's name may itself contain dots. */
export const descend = (node: PathNode, name: string): PathNode | undefined =>
  node.children.get(name) ??
    (name.includes(".")
      ? name.split(".").reduce<PathNode | undefined>((at, part) => at?.children.get(part), node)
      : undefined)

/** What the paths say of one member or element. */
export interface PathStep {
  /** Null for any element of an array. */
  readonly name: string | null
  readonly ending: ReadonlyArray<FieldPath>
  /** Null if no path leads into the value. */
  readonly inner: PathState | null
}

/** The steps for the fields of a record type, by their position. Null for a field that no path names. */
export interface FieldSteps {
  readonly all: ReadonlyArray<PathStep | null>
  readonly named: ReadonlyArray<number>
}

export interface EncodedName {
  readonly bytes: Buffer
  readonly name: string
}

const NO_NAMES: ReadonlyArray<EncodedName> = []

export class PathState {
  /** The paths that go on from here. */
  readonly passing: ReadonlyArray<FieldPath>
  /** A path that names no index applies to every element of an array. */
  readonly anyElement: PathStep = { name: null, ending: [], inner: this }
  readonly #nodes: ReadonlyArray<PathNode>
  /** All states of the tree, by the ids of their nodes. */
  readonly #states: Map<string, PathState>
  readonly #names: ReadonlySet<string>
  readonly #byInitial: Array<ReadonlyArray<EncodedName> | undefined> = []
  readonly #hasIndexes: boolean
  readonly #members = new Map<string, PathStep | null>()
  readonly #fields = new WeakMap<ReadonlyArray<string>, FieldSteps>()

  constructor(nodes: ReadonlyArray<PathNode>, states: Map<string, PathState>) {
    this.#nodes = nodes
    this.#states = states
    this.passing = nodes.flatMap(({ passing }) => passing)
    this.#names = new Set(nodes.flatMap(({ children }) => [...children.keys()]))
    this.#hasIndexes = this.#names.values().some((name) => /^\d+$/.test(name))
    const encoded = Array.from(this.#names, (name) => ({ bytes: Buffer.from(name), name }))
    for (const [initial, names] of Map.groupBy(encoded, ({ bytes }) => bytes[0] ?? 0)) this.#byInitial[initial] = names
  }

  /** The names that lead on from here and start with this byte. */
  listNames(initial: number): ReadonlyArray<EncodedName> {
    return this.#byInitial[initial] ?? NO_NAMES
  }

  findMember(name: string): PathStep | null {
    const known = this.#members.get(name)
    if (known !== undefined) return known
    // Other names come from records, so their steps are not kept.
    if (!this.#names.has(name)) return name.includes(".") ? this.#makeStep(name, []) : null
    return this.#members.getOrInsert(name, this.#makeStep(name, []))
  }

  findElement(index: number): PathStep {
    const isNamed = this.#hasIndexes && this.#names.has(String(index))
    return (isNamed ? this.#makeStep(String(index), this.#nodes) : null) ?? this.anyElement
  }

  /** `names` must be the same array for each record of a type. */
  findFields(names: ReadonlyArray<string>): FieldSteps {
    const known = this.#fields.get(names)
    if (known !== undefined) return known
    const all = names.map((name) => this.findMember(name))
    return this.#fields.getOrInsert(names, { all, named: all.flatMap((step, n) => step === null ? [] : [n]) })
  }

  #makeStep(name: string, inherited: ReadonlyArray<PathNode>): PathStep | null {
    const reached = this.#nodes.flatMap((node) => descend(node, name) ?? [])
    if (reached.length === 0) return null
    const ending = reached.flatMap((node) => node.ending)
    const nodes = [...new Set([...inherited, ...reached.filter(({ passing }) => passing.length > 0)])]
    if (nodes.length === 0) return { name, ending, inner: null }
    const key = String(nodes.map(({ id }) => id).toSorted((a, b) => a - b))
    return { name, ending, inner: this.#states.getOrInsertComputed(key, () => new PathState(nodes, this.#states)) }
  }
}

export const compilePaths = (paths: ReadonlyArray<FieldPath>): PathState =>
  new PathState([buildPathTree(paths)], new Map())
