/**
 * Parses MirrorMaker 2's files into properties with line numbers: the properties file of dedicated mode
 * (`clusters = A, B`), a connector's properties, Connect's JSON, or a Strimzi resource.
 * Values are trimmed, as Kafka's ConfigDef does.
 */
import { type ConfigProblem, problem, type Hints } from "../problems.ts"
import { looksLikeProperties, readProperties } from "../properties.ts"
import { readConnectJson } from "./connectJson.ts"
import { assembleFlow, findConnectorKind } from "./connectors.ts"
import { readResources } from "./strimzi.ts"
import type { FileFindings, Mm2File, Property } from "./types.ts"

export const findProperty = (properties: ReadonlyArray<Property>, key: string): Property | undefined =>
  properties.find((property) => property.key === key)

/** A problem at the property's key and line. */
export const problemAt = (
  { key, line }: Pick<Property, "key" | "line">,
  what: string,
  hints: Hints = {}
): ConfigProblem => problem(key, what, { ...hints, line })

/** Either kind of file may have a stray line of the other. Only a connector's gives the source's address without an alias. */
const isDedicated = (properties: ReadonlyArray<Property>): boolean =>
  findProperty(properties, "clusters") !== undefined &&
  findProperty(properties, "source.cluster.bootstrap.servers") === undefined

const parseProperties = (text: string): Mm2File => {
  const { entries, lines, malformed } = readProperties(text)
  const properties = [...entries].map(([key, value]): Property => ({
    key: key.trim(),
    value: value.trim(),
    line: lines.get(key) ?? null
  }))
  const problems = malformed.map((line) => problem("", `has a malformed \\u escape at line ${line}`, { line }))
  const type = findProperty(properties, "connector.class")
  const kind = findConnectorKind(type?.value ?? "")
  if (type === undefined || kind === undefined || isDedicated(properties)) {
    return { style: "dedicated", properties, problems }
  }
  const findings: FileFindings = { problems, ignored: [], warnings: [] }
  const id = findProperty(properties, "name")?.value
  const connector = { kind, name: "the connector", id, line: type.line, isRunning: true, config: properties }
  return { style: "connector", properties: assembleFlow([connector], findings), ...findings }
}

const MENTIONS_CONNECTOR = /^(?![ \t]*#).*\bconnector\.class["']?\s*:/m

/** Returns null if the text is not a MirrorMaker 2 file, such as onceover's own YAML. Never throws. */
export const readMm2 = (path: string, text: string): Mm2File | null => {
  if (looksLikeProperties(path, text)) return parseProperties(text)
  const resource = readResources(text)
  if (typeof resource === "string") return parseProperties(resource)
  return resource ?? (MENTIONS_CONNECTOR.test(text) ? readConnectJson(text) : null)
}
