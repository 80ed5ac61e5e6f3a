/** Helpers for the text of messages. */

/** Joins the first `limit` items and counts the rest: "a, b, c and 5 more", or "a; b; c; and 5 more". */
export const listFirst = (items: ReadonlyArray<string>, limit = 3, separator: ", " | "; " = ", "): string => {
  const first = items.slice(0, limit).join(separator)
  if (items.length <= limit) return first
  return `${first}${separator === ", " ? " " : separator}and ${items.length - limit} more`
}

/** A broker's message may end with a period, and ours continue after it. */
export const dropFinalPeriod = (message: string): string => message.replace(/\.$/, "")

/** A producer can set a timestamp that no Date can hold; `toJSON` then returns null. */
export const formatTime = (ms: number | null): string | null => ms === null ? null : new Date(ms).toJSON()

/** The items of a comma-separated list, trimmed, and without empty ones. */
export const splitList = (text = ""): ReadonlyArray<string> =>
  text.split(",").map((item) => item.trim()).filter((item) => item !== "")

type WordsOf<Text extends string, Found extends string = never> = Text extends `${infer Line}\n${infer Rest}`
  ? WordsOf<`${Line} ${Rest}`, Found>
  : Text extends `${infer Word} ${infer Rest}` ? WordsOf<Rest, Found | Word>
  : Exclude<Found | Text, "">

/** Splits at spaces and line breaks. The words of a literal keep their literal types. */
export const splitWords = <Text extends string>(text: Text): ReadonlyArray<WordsOf<Text>> =>
  text.trim().split(/\s+/) as Array<WordsOf<Text>>

/** Breaks the text at spaces into lines of at most `width`. A longer word gets its own line. `indent` begins all but the first. */
export const wrapWords = (text: string, width: number, indent = ""): ReadonlyArray<string> => {
  const lines: Array<string> = []
  let line = ""
  for (const word of text.split(" ")) {
    if (line !== "" && line.length + 1 + word.length > width) {
      lines.push(line)
      line = `${indent}${word}`
    } else line = line === "" ? word : `${line} ${word}`
  }
  return line === "" ? lines : [...lines, line]
}

/** A timeout or a short duration: "250 ms", "1.5 s" or "30 s". What remains of a deadline is seldom a whole number. */
export const formatMs = (ms: number): string => ms < 999.5 ? `${Math.round(ms)} ms` : `${Math.round(ms / 100) / 10} s`

/** "45 s", "12 min" or "3 h 5 min" */
export const formatSpan = (seconds: number): string => {
  const whole = Math.max(0, Math.floor(seconds))
  const [minutes, hours] = [Math.floor(whole / 60), Math.floor(whole / 3_600)]
  if (minutes === 0) return `${whole} s`
  if (hours === 0) return `${minutes} min`
  return hours < 24 ? `${hours} h ${minutes % 60} min` : `${Math.floor(hours / 24)} d ${hours % 24} h`
}

/** "2026-01-01 12:00:05 UTC (4 min ago)" */
export const formatMoment = (ms: number, wallMs: number): string =>
  `${formatTime(ms)?.slice(0, 19).replace("T", " ")} UTC (${formatSpan((wallMs - ms) / 1000)} ago)`
