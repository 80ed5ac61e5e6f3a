/** Renders the file that `onceover init` writes. Pure. */
import { stringify } from "yaml"
import { escapeControls } from "../../util/escapeControls.ts"
import { wrapWords } from "../../util/text.ts"

export const PURPOSES = ["migration", "recovery", "aggregation"] as const
export type Purpose = (typeof PURPOSES)[number]

/** A key, its value, and the comment above it. */
export type Line = readonly [key: string, value: unknown, comment?: string]

/** A list in sections, each with a comment above it. */
export class CommentedList {
  readonly sections: ReadonlyArray<readonly [comment: string, items: ReadonlyArray<string>]>
  constructor(sections: CommentedList["sections"]) {
    this.sections = sections
  }
}

/** What one decision adds to the file, and to the report. */
export interface FilePart {
  readonly lines: ReadonlyArray<Line>
  readonly warnings: ReadonlyArray<string>
}

export const NO_PART: FilePart = { lines: [], warnings: [] }

export const toPattern = (topic: string): string => topic.replaceAll(/[^\w-]/g, "\\$&")

export interface FirstFile {
  readonly header: string
  readonly clusters: ReadonlyArray<readonly [alias: string, settings: ReadonlyArray<Line>]>
  readonly flow: ReadonlyArray<Line>
}

const COMMENT_WIDTH = 111

/** Wraps the text. It may hold names from a cluster, which must not end the comment. */
const renderComment = (text: string): ReadonlyArray<string> =>
  wrapWords(escapeControls(text), COMMENT_WIDTH).map((line) => `# ${line}`)

/** JSON is YAML that stays on one line, whatever the value holds. */
const renderValue = (value: unknown): string =>
  typeof value === "string" && /^[\w$][\w${}:,./>-]*$/.test(value) ? stringify(value).trim() : JSON.stringify(value)

const renderSetting = (key: string, value: unknown): ReadonlyArray<string> => {
  if (!(value instanceof CommentedList)) return [`${key}: ${renderValue(value)}`]
  const lines = value.sections.flatMap(([comment, items]) => [
    ...renderComment(comment),
    ...items.map((item) => `- ${JSON.stringify(item)}`)
  ])
  return [`${key}:`, ...lines.map((line) => `  ${line}`)]
}

const renderLines = (lines: ReadonlyArray<Line>): ReadonlyArray<string> =>
  lines.flatMap(([key, value, comment = ""]) => [...renderComment(comment), ...renderSetting(key, value)])
    .map((line) => `    ${line}`)

export const renderFirstFile = ({ clusters, flow, header }: FirstFile): string =>
  [
    ...header.split("\n").map((line) => `# ${line}`),
    "clusters:",
    ...clusters.flatMap(([alias, settings]) => [`  ${alias}:`, ...renderLines(settings)]),
    "flows:",
    `  - ${renderLines(flow).join("\n").trimStart()}`,
    ""
  ].join("\n")
