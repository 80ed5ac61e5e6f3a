/** Where a flow starts in a topic that is new to it: auto.offset.reset and topic.start. */
import { parseTime } from "../util/parseTime.ts"
import { OFFSET_RESET } from "./kafkaSettings.ts"
import { listNames } from "./nameIndex.ts"
import { makePatternFinder } from "./pattern.ts"

type StartEntry = readonly [pattern: string, start: string]

/** The fields of ResolvedFlow that decide where a topic starts. */
interface StartSettings {
  readonly autoOffsetReset: string
  readonly topicStart: ReadonlyArray<StartEntry>
}

export const START_ALLOWED =
  "earliest, latest, by_duration:PnDTnHnMnS, or an ISO 8601 timestamp with a time zone (2026-01-31T12:00:00Z)"

/** Milliseconds since 1970, or null if the text is not such a timestamp. A date alone means midnight UTC. */
export const parseStartTimestamp = (text: string): number | null => {
  const time = parseTime(text)
  return time === null || time.lacksZone || time.timeMs < 0 ? null : time.timeMs
}

export const isStartPosition = (text: string): boolean => OFFSET_RESET.test(text) || parseStartTimestamp(text) !== null

/** The entries whose keys list a name, as `orders` and `shop\.orders|shop.clicks` do, and finders for the other topics. */
interface StartIndex {
  readonly byName: ReadonlyMap<string, ReadonlyArray<StartEntry>>
  readonly findFirst: EntryFinder
  /** One for each distinct start. */
  readonly findByStart: ReadonlyArray<EntryFinder>
}

type EntryFinder = (topic: string) => StartEntry | undefined

const makeEntryFinder = (entries: ReadonlyArray<StartEntry>): EntryFinder => {
  const find = makePatternFinder(entries.map(([pattern]) => pattern))
  return (topic) => entries[find(topic)]
}

const makeIndex = (entries: ReadonlyArray<StartEntry>): StartIndex => {
  const byName = new Map<string, Array<StartEntry>>()
  for (const entry of entries) {
    for (const name of listNames(entry[0])) byName.set(name, [...byName.get(name) ?? [], entry])
  }
  const findByStart = Array.from(Map.groupBy(entries, ([, start]) => start).values(), makeEntryFinder)
  return { byName, findFirst: makeEntryFinder(entries), findByStart }
}

const indexes = new WeakMap<StartSettings["topicStart"], StartIndex>()

const getIndex = ({ topicStart }: StartSettings): StartIndex => {
  return indexes.getOrInsertComputed(topicStart, () => makeIndex(topicStart))
}

/** A key that names the topic wins wherever it stands, because Helm and other tools sort the keys of a map. */
const findEntry = (flow: StartSettings, topic: string): StartEntry | undefined => {
  const { byName, findFirst } = getIndex(flow)
  return byName.get(topic)?.[0] ?? findFirst(topic)
}

/** The topic's value in topic.start. */
export const findTopicStart = (flow: StartSettings, topic: string): string | undefined => findEntry(flow, topic)?.[1]

/** Two entries of topic.start that give a topic different starts. Only their order decides between them. */
export interface StartConflict {
  readonly used: StartEntry
  readonly unused: StartEntry
}

export const findStartConflict = (flow: StartSettings, topic: string): StartConflict | null => {
  const used = findEntry(flow, topic)
  if (used === undefined) return null
  const { byName, findByStart } = getIndex(flow)
  const rivals = byName.get(topic) ?? findByStart.map((find) => find(topic)).filter((entry) => entry !== undefined)
  const unused = rivals.find(([, start]) => start !== used[1])
  return unused === undefined ? null : { used, unused }
}

/** Where the flow starts in a topic that exists when the flow starts. */
export const startOf = (flow: StartSettings, topic: string): string =>
  findTopicStart(flow, topic) ?? flow.autoOffsetReset

/** Whether the flow must position its group itself, because one reset policy of Kafka cannot express its starts. */
const setsStartOffsets = ({ autoOffsetReset, topicStart }: StartSettings): boolean =>
  topicStart.length > 0 || !OFFSET_RESET.test(autoOffsetReset)

/** The group's own reset policy. Where the flow sets the start offsets, `earliest` ensures that the group skips nothing. */
export const groupOffsetReset = (flow: StartSettings): string =>
  setsStartOffsets(flow) ? "earliest" : flow.autoOffsetReset
