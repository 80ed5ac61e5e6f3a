/** How often each path of a mask has matched in each topic. The metrics, /status and the warnings all read these counts. */
import { type Series, SeriesMap } from "./series.ts"

export interface MaskPaths {
  /** For `FieldMatches`, whose setting is "field", this is `predicates.NAME`. For an entry of a table, it is `NAME.topics.KEY`. */
  readonly transform: string
  readonly isEntry?: boolean
  /** The parameters that list the paths. */
  readonly setting: "fields" | "keep" | "hash.fields" | "keep or hash.fields" | "field"
  readonly paths: ReadonlyArray<string>
}

export interface PathMatches {
  readonly path: string
  /** The records in which the path has matched. */
  matched: number
  /** The records that lack the field. One that has null or an empty array on the way to it counts as neither. */
  missed: number
  /** The part of `missed` since the last match. */
  missedSince: number
  /** What the current record has shown so far. */
  current: "matched" | "excused" | "missed"
}

/** The counts of one transform in one target topic. */
export class TopicMatches {
  readonly mask: MaskPaths
  readonly topic: string
  readonly paths: ReadonlyArray<PathMatches>
  records = 0

  constructor(mask: MaskPaths, topic: string) {
    this.mask = mask
    this.topic = topic
    this.paths = mask.paths.map((path) => ({ path, matched: 0, missed: 0, missedSince: 0, current: "missed" }))
  }

  match(index: number): void {
    const path = this.paths[index] as PathMatches
    path.current = "matched"
  }

  /** The record cannot have the field, as Debezium's `before` is null in an insert. */
  excuse(index: number): void {
    const path = this.paths[index] as PathMatches
    if (path.current === "missed") path.current = "excused"
  }

  /** The record has turned out to be invalid, so it counts for nothing. */
  discardRecord(): void {
    for (const path of this.paths) path.current = "missed"
  }

  endRecord(): void {
    this.records++
    for (const path of this.paths) {
      if (path.current === "matched") {
        path.matched++
        path.missedSince = 0
      } else if (path.current === "missed") {
        path.missed++
        path.missedSince++
      }
      path.current = "missed"
    }
  }
}

export interface MaskedField {
  /** The source topic. */
  readonly topic: string
  readonly part: "key" | "value"
  /** Empty for a key without fields. */
  readonly path: string
}

/** Learns the types of the fields that the masks change. */
export interface FieldReports {
  /** `text` is the unmasked value. Two hashes of it are equal only if their kinds are. */
  addHashed(field: MaskedField, kind: string, text: string): void
  addUnknownType(field: MaskedField, typeName: string): void
}

type Entry = Series & { readonly matches: TopicMatches }

export class MaskCounts implements Series {
  /** Only `check` sets it, before it builds the masks. */
  fields: FieldReports | undefined
  readonly #byTransform = new Map<string, SeriesMap<string, Entry>>()
  readonly #expose: (matches: TopicMatches) => ReadonlyArray<Series>

  /** `expose` registers the metrics of a topic. */
  constructor(expose: (matches: TopicMatches) => ReadonlyArray<Series> = () => []) {
    this.#expose = expose
  }

  /** Returns the mask's counts by topic. They continue when the flow restarts in the same process. */
  open(mask: MaskPaths): (topic: string) => TopicMatches {
    const byTopic = this.#byTransform.get(mask.transform) ?? new SeriesMap((topic: string): Entry => {
      const matches = new TopicMatches(mask, topic)
      const series = this.#expose(matches)
      return { matches, remove: () => series.forEach((one) => one.remove()) }
    })
    this.#byTransform.set(mask.transform, byTopic)
    return (topic) => byTopic.get(topic).matches
  }

  list(): ReadonlyArray<TopicMatches> {
    return [...this.#byTransform.values()].flatMap((byTopic) => Array.from(byTopic.values(), ({ matches }) => matches))
  }

  delete(topic: string): void {
    for (const byTopic of this.#byTransform.values()) byTopic.delete(topic)
  }

  remove(): void {
    for (const byTopic of this.#byTransform.values()) byTopic.remove()
  }
}
