/**
 * Renders a draft as YAML, with comments on what changed, what was ignored and why. The same draft always gives the same
 * text.
 */
import { Document, type Scalar, YAMLMap, YAMLSeq } from "yaml"
import { isSecretSetting } from "../../kafka/wire/settings.ts"
import { flowSettings } from "../flowSettings.ts"
import { splitTopLevel } from "./toTree.ts"
import { listOwnChanges } from "./consumerChanges.ts"
import { listDifferingDefaults, MM2_DEFAULT } from "./defaults.ts"
import type { ImportDraft, Entry, Section } from "./draft.ts"
import type { IgnoredProperty } from "./types.ts"
import { wrapWords } from "../../util/text.ts"

const WIDTH = 100

const wrap = (text: string, indent = "  "): string => wrapWords(text, WIDTH, indent).join("\n")

/** The `yaml` package takes comments without "#", and with a space before each line. */
const toComment = (text: string): string => text.split("\n").map((line) => line === "" ? "" : ` ${line}`).join("\n")

/** Writes `4` instead of "4" where that loses nothing. Secrets and free text stay strings. */
const toScalar = (key: string, text: string): string | number | boolean => {
  const isText = Object.hasOwn(flowSettings, key) && flowSettings[key as keyof typeof flowSettings].info.type === "text"
  if (isText || isSecretSetting(key)) return text
  if (text === "true" || text === "false") return text === "true"
  return /^(0|-?[1-9]\d{0,14})$/.test(text) ? Number(text) : text
}

/** The entry's comment, after the original key if the import renamed it. */
const describeEntry = ({ comment, from, key }: Entry): string => {
  if (from === null || `.${from.key}.`.includes(`.${key}.`)) return comment ?? ""
  return comment === null ? from.key : `${from.key}: ${comment}`
}

/** Properties that are ignored for the same reason share one list item. */
const describeIgnored = (section: Section, where: string): string => {
  const locate = ({ from }: IgnoredProperty) => from.line === null ? from.key : `${from.key} (line ${from.line})`
  const list = (kind: IgnoredProperty["kind"], heading: string): ReadonlyArray<string> => {
    const byReason = Map.groupBy(section.ignored.filter((one) => one.kind === kind), ({ why }) => why)
    const items = [...byReason].map(([why, all]) =>
      wrap(`- ${all.map(locate).join(", ")}: ${why.replace(/(?<![.?])$/, ".")}`)
    )
    return items.length === 0 ? [] : [`${heading}${where}:`, ...items]
  }
  return [
    ...list("unsupported", "Not supported"),
    ...list("unknown", "Ignored by MirrorMaker too"),
    ...list("unneeded", "Not needed, or without effect")
  ].join("\n")
}

const toMap = (document: Document, entries: ReadonlyArray<Entry>, footer = ""): YAMLMap => {
  const map = new YAMLMap(document.schema)
  for (const entry of entries) {
    const key = document.createNode(entry.key) as Scalar
    const comment = describeEntry(entry)
    if (comment !== "") key.commentBefore = toComment(wrap(comment, ""))
    const value = typeof entry.value === "string" ? toScalar(entry.key, entry.value) : entry.value
    map.add({ key, value: document.createNode(value, { flow: true }) })
  }
  if (footer !== "") map.comment = toComment(footer)
  return map
}

/** These keys say what a flow mirrors, so they come first. */
const LEADING_KEYS = ["name", "enabled", "topics", "topics.exclude", "topic.mapping"]
const sortEntries = (entries: ReadonlyArray<Entry>): ReadonlyArray<Entry> => [
  ...LEADING_KEYS.flatMap((key) => entries.filter((entry) => entry.key === key)),
  ...entries.filter(({ key }) => !LEADING_KEYS.includes(key))
]

/** Lists how onceover differs from MirrorMaker 2 for this file. Empty if there is no noticeable difference. */
const describeDifferences = (draft: ImportDraft): string => {
  const flows = draft.flows.map(({ section }) => section).filter((flow) => !flow.is("enabled", "false"))
  const defaults = listDifferingDefaults(flows)
  const differences: ReadonlyArray<readonly [applies: boolean, text: string]> = [
    [defaults.length > 0, `Unless the file sets them: ${defaults.join(", ")}.`],
    [
      flows.some((flow) => !flow.has("replication.factor")),
      "Unless replication.factor is set, new topics get at least 3 replicas, or one per broker (MirrorMaker: 2)."
    ],
    [
      flows.some(({ entries }) => entries.some(({ comment }) => comment?.startsWith(MM2_DEFAULT))),
      `Lines marked "${MM2_DEFAULT}" reproduce what MirrorMaker does by default. Remove those that you do not need.`
    ]
  ]
  const items = [...listOwnChanges(draft), ...differences.flatMap(([applies, text]) => applies ? [text] : [])]
    .map((text) => wrap(`- ${text}`))
  return items.length === 0 ? "" : ["Differences from MirrorMaker 2 for this file:", ...items].join("\n")
}

/** `fileName` is shown in the header. */
export const renderYaml = (draft: ImportDraft, fileName: string): string => {
  const root = new YAMLMap()
  const document = new Document(root)
  const add = (map: YAMLMap, key: string, value: unknown) => map.add({ key: document.createNode(key), value })
  const header = [
    `Generated by onceover import-mm2 from ${fileName}, a MirrorMaker 2 configuration.`,
    ...[...draft.warnings, ...draft.converterWarnings].map((warning) => wrap(`Warning: ${warning}.`)),
    describeDifferences(draft),
    describeIgnored(draft.top, "")
  ]
  document.commentBefore = toComment(header.filter((text) => text !== "").join("\n\n"))
  const clusters = new YAMLMap(document.schema)
  for (const [alias, section] of draft.clusters) {
    add(clusters, alias, toMap(document, section.entries, describeIgnored(section, ` for cluster ${alias}`)))
  }
  const flows = new YAMLSeq(document.schema)
  for (const { section, source, target } of draft.flows) {
    const ends = Object.entries({ source, target }).map(([key, value]) => ({ key, value, from: null, comment: null }))
    const footer = describeIgnored(section, ` in ${source}->${target}`)
    flows.add(toMap(document, [...ends, ...sortEntries(section.entries)], footer))
  }
  add(root, "clusters", clusters)
  add(root, "flows", flows)
  const { nested, plain } = splitTopLevel(draft.top)
  for (const item of toMap(document, plain).items) root.add(item)
  for (const [key, entries] of nested) add(root, key, toMap(document, entries))
  return document.toString({ lineWidth: 0, commentString: (text) => text.replaceAll(/^/gm, "#") })
}
