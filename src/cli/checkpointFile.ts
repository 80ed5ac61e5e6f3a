/** Reads the offsets in a job's checkpoint, and writes their translations in the same format. Pure. */
import { Result } from "effect"
import { parse } from "yaml"
import { assertUnique, fail, FORMATS, keep, readPosition, type Section } from "./checkpointSection.ts"
import { readTable } from "./checkpointTable.ts"

/** JSON.parse would round large numbers, and silently keep the last of two equal keys. */
const readJson = (text: string, line: number): Section => {
  const topics: unknown = parse(text, { schema: "failsafe", mapAsMap: true, logLevel: "error" })
  const listEntries = (map: unknown) => map instanceof Map ? [...map] : fail(line, FORMATS)
  const positions = listEntries(topics).flatMap(([topic, partitions]) =>
    listEntries(partitions).map((entry) =>
      readPosition(line, [topic, ...entry].map((cell) => typeof cell === "string" ? cell : ""))
    )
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
