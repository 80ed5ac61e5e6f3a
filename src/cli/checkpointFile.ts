/** Reads the offsets in a job's checkpoint, and writes their translations in the same format. Pure. The readers throw the reason why a file cannot be read. */
import { Result } from "effect"
import type { OffsetRow, RequestedPosition } from "../commands/offsets.ts"
import { isTreeMap, readTree, renderPath, type Tree } from "../config/tree.ts"
import { partitionNameOf } from "../kafka/wire/partitionName.ts"
import { pluralize } from "../util/plural.ts"

/** A part of a file. `render` returns its text with other offsets. */
export interface Section {
  /** Sections with the same value hold the offsets of one group, job or Spark source. */
  readonly consumer: string
  readonly positions: ReadonlyArray<RequestedPosition>
  readonly render: (translated: ReadonlyArray<RequestedPosition>) => string
}

const FORMATS = `expected JSON such as {"orders": {"0": 42}}, or rows of topic,partition,offset`

const keep = (text: string): Section => ({ consumer: "", positions: [], render: () => text })

const fail = (line: number, message: string): never => {
  throw new Error(`line ${line}: ${message}`)
}

/** Spreadsheets and data frames write 42 as 42.0. */
const readPosition = (
  line: number,
  [topic = "", partition = "", offset = ""]: ReadonlyArray<string>
): RequestedPosition => {
  if (!/^[\w.-]{1,249}$/.test(topic)) fail(line, `a topic name is missing or invalid; ${FORMATS}`)
  if (!/^\d{1,9}(\.0)?$/.test(partition)) {
    fail(line, `a partition of ${topic} is "${partition}"; allowed: a number from 0`)
  }
  if (!/^(\d+|-[12])(\.0)?$/.test(offset) || !Number.isSafeInteger(Number(offset))) {
    fail(line, `the offset of ${topic}-${partition} is "${offset}"; allowed: digits, -1 (latest) or -2 (earliest)`)
  }
  return { topic, partition: Number(partition), offset: Number(offset) }
}

const assertUnique = (sections: ReadonlyArray<Section>): void => {
  for (const own of Map.groupBy(sections, ({ consumer }) => consumer).values()) {
    for (const [name, { length }] of Map.groupBy(own.flatMap(({ positions }) => positions), partitionNameOf)) {
      if (length > 1) throw new Error(`${name} is listed ${length} times; keep the offset that the job resumes at`)
    }
  }
}

/** Each position once, although several consumers may be at it. */
export const listDistinctPositions = (sections: ReadonlyArray<Section>): ReadonlyArray<RequestedPosition> => [
  ...new Map(sections.flatMap(({ positions }) => positions).map((at) => [JSON.stringify(at), at])).values()
]

// Rows: CSV, and what kafka-consumer-groups.sh prints for --describe and --export.

