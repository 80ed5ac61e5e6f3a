/**
 * Reads MirrorMaker 2's connectors from the JSON of Connect's REST API. A file has one connector, an array of them, or a map
 * by name, which `GET /connectors?expand=info` returns. Each connector has one of these shapes:
 *
 * - its config alone, as in `GET /connectors/NAME/config`;
 * - `{ name, config }`, as in `GET /connectors/NAME` and in `POST /connectors`, which may add `initial_state`;
 * - `{ info: { name, config } }`, to which `expand=status` adds `status: { connector: { state } }`.
 */
import { problem } from "../problems.ts"
import { isTreeMap, type Path, renderPath, type SourceTree, type Tree } from "../tree.ts"
import { assembleFlow, findConnectorKind, type MirrorConnector } from "./connectors.ts"
import { readDocument } from "./resourceField.ts"
import { isMapSetting } from "./settings.ts"
import type { FileFindings, Mm2File, Property } from "./types.ts"

/** A value of the file that may be a connector. */
interface JsonEntry {
  readonly path: Path
  readonly value: Tree
}

const getIn = (tree: Tree, keys: ReadonlyArray<string>): Tree =>
  keys.reduce<Tree>((parent, key) => isTreeMap(parent) ? parent[key] ?? null : null, tree)

const findConfigKeys = (connector: Tree): ReadonlyArray<string> | undefined =>
  [["info", "config"], ["config"], []].find((keys) =>
    typeof getIn(connector, [...keys, "connector.class"]) === "string"
  )

const listEntries = (root: Tree): ReadonlyArray<JsonEntry> => {
  if (Array.isArray(root)) return root.map((value: Tree, index) => ({ path: [index], value }))
  if (!isTreeMap(root) || findConfigKeys(root) !== undefined) return [{ path: [], value: root }]
  return Object.entries(root).map(([name, value]) => ({ path: [name], value }))
}

/** Converts a config to what a properties file would have: lists with commas, and one key per map entry. */
const readConfig = (tree: SourceTree, config: JsonEntry, findings: FileFindings): ReadonlyArray<Property> => {
  const flatten = (key: string, value: Tree): ReadonlyArray<Property> => {
    const path = renderPath([...config.path, key])
    const line = tree.line(path)
    if (value === null) return []
    if (typeof value !== "object") return [{ key, value: (tree.written(path) ?? String(value)).trim(), line }]
    if (isTreeMap(value) && isMapSetting(key)) {
      return Object.entries(value).flatMap(([entry, inner]) => flatten(`${key}.${entry}`, inner))
    }
    if (Array.isArray(value) && value.every((item: Tree) => typeof item === "string")) {
      return [{ key, value: value.join(","), line }]
    }
    findings.problems.push(problem(key, "is a map or a nested list", { allowed: "text, or a list of strings", line }))
    return []
  }
  return isTreeMap(config.value) ? Object.entries(config.value).flatMap(([key, value]) => flatten(key, value)) : []
}

const findName = ({ path, value }: JsonEntry): string | undefined =>
  [getIn(value, ["name"]), getIn(value, ["info", "name"]), getIn(value, ["config", "name"]), path[0]]
    .find((name) => typeof name === "string")

/** Reports an entry that is not one of MirrorMaker's connectors, and returns null for it. */
const readConnector = (tree: SourceTree, entry: JsonEntry, findings: FileFindings): MirrorConnector | null => {
  const id = findName(entry)
  const name = `connector ${id ?? renderPath(entry.path)}`.trim()
  const line = tree.line(renderPath(entry.path))
  const keys = findConfigKeys(entry.value)
  if (keys === undefined) {
    const allowed = "a connector with its config; add a setting to the config of the source connector"
    findings.problems.push(problem(renderPath(entry.path), "has no connector.class", { allowed, line }))
    return null
  }
  const config = { path: [...entry.path, ...keys], value: getIn(entry.value, keys) }
  const kind = findConnectorKind(String(getIn(config.value, ["connector.class"])).trim())
  if (kind === undefined) {
    findings.warnings.push(`${name} is not imported, because it is not MirrorMaker's. Keep it running on Connect`)
    return null
  }
  const state = getIn(entry.value, ["status", "connector", "state"]) ?? getIn(entry.value, ["initial_state"])
  const isRunning = typeof state !== "string" || !/^(?:PAUSED|STOPPED)$/i.test(state)
  return { kind, name, id, line, isRunning, config: readConfig(tree, config, findings) }
}

/** What `cat` makes of several JSON files. */
const CONCATENATED = /\}\s*\{\s*"/

/** Returns null if the text has none of MirrorMaker's connectors. Never throws. */
export const readConnectJson = (text: string): Mm2File | null => {
  const findings: FileFindings = { problems: [], ignored: [], warnings: [] }
  const tree = readDocument(text, findings)
  if (findings.problems.length > 0) {
    if (CONCATENATED.test(text)) {
      findings.problems.push(problem("", "has objects without a comma between them; write them as [{...}, {...}]"))
    }
    return { style: "connector", properties: [], problems: findings.problems }
  }
  const connectors = listEntries(tree.root).flatMap((entry) => readConnector(tree, entry, findings) ?? [])
  if (connectors.length === 0) return null
  return { style: "connector", properties: assembleFlow(connectors, findings), ...findings }
}
