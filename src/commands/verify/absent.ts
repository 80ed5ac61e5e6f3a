/**
 * `verify --absent`: proves that no source record's value at some paths is in that record's copy, and none that a mask hashes.
 *
 * The comparison proves that the target has what the transforms make of each record, and unmatchedRecords.ts that it has nothing
 * else. So it is enough to search their result, whatever paths they name themselves. Nothing here keeps or reports a value.
 */
import type { ResolvedFlow } from "../../config/types.ts"
import { EMPTY_CHAIN, type TransformChain } from "../../mirror/transforms/chain.ts"
import { findDocument } from "../../mirror/transforms/fields/documents.ts"
import { parsePath } from "../../mirror/transforms/fields/paths.ts"
import { RegistryUnavailable, type SourceSchemas } from "../../mirror/transforms/fields/sourceSchemas.ts"
import { UnreadableDocument } from "../../mirror/transforms/fields/unreadable.ts"
import { copyRecord, type MirrorRecord, type TransformOutcome } from "../../mirror/transforms/transform.ts"
import { waitForSchemas } from "../../mirror/transforms/withFields.ts"
import { listTopicMasks } from "../../mirror/transforms/topicTransforms.ts"
import { type FoundValue, listAll, listInKey, listInValue, type ListValues, makeLister } from "./fieldValues.ts"
import { HashedValues, type Recurrence } from "./hashedValues.ts"
import { type Copy, type CopyPart, findOccurrence } from "./occurrences.ts"
import { comparesContents } from "./repeatable.ts"

/** A source record whose copy has the value. */
export interface Leak {
  readonly flow: string
  readonly topic: string
  readonly partition: number
  readonly offset: number
  readonly part: CopyPart
}

export interface AbsentPath {
  readonly path: string
  /** False if no copied record has a value there, so that nothing was proved. */
  readonly hasMatched: boolean
  /** The first few of each topic. */
  readonly leaks: ReadonlyArray<Leak>
}

export type TopicRecurrence = Recurrence & Pick<Leak, "flow" | "topic">

export interface AbsenceReport {
  /** The copies are equal, every path has matched, none of its values is in a copy, and no hashed value recurs but by chance. */
  readonly isProven: boolean
  readonly isCopyEqual: boolean
  readonly paths: ReadonlyArray<AbsentPath>
  /** Whether any record had a key or a field that a mask hashes. */
  readonly hasHashedValues: boolean
  readonly recurrences: ReadonlyArray<TopicRecurrence>
  /** The public topics that have values which are no documents, and so have no paths. */
  readonly unreadPublicTopics: ReadonlyArray<string>
  /** Why some records could not be searched. */
  readonly problems: ReadonlyArray<string>
  /** The flows' dead-letter topics. The proof does not cover them, and an earlier run may have written whole records there. */
  readonly unsearchedTopics: ReadonlyArray<string>
}

const LISTED_PER_TOPIC = 3

const toTexts = (values: ReadonlyArray<FoundValue>): ReadonlySet<string> => new Set(values.map(({ text }) => text))

interface WatchedTopic extends Pick<Leak, "flow" | "topic"> {
  readonly hashed: HashedValues
  /** The file lets its records pass unchanged, so they may have any format. */
  readonly isPublic: boolean
}

class WatchedPath {
  readonly path: string
  readonly list: ListValues
  hasMatched = false
  /** By flow and topic. */
  readonly #leaks = new Map<string, Array<Leak>>()

  constructor(path: string) {
    this.path = path
    this.list = makeLister([parsePath(path, 0, "report")])
  }

  /** The comparison may read a record twice. */
  addLeak(leak: Leak): void {
    const leaks = this.#leaks.getOrInsertComputed(JSON.stringify([leak.flow, leak.topic]), () => [])
    const isKnown = leaks.some(({ offset, partition }) => offset === leak.offset && partition === leak.partition)
    if (leaks.length < LISTED_PER_TOPIC && !isKnown) leaks.push(leak)
  }

