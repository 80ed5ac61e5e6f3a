/**
 * Tells the topics whose records this process is leaving out from those that have had a bad record now and then. A record is left
 * out if it is dead-lettered, or skipped under errors.tolerance. A topic's period begins with one, and ends after a quiet time.
 */

/** A topic whose records are being left out. */
export interface LeftOutTopic {
  readonly topic: string
  /** How many since `sinceMs`. */
  readonly records: number
  readonly sinceMs: number
  readonly isDeadLettered: boolean
}

interface LeftOutPeriod extends LeftOutTopic {
  records: number
  mirrored: number
  lastAtMs: number
}

export const QUIET_MINUTES = 10
/** A period needs attention from this many records on, or from the smaller number if they are most of the topic's. */
const MANY_RECORDS = 10
const FEW_RECORDS = 3

const isOver = ({ lastAtMs }: LeftOutPeriod, wallMs: number): boolean => wallMs - lastAtMs > QUIET_MINUTES * 60_000

export class LeftOutPeriods {
  readonly #periods = new Map<string, LeftOutPeriod>()
  /** The periods that have needed attention. They do until they end, however many records are mirrored meanwhile. */
  readonly #serious = new WeakSet<LeftOutPeriod>()

  addLeftOut(topic: string, records: number, isDeadLettered: boolean, wallMs: number): void {
    const known = this.#periods.get(topic)
    const period = known === undefined || isOver(known, wallMs)
      ? { topic, records: 0, mirrored: 0, sinceMs: wallMs, lastAtMs: wallMs, isDeadLettered }
      : known
    period.records += records
    period.lastAtMs = Math.max(period.lastAtMs, wallMs)
    this.#periods.set(topic, period)
  }

  addMirrored(topic: string, records: number): void {
    const period = this.#periods.get(topic)
    if (period !== undefined) period.mirrored += records
  }

  /** The periods that need attention, the largest first. */
  list(wallMs: number): ReadonlyArray<LeftOutTopic> {
    for (const [topic, period] of this.#periods) {
      const { mirrored, records } = period
      if (isOver(period, wallMs)) this.#periods.delete(topic)
      else if (records >= (records > mirrored ? FEW_RECORDS : MANY_RECORDS)) this.#serious.add(period)
    }
    return [...this.#periods.values()].filter((period) => this.#serious.has(period))
      .map(({ isDeadLettered, records, sinceMs, topic }) => ({ topic, records, sinceMs, isDeadLettered }))
      .sort((a, b) => b.records - a.records)
  }
}
