/** Reads the commands of a page of the manual, and replaces its sample output. Pure. */

/** A block in a list is indented. */
const SHELL_BLOCK = /^ *```sh\n([^]*?)^ *```/gm
/** A `text` block directly after the comment `<!-- output: NAME -->`. */
const OUTPUT_BLOCK = /^<!-- output: ([\w-]+) -->\n\n```text\n[^]*?^```/gm
const COLUMNS = 120

/** Returns the commands of the page's shell blocks in their order, without comments. */
export const listShellCommands = (markdown: string): ReadonlyArray<string> =>
  [...markdown.matchAll(SHELL_BLOCK)]
    .flatMap(([, block = ""]) => block.replaceAll(/\\\n\s*/g, "").split("\n"))
    .map((line) => line.replace(/\s+#.*/, "").trim())
    .filter((line) => line !== "")

/** Returns only the page's onceover commands, without Kafka's own tools. */
export const listCommands = (markdown: string): ReadonlyArray<string> =>
  listShellCommands(markdown).filter((line) => line.startsWith("bin/onceover "))

/** Returns the text from this heading to the next one of the same or a higher level. */
export const selectSection = (markdown: string, heading: string): string => {
  const [start, level = ""] = new RegExp(`^(#+) ${heading}$`, "m").exec(markdown) ?? []
  if (start === undefined) throw new Error(`the page has no section "${heading}"`)
  const rest = markdown.slice(markdown.indexOf(`${start}\n`) + start.length)
  return rest.split(new RegExp(`^#{2,${level.length}} `, "m"))[0]!
}

export const listOutputNames = (markdown: string): ReadonlyArray<string> =>
  [...markdown.matchAll(OUTPUT_BLOCK)].map(([, name = ""]) => name)

/** A command in a report is indented, and alone on its line. */
export const isPrintedCommand = (line: string): boolean => /^ +(?:onceover|sh|kafka-[\w-]+\.sh) /.test(line)

/** A terminal wraps long lines, but a code block does not. A command is not wrapped, so that it can be pasted. */
const wrapLine = (line: string, indent = `${/^ */.exec(line)?.[0] ?? ""}    `): string => {
  const end = line.lastIndexOf(" ", COLUMNS)
  if (line.length <= COLUMNS || end <= indent.length || isPrintedCommand(line)) return line
  return `${line.slice(0, end).trimEnd()}\n${wrapLine(indent + line.slice(end + 1), indent)}`
}

export const replaceOutputs = (markdown: string, outputs: ReadonlyMap<string, string>): string =>
  markdown.replaceAll(OUTPUT_BLOCK, (block, name: string) => {
    const lines = outputs.get(name)?.trimEnd().split("\n").map((line) => wrapLine(line.trimEnd()))
    return lines === undefined ? block : [`<!-- output: ${name} -->`, "", "```text", ...lines, "```"].join("\n")
  })
