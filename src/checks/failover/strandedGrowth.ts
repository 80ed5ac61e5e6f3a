/**
 * Notices a producer that still writes to the old primary. Records past a cut do not show that, because a forced failover leaves
 * those that were in flight. Only records that are added between two checks do. It sends no request.
 */
import { listCurrentCuts } from "../../flow/state/cuts.ts"
import { aboutTopic, type Finding, makeFinding } from "../../flow/findings/finding.ts"
import { formatTime } from "../../util/text.ts"
import type { FailoverSnapshot } from "./snapshot.ts"
import { SNAPSHOT_LIMIT, type StrandedTail } from "./stranded.ts"
import { isComparable, toNames } from "./topicInventory.ts"

/** A producer counts as stopped once it has added nothing for this long. */
const QUIET_MS = 300_000

interface TopicTails {
  readonly cutVersion: number
  readonly byPartition: ReadonlyMap<number, StrandedTail>
  readonly grewAtMs: number | null
}

/** A transaction that times out moves the end offset too, so the count decides wherever it is exact. */
const hasGrown = (now: StrandedTail, before: StrandedTail | undefined): boolean =>
  before === undefined || (now.end > before.end && (now.records > before.records || now.records >= SNAPSHOT_LIMIT))

const reportProducer = ({ source, target }: FailoverSnapshot["flow"], topic: string, atMs: number): Finding => {
  const time = formatTime(atMs)
  const message = `a producer wrote to ${topic} on the old primary "${source}" shortly before ${time}`
  const text = `Move that producer to "${target}". This finding ends ${QUIET_MS / 60_000} minutes after its last record`
  return makeFinding("producers-active", aboutTopic(topic), message, { remedies: [{ text }] })
}

export class StrandedGrowthWatch {
  #topics: ReadonlyMap<string, TopicTails> = new Map()

  assess({ flow, promoted, records, stranded }: FailoverSnapshot, wallMs: number): ReadonlyArray<Finding> {
    if (!stranded.isKnown) return []
    const checked = new Set(toNames(promoted.filter(isComparable)))
    const tailsByTopic = Map.groupBy(stranded.value, ({ topic }) => topic)
    const cuts = listCurrentCuts(records).filter(({ topic }) => checked.has(topic))
    this.#topics = new Map(cuts.map(({ topic, version }) => {
      const tails = tailsByTopic.get(topic) ?? []
      const byPartition = new Map(tails.map((tail) => [tail.partition, tail]))
      return [topic, { cutVersion: version, byPartition, grewAtMs: this.#dateGrowth(topic, version, tails, wallMs) }]
    }))
    return [...this.#topics].flatMap(([topic, { grewAtMs }]) =>
      grewAtMs === null || wallMs - grewAtMs > QUIET_MS ? [] : [reportProducer(flow, topic, grewAtMs)]
    )
  }

  #dateGrowth(topic: string, cutVersion: number, tails: ReadonlyArray<StrandedTail>, wallMs: number): number | null {
    const before = this.#topics.get(topic)
    if (before?.cutVersion !== cutVersion || tails.length === 0) return null
    return tails.some((tail) => hasGrown(tail, before.byPartition.get(tail.partition))) ? wallMs : before.grewAtMs
  }
}