const COLUMNS = ["topic", "partition", "offset"] as const
const GROUP_COLUMN = /^(?:consumer[ _.-]?)?(?:group|job|consumer|application)(?:[ _.]?(?:id|name))?$/
/** These describe the cluster that the offsets came from, and would be wrong beside a translated offset. */
const STALE_COLUMN = /^(?:log-end-offset|lag|leader[_-]epoch)$/
/** An empty row, a comment, Excel's delimiter line, or a remark of kafka-consumer-groups.sh. */
const NO_ROW = /^[\s"',;|:]*$|^[\s"']*(?:#|sep=)|^(?:Warning: )?Consumer group '/
/** What kafka-consumer-groups.sh prints where it has no value. */
const NO_VALUE = "-"

interface TableLayout {
  /** In lower case. Empty for a column without a name. */
  readonly columns: ReadonlyArray<string>
  readonly delimiter: string
  /** The header's cells, joined. --describe repeats it for each group. */
  readonly header: string | null
}

const unquote = (cell = ""): string => cell.replaceAll(/["']/g, "").trim()

/** A topic name holds no delimiter or quote, so a row of just the three columns can be split at any of them. */
const splitAnywhere = (line: string): ReadonlyArray<string> => {
  const cells = unquote(line).replaceAll(/\s+/g, " ").split(/ ?[,;|:] ?| /)
  return cells.slice(0, cells.findLastIndex((cell) => cell !== "") + 1)
}

/** Cells keep their quotes and padding. */
const splitAt = (line: string, delimiter: string): ReadonlyArray<string> => {
  if (delimiter === " ") return line.trim().split(/ (?=\S)/)
  const cells = [""]
  for (const [token] of line.matchAll(/"[^"]*"|./g)) {
    if (token === delimiter) cells.push("")
    else cells[cells.length - 1] += token
  }
  return cells
}

const findDelimiter = (line: string): string => /[,;|\t]/.exec(line)?.[0] ?? (/^\S* ?:/.test(line) ? ":" : " ")

/** Without a header, a name in the second column is the topic of an --export of several groups. */
const readLayout = (line: string): TableLayout => {
  const delimiter = findDelimiter(line)
  const narrow = splitAnywhere(line)
  const cells = narrow.length <= COLUMNS.length ? narrow : splitAt(line, delimiter).map(unquote)
  const names = cells.map((cell) => cell.toLowerCase().replace(/^(?:current|next)[_-](?=offset$)/, ""))
  if (COLUMNS.every((name) => names.includes(name))) return { columns: names, delimiter, header: cells.join() }
  const known = cells.length > COLUMNS.length && /[a-z_]/i.test(cells[1] ?? "") ? ["group", ...COLUMNS] : COLUMNS
  return { columns: [...known, ...cells.slice(known.length).map(() => "")], delimiter, header: null }
}

const renderRow = ({ columns, delimiter }: TableLayout, cells: ReadonlyArray<string>, at: RequestedPosition): string =>
  cells.map((cell, n) => {
    const known = COLUMNS.find((name) => columns.indexOf(name) === n)
    const text = known !== undefined ? String(at[known]) : STALE_COLUMN.test(columns[n] ?? "") ? NO_VALUE : cell
    return delimiter === " " && cell.endsWith(" ") ? text.padEnd(cell.length) : text
  }).join(delimiter)

const readRow = (layout: TableLayout, line: string, number: number): Section => {
  const { columns, delimiter, header } = layout
  const cells = columns.length === COLUMNS.length ? splitAnywhere(line) : splitAt(line, delimiter)
  const values = cells.map(unquote)
  if (values.join() === header) return keep(line)
  if (cells.length !== columns.length) {
    fail(number, `it has ${pluralize(cells.length, "field")}, not ${columns.length}; ${FORMATS}`)
  }
  const [offset, next] = values.slice(columns.indexOf("offset"))
  if (offset === NO_VALUE && columns.includes("lag")) return keep(line)
  if (header === null && /^[1-9]\d{0,2}[, ]\d{3}$/.test(`${offset}${delimiter}${next}`)) {
    fail(
      number,
      `${offset}${delimiter}${next} may be one number; remove the separator, or add a header that names the columns`
    )
  }
  return {
    consumer: values.filter((_, n) => GROUP_COLUMN.test(columns[n] ?? "")).join(),
    positions: [readPosition(number, COLUMNS.map((name) => values[columns.indexOf(name)] ?? ""))],
    render: (translated) => translated.map((at) => renderRow(layout, cells, at)).join("\n")
  }
}

const readTable = (lines: ReadonlyArray<string>): ReadonlyArray<Section> => {
  const layout = readLayout(lines.find((line) => !NO_ROW.test(line)) ?? "")
  return lines.map((line, n) => NO_ROW.test(line) ? keep(line) : readRow(layout, line, n + 1))
}

// JSON, and Spark's offset log.

/** JSON.parse would round large numbers, and silently keep the last of two equal keys. */
const readJson = (text: string, line: number): Section => {
  const { problems: [problem], tree } = readTree(text)
  if (problem !== undefined) throw new Error(`it ${problem.what}`)
  const listEntries = (map: Tree) => isTreeMap(map) ? Object.entries(map) : fail(line, FORMATS)
  const positions = listEntries(tree.root).flatMap(([topic, partitions]) =>
    listEntries(partitions).map(([partition, offset]) => {
      const written = typeof offset === "string" ? offset : tree.written(renderPath([topic, partition]))
      return readPosition(line, [topic, partition, written ?? ""])
    })
  )
  const render: Section["render"] = (translated) =>
    JSON.stringify(Object.fromEntries(
      Map.groupBy(translated, ({ topic }) => topic).entries()
        .map(([topic, own]) => [topic, Object.fromEntries(own.map(({ offset, partition }) => [partition, offset]))])
    ))
  return { consumer: `line ${line}`, positions, render }
}

/** Version 2 puts the source's name and a colon before its offsets. */
const KAFKA_SOURCE = /^([^:{]+:)?(\s*\{\s*"[^"]*"\s*:\s*\{.*)$/

const readSparkSource = (line: string, number: number): Section => {
  const [, name = "", json] = KAFKA_SOURCE.exec(line) ?? []
  if (json === undefined) return keep(line)
  const section = readJson(json, number)
  return { ...section, render: (translated) => name + section.render(translated) }
}

/** A file in Spark's `offsets` folder has a version, a line of metadata and a line for each source, Kafka or not. */
const readSparkLog = (lines: ReadonlyArray<string>): ReadonlyArray<Section> =>
  /^v[12]\s*$/.test(lines[0] ?? "")
    ? lines.map((line, n) => n > 1 ? readSparkSource(line, n + 1) : keep(line))
    : fail(
      1,
      "only versions v1 and v2 of Spark's offset log can be read; pass only the line with the offsets to --from-file"
    )

/** Fails with the reason why the text is not a checkpoint. */
export const parseCheckpoint = (text: string): Result.Result<ReadonlyArray<Section>, string> =>
  Result.try({
    try: () => {
      const lines = text.trimEnd().split(/\r\n?|\n/)
      const sections = /^\s*[{[]/.test(text)
        ? [readJson(lines.join("\n"), 1)]
        : /^v\d+\s*$/.test(lines[0] ?? "")
        ? readSparkLog(lines)
        : readTable(lines)
      assertUnique(sections)
      if (sections.some(({ positions }) => positions.length > 0)) return sections
      throw new Error(`it holds no Kafka offsets; ${FORMATS}`)
    },
    catch: (error) => (error instanceof Error ? error.message : String(error)).split(/:?\n/)[0] ?? ""
  })

// The translation.

const formatRereads = (records: number, exact: boolean): ReadonlyArray<string> =>
  records === 0 ? [] : [`${pluralize(records, "record")} ${exact ? "will" : "may"} be consumed again`]

const nameState = ({ exact, state, unverified }: OffsetRow): string => {
  if (unverified === true) return "kept"
  if (state === "") return exact ? "exact" : "not exact"
  // "behind" describes the committed offset, but in the table it would seem to describe the translated one.
  return state === "behind" ? "not committed yet" : state
}

export const formatState = (row: OffsetRow): string =>
  [nameState(row), ...(row.reason === null ? [] : [row.reason]), ...formatRereads(row.readAgain, row.exact)].join(": ")

const sideOf = (row: OffsetRow, side: "source" | "target") => ({
  topic: row[`${side}Topic`],
  partition: row[`${side}Partition`],
  offset: row[`${side}Offset`] ?? 0
})

/** One line for each offset of a checkpoint that is unknown or early, or after which records are consumed again. */
export const describeCheckpoint = (rows: ReadonlyArray<OffsetRow>, reverse: boolean): ReadonlyArray<string> =>
  rows.filter(({ exact, readAgain }) => !exact || readAgain > 0)
    .map((row) => `${partitionNameOf(sideOf(row, reverse ? "target" : "source"))}: ${formatState(row)}`)

/** Empty if an offset is unknown: a job would start that partition anywhere. */
export const renderCheckpoint = (
  sections: ReadonlyArray<Section>,
  rows: ReadonlyArray<OffsetRow>,
  reverse: boolean
) => {
  if (rows.some((row) => row.sourceOffset === null || row.targetOffset === null)) return ""
  const [from, to] = reverse ? ["target", "source"] as const : ["source", "target"] as const
  const byPosition = Map.groupBy(rows, (row) => JSON.stringify(sideOf(row, from)))
  const findRows = ({ positions }: Section) => positions.flatMap((at) => byPosition.get(JSON.stringify(at)) ?? [])
  const toKey = ({ consumer }: Section, row: OffsetRow) => `${partitionNameOf(sideOf(row, to))} ${consumer}`
  const byResult = Map.groupBy(
    sections.flatMap((section) => findRows(section).map((row) => ({ ...row, key: toKey(section, row) }))),
    ({ key }) => key
  )
  // Several target topics may lead back to one source partition. A consumer resumes at the lowest of its offsets in them.
  const resolve = (section: Section, row: OffsetRow) => {
    const others = byResult.get(toKey(section, row))?.filter((one) => one.targetTopic !== row.targetTopic)
    return [row, ...others ?? []].map((one) => sideOf(one, to)).reduce((a, b) => b.offset < a.offset ? b : a)
  }
  return sections.map((section) => `${section.render(findRows(section).map((row) => resolve(section, row)))}\n`).join(
    ""
  )
}
