/** The dotted paths of a MaskJson transform as a tree, so that a member of a record costs one lookup however many paths there are. */
import { BACKSLASH } from "./jsonScanner.ts"

export interface FieldPath {
  /** Its position in the transform's list. */
  readonly index: number
  readonly names: ReadonlyArray<string>
  /** False if it matches only a plain value or a list of them. */
  readonly matchesObjects: boolean
}

export interface PathNode {
  readonly children: Map<string, PathNode>
  readonly ending: Array<FieldPath>
  /** The paths that go on to one of the children. */
  readonly passing: Array<FieldPath>
  /** The first bytes of the children's names, as the union of their `toBit`. */
  initials: number
}

const WHOLE_OBJECT = ".*"

export const parseKeptPath = (path: string, index: number): FieldPath => {
  const matchesObjects = path.endsWith(WHOLE_OBJECT)
  return { index, names: (matchesObjects ? path.slice(0, -WHOLE_OBJECT.length) : path).split("."), matchesObjects }
}

export const parseMaskedPath = (path: string, index: number): FieldPath => ({
  index,
  names: path.split("."),
  matchesObjects: true
})

/** Wildcards and JSONPath would match no field, and so would silently mask nothing. */
export const isDottedPath = ({ names }: FieldPath): boolean =>
  names.every((name) => name !== "" && name !== "$" && !/[*[\]]/.test(name))

/** Thirty bits are a small integer for V8. Bytes that share a bit only cost a lookup. */
const toBit = (byte: number): number => 1 << (byte % 30)

/** A name that starts with an escape may be any name. */
const makeNode = (): PathNode => ({ children: new Map(), ending: [], passing: [], initials: toBit(BACKSLASH) })

export const buildPathTree = (paths: ReadonlyArray<FieldPath>): PathNode => {
  const root = makeNode()
  for (const path of paths) {
    let node = root
    for (const name of path.names) {
      const child = node.children.getOrInsertComputed(name, makeNode)
      node.initials |= toBit(Buffer.from(name)[0] ?? 0)
      node.passing.push(path)
      node = child
    }
    node.ending.push(path)
  }
  return root
}

/** False if no member whose name starts with this byte leads anywhere from the nodes. */
export const mayDescend = (nodes: ReadonlyArray<PathNode>, initial: number): boolean => {
  for (const { initials } of nodes) if ((initials & toBit(initial)) !== 0) return true
  return false
}

/** The node that a member leads to. The member's name may itself contain dots. */
export const descend = (node: PathNode, name: string): PathNode | undefined =>
  node.children.get(name) ??
    (name.includes(".")
      ? name.split(".").reduce<PathNode | undefined>((at, part) => at?.children.get(part), node)
      : undefined)
