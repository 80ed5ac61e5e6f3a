/**
 * The project's own lint rules, loaded by .oxlintrc.json:
 *
 * - onceover/layers: imports in src go downward only, as `LAYERS` defines (docs/design/architecture.md).
 * - onceover/siblings: no two folders of src with the same parent import each other (siblingRule.ts).
 * - onceover/session: commands reach a flow through its session, and do not assemble its internals (sessionRule.ts).
 * - onceover/state: only src/flow/state imports a kind of control record (stateRule.ts).
 * - onceover/clock: no `new Date()`. The linter's own rules ban the other ways to read the real clock.
 */
import { dirname, relative, resolve, sep } from "node:path"
import { findSessionBypass } from "./sessionRule.ts"
import { findMutualImport } from "./siblingRule.ts"
import { findRawRecord } from "./stateRule.ts"

const projectRoot = resolve(import.meta.dirname, "../..")

/** The folders of src, from the top. A folder may import only those in the rows below its own. */
export const LAYERS: ReadonlyArray<ReadonlyArray<string>> = [
  ["cli"],
  ["commands"],
  ["service"],
  ["checks"],
  ["sync"],
  ["integrity"],
  ["progress"],
  ["offsets"],
  ["topics"],
  ["mirror"],
  ["flow"],
  ["txn", "share", "kafka/group", "config", "metrics"],
  ["kafka/admin"],
  ["kafka/wire"],
  ["catalog"],
  ["util"]
]

const pathOf = (file: string): string => relative(projectRoot, file).split(sep).join("/")

interface Node {
  readonly type: string
  readonly [key: string]: unknown
}

interface Context {
  readonly filename: string
  readonly report: (problem: { readonly node: Node; readonly message: string }) => void
}

/** The folder of src that a file is in; "" directly in src; undefined outside of it. */
const folderOf = (file: string): string | undefined => {
  const parts = relative(projectRoot, file).split(sep)
  if (parts[0] !== "src") return undefined
  return parts.slice(1, -1).slice(0, parts[1] === "kafka" ? 2 : 1).join("/")
}

const rowOf = (folder: string): number => LAYERS.findIndex((row) => row.includes(folder))

/** Why `from` may not import `to`, or undefined when it may. The files directly in src belong to no layer. */
const upward = (from: string, to: string): string | undefined => {
  const here = folderOf(from)
  if (here === undefined) return undefined
  const there = folderOf(to)
  if (there === undefined) return `src may not import ${relative(projectRoot, to)}, which is outside of it.`
  if (here === there || here === "" || there === "") return undefined
  const unlisted = [here, there].find((folder) => rowOf(folder) < 0)
  if (unlisted !== undefined) return `src/${unlisted} is not in LAYERS: add it in scripts/lint/plugin.ts.`
  if (rowOf(here) < rowOf(there)) return undefined
  return `src/${here} may not import src/${there}, which is not below it (docs/design/architecture.md): ` +
    "move the code down, or pass it in from above."
}

/** `findProblems` gets the paths of both files of each relative import. */
const makeImportRule = (findProblems: (from: string, to: string, node: Node) => ReadonlyArray<string>) => ({
  create: (context: Context) => {
    const check = (node: Node) => {
      const source = (node["source"] as { readonly value?: unknown } | null)?.value
      if (typeof source !== "string" || !source.startsWith(".")) return
      const to = resolve(dirname(context.filename), source)
      for (const message of findProblems(context.filename, to, node)) context.report({ node, message })
    }
    return {
      ImportDeclaration: check,
      ExportNamedDeclaration: check,
      ExportAllDeclaration: check,
      ImportExpression: check
    }
  }
})

const layers = makeImportRule((from, to) => [upward(from, to) ?? []].flat())

/** `layers` already orders the folders of `LAYERS`, so this checks only inside each. */
const siblings = makeImportRule((from, to) =>
  folderOf(from) !== undefined && folderOf(from) === folderOf(to)
    ? [findMutualImport(projectRoot, from, to) ?? []].flat()
    : []
)

const named = (node: unknown): string | undefined => {
  const { name, type } = node as { readonly type: string; readonly name?: string }
  return type === "Identifier" ? name : undefined
}

const clock = {
  create: (context: Context) => ({
    NewExpression: (node: Node) => {
      const isNow = named(node["callee"]) === "Date" && (node["arguments"] as ReadonlyArray<unknown>).length === 0
      if (isNow) context.report({ node, message: "new Date() is for the edges only: take the time from Clock." })
    }
  })
}

/** The values that a statement takes from a module. Null stands for all of them. */
const listImportedValues = (node: Node): ReadonlyArray<string | null> => {
  const isType = (one: Node): boolean => (one["importKind"] ?? one["exportKind"]) === "type"
  if (isType(node)) return []
  const specifiers = node["specifiers"] as ReadonlyArray<Node> | undefined
  if (specifiers === undefined || specifiers.some(({ type }) => type === "ImportNamespaceSpecifier")) return [null]
  return specifiers.filter((one) => !isType(one)).map((one) => named(one["imported"] ?? one["local"]) ?? null)
}

const isInSession = (file: string): boolean => pathOf(file).startsWith("src/commands/session/")

/** True for the folders from `service` down to `flow`. */
const isPartOfFlow = (file: string): boolean => {
  const row = rowOf(folderOf(file) ?? "")
  return row >= rowOf("service") && row <= rowOf("flow")
}

const session = makeImportRule((from, to, node) =>
  folderOf(from) === "commands" && !isInSession(from) && isPartOfFlow(to)
    ? listImportedValues(node).flatMap((name) => findSessionBypass(to, name) ?? [])
    : []
)

const state = makeImportRule((from, to, node) =>
  folderOf(from) !== undefined && !pathOf(from).startsWith("src/flow/state/")
    ? listImportedValues(node).flatMap((name) => findRawRecord(to, name ?? "") ?? [])
    : []
)

export default { meta: { name: "onceover" }, rules: { layers, siblings, session, state, clock } }
