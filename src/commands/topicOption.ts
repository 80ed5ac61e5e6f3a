/** Recognizes a list or a pattern in `--topic`, which takes one name. Pure. */
import { splitList } from "../util/text.ts"

/** What to do instead. Null if Kafka allows the value as a topic's name. */
export const adviseOnTopicOption = (value: string): string | null => {
  if (/^[\w.-]+$/.test(value)) return null
  if (!/^[\w.\s-]*,[\w.\s,-]*$/.test(value)) return "--topic takes a topic's name, not a pattern"
  const options = splitList(value).map((name) => `--topic ${name}`)
  return `--topic takes one name without commas. Name each topic by itself: ${options.join(" ")}`
}
