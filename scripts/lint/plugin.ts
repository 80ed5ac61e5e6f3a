/**
 * The project's own lint rules, loaded by .oxlintrc.json:
 *
 * - onceover/layers: imports in src go downward only, as `LAYERS` defines (docs/design/architecture.md).
 * - onceover/siblings: no two folders of src with the same parent import each other (siblingRule.ts).
 * - onceover/session: commands reach a flow through its session, and do not assemble its internals (sessionRule.ts).
 * - onceover/state: only src/flow/state imports a kind of control record (stateRule.ts).
 * - onceover/edges: only edge files use the real clock, randomness, the console and the environment, so that the rest
 *   runs unchanged in the simulation's virtual time.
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

// Maps: a plain object would know `toString` and `valueOf`, too, and functions may be named so.
const bannedMembers: ReadonlyMap<string, string> = new Map([
  ["Date.now", "take the time from Clock"],
  ["Math.random", "take chance from Random"],
  ["performance.now", "take the time from Clock"],
  ["process.env", "take it as an argument; src/cli reads the environment"]
])

const CONSOLE = "log with Effect.log"
const bannedNames: ReadonlyMap<string, string> = new Map([
  ["setTimeout", "wait with Effect.sleep"],
  ["setInterval", "repeat with a Schedule"],
  ["console", CONSOLE]
])

/**
 * Files at an edge: the socket, host lookups, logins (another machine checks a token's times, and the AWS and Kerberos libraries are
 * configured through the environment), the HTTP proxy of `fetch` (configured likewise), and users' code.
 */
const edgeFiles = new Set([
  "src/kafka/wire/client/connection.ts",
  "src/kafka/wire/network/hostLookup.ts",
  "src/kafka/wire/security/oauth.ts",
  "src/kafka/wire/security/jwtAssertion.ts",
  "src/kafka/wire/security/kerberos.ts",
  "src/kafka/wire/security/mskIam.ts",
  "src/kafka/group/membership/librdkafkaSettings.ts",
  "src/mirror/transforms/calls.ts",
  "src/util/httpProxy.ts"
])

const isEdge = (file: string): boolean => {
  const path = pathOf(file)
  return !path.startsWith("src/") || path.startsWith("src/cli/") || edgeFiles.has(path)
}

const named = (node: unknown): string | undefined => {
  const { name, type } = node as { readonly type: string; readonly name?: string }
  return type === "Identifier" ? name : undefined
}

const edges = {
  create: (context: Context) => {
    if (isEdge(context.filename)) return {}
    const report = (node: Node, what: string, instead: string) =>
      context.report({ node, message: `${what} is for the edges only: ${instead}.` })
    return {
      MemberExpression: (node: Node) => {
        const object = named(node["object"])
        const what = `${object}.${named(node["property"])}`
        const member = bannedMembers.get(what)
        if (member !== undefined) return report(node, what, member)
        if (object === "console") report(node, "console", CONSOLE)
      },
      CallExpression: (node: Node) => {
        const name = named(node["callee"])
        const instead = name === undefined ? undefined : bannedNames.get(name)
        if (instead !== undefined) report(node, name as string, instead)
      },
      NewExpression: (node: Node) => {
        const now = named(node["callee"]) === "Date" && (node["arguments"] as ReadonlyArray<unknown>).length === 0
        if (now) report(node, "new Date()", "take the time from Clock")
      }
    }
  }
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

export default { meta: { name: "onceover" }, rules: { layers, siblings, session, state, edges } }