  report(): AbsentPath {
    return { path: this.path, hasMatched: this.hasMatched, leaks: [...this.#leaks.values()].flat() }
  }
}

/** One for all flows, because a path need not occur in each. */
export class AbsenceCheck {
  readonly #paths: ReadonlyArray<WatchedPath>
  /** The first of each kind in each flow and topic. */
  readonly #problems = new Map<string, string>()
  readonly #deadLetterTopics = new Set<string>()
  readonly #topics: Array<WatchedTopic> = []
  readonly #unreadPublicTopics = new Set<string>()

  constructor(paths: ReadonlyArray<string>) {
    this.#paths = [...new Set(paths)].map((path) => new WatchedPath(path))
  }

  /** Returns a chain that searches each result of the given one. */
  watch(
    flow: ResolvedFlow,
    chain: TransformChain | null,
    schemas: SourceSchemas | null
  ): TransformChain | null {
    if (flow.deadLetter !== null) this.#deadLetterTopics.add(flow.deadLetter.topic)
    if (!comparesContents(flow)) {
      this.#problems.set(
        flow.name,
        `the values of flow ${flow.name} are not compared, because a transform is not deterministic`
      )
      return chain
    }
    const watched = new Map<string, WatchedTopic>()
    const watchTopic = ({ sourceTopic, topic }: MirrorRecord): WatchedTopic => {
      const masks = listTopicMasks(flow, sourceTopic, topic)
      const isPublic = masks.length > 0 && masks.every(({ params }) => params === "public")
      const added = { flow: flow.name, topic: sourceTopic, hashed: new HashedValues(masks), isPublic }
      this.#topics.push(added)
      return added
    }
    const { apply, route } = chain ?? EMPTY_CHAIN
    const search = (source: MirrorRecord, outcome: TransformOutcome): TransformOutcome | Promise<TransformOutcome> => {
      const isDeadLettered = outcome.kind === "failed" && flow.deadLetter?.content === "record"
      const copy = outcome.kind === "keep" ? outcome.record : isDeadLettered ? source : null
      if (copy === null) return outcome
      const topic = watched.getOrInsertComputed(source.sourceTopic, () => watchTopic(source))
      return waitForSchemas((record) => {
        this.#search(topic, record, copy, schemas)
        return outcome
      })(source)
    }
    return {
      route,
      apply: (given) => {
        // The comparison may have moved on when a transform or a schema arrives.
        const record = copyRecord(given)
        const outcome = apply(record)
        return outcome instanceof Promise ? outcome.then((known) => search(record, known)) : search(record, outcome)
      }
    }
  }

  /** Fails the proof for a target topic with records that were not matched with a source record. */
  addUnmatched(targetTopic: string): void {
    const problem =
      `${targetTopic} has records that could not be searched, because they were matched with no source record. ` +
      "They may be unmasked copies from an earlier run. Replace the copy (docs/guides/operating.md#replace-a-damaged-copy), " +
      "or add --from 0 to prove only the matched records"
    this.#problems.set(JSON.stringify([targetTopic]), problem)
  }

  report(isCopyEqual: boolean): AbsenceReport {
    const paths = this.#paths.map((path) => path.report())
    const problems = [...this.#problems.values()]
    const recurrences = this.#topics.flatMap(({ flow, hashed, topic }) =>
      hashed.list().map((recurrence) => ({ flow, topic, ...recurrence }))
    )
    return {
      isProven: isCopyEqual && problems.length === 0 && recurrences.every(({ isChance }) => isChance) &&
        paths.every(({ hasMatched, leaks }) => hasMatched && leaks.length === 0),
      isCopyEqual,
      paths,
      hasHashedValues: this.#topics.some(({ hashed }) => hashed.hasValues),
      recurrences,
      unreadPublicTopics: [...this.#unreadPublicTopics],
      problems,
      unsearchedTopics: [...this.#deadLetterTopics]
    }
  }

  #search(watched: WatchedTopic, source: MirrorRecord, copy: MirrorRecord, schemas: SourceSchemas | null): void {
    const { flow, hashed, isPublic, topic } = watched
    const { offset, partition, value } = source
    try {
      const decoded: Copy = {
        ...copy,
        keyTexts: toTexts(listInKey(copy, schemas, listAll)),
        valueTexts: toTexts(listInValue(copy, schemas, listAll)),
        pathTexts: new Set()
      }
      const document = value === null ? null : findDocument(source, "value", value, schemas)
      for (const path of this.#paths) {
        const found = document === null ? [] : path.list(document)
        path.hasMatched ||= found.length > 0
        // A blank shows nothing, even where it happens to be the source's value.
        const values = found.filter(({ isBlank }) => !isBlank)
        const part = values.length === 0
          ? null
          : findOccurrence(values, { ...decoded, pathTexts: toTexts(listInValue(copy, schemas, path.list)) })
        if (part !== null) path.addLeak({ flow, topic, partition, offset, part })
      }
      hashed.search(source, copy, decoded, schemas)
    } catch (error) {
      if (!(error instanceof UnreadableDocument || error instanceof RegistryUnavailable)) throw error
      if (isPublic && error instanceof UnreadableDocument) return void this.#unreadPublicTopics.add(topic)
      const problem = `${topic}-${partition} offset ${offset} could not be searched: ${error.message}`
      this.#problems.getOrInsert(JSON.stringify([flow, topic, error instanceof RegistryUnavailable]), problem)
    }
  }
}
