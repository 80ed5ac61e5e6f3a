/**
 * Client quotas (KIP-219), by client id. Each broker measures a client's usage over its own window of samples.
 *
 * Rules (Kafka's ClientQuotaManager and KafkaApis):
 * 1. The broker carries a request out first. It then responds at once with a throttle time, and reads nothing more from that
 *    connection until the time has passed.
 * 2. The throttle time is `usage / quota - window`, and for request_percentage one sample at most. The longer one applies.
 * 3. A throttled Fetch or ShareFetch gets an empty response, whichever quota was exceeded, and its bytes do not count. The
 *    records of a ShareFetch stay acquired, and their delivery counts.
 */
export interface Quota {
  /** Of one thread's time. */
  readonly request_percentage?: number
  readonly consumer_byte_rate?: number
}

const SAMPLE_MS = 1_000
const SAMPLES = 11
/** The thread time that any request takes. */
const REQUEST_MS = 0.25

class Usage {
  #samples: Array<{ readonly startMs: number; amount: number }> = []

  /** Returns the throttle time. */
  add(amount: number, perSecond: number, nowMs: number): number {
    this.#samples = this.#samples.filter(({ startMs }) => nowMs - startMs < SAMPLES * SAMPLE_MS)
    const last = this.#samples.at(-1)
    if (last === undefined || nowMs - last.startMs >= SAMPLE_MS) this.#samples.push({ startMs: nowMs, amount })
    else last.amount += amount
    const elapsedMs = nowMs - (this.#samples[0]?.startMs ?? nowMs)
    const windowMs = Math.max(elapsedMs, (SAMPLES - 1) * SAMPLE_MS + elapsedMs % SAMPLE_MS)
    const total = this.#samples.reduce((sum, sample) => sum + sample.amount, 0)
    return Math.max(0, Math.round(1_000 * total / perSecond - windowMs))
  }
}

interface FetchResponse {
  readonly responses: ReadonlyArray<{ readonly partitions: ReadonlyArray<{ readonly records?: Buffer | null }> }>
}

const isFetch = (api: string): boolean => api === "Fetch" || api === "ShareFetch"

const countBytes = ({ responses }: FetchResponse): number =>
  responses.flatMap(({ partitions }) => partitions).reduce((sum, { records }) => sum + (records?.length ?? 0), 0)

/** The response as a client gets it that is throttled for this long. */
export const toThrottled = (api: string, response: object, throttleTimeMs: number): object =>
  isFetch(api) ? { ...response, throttleTimeMs, responses: [] } : { ...response, throttleTimeMs }

export class Quotas {
  readonly #quotas = new Map<string, Quota>()
  readonly #usages = new Map<string, Usage>()

  /** Sets the quota of the client ids with this prefix, or lifts it. */
  set(prefix: string, quota: Quota | null): void {
    if (quota === null) this.#quotas.delete(prefix)
    else this.#quotas.set(prefix, quota)
  }

  /** Counts a request and its response, and returns the throttle time. */
  charge(brokerId: number, clientId: string, api: string, response: object, nowMs: number): number {
    if (this.#quotas.size === 0) return 0
    const quota = [...this.#quotas].find(([prefix]) => clientId.startsWith(prefix))?.[1] ?? {}
    const { consumer_byte_rate: byteRate, request_percentage: percentage } = quota
    const add = (name: keyof Quota, amount: number, perSecond: number): number => {
      const key = `${brokerId} ${clientId} ${name}`
      const usage = this.#usages.get(key) ?? new Usage()
      this.#usages.set(key, usage)
      return usage.add(amount, perSecond, nowMs)
    }
    const requestMs = percentage === undefined
      ? 0
      : Math.min(SAMPLE_MS, add("request_percentage", REQUEST_MS, 10 * percentage))
    if (byteRate === undefined || !isFetch(api)) return requestMs
    const bytes = countBytes(response as FetchResponse)
    const throttleMs = Math.max(requestMs, add("consumer_byte_rate", bytes, byteRate))
    if (throttleMs > 0) add("consumer_byte_rate", -bytes, byteRate)
    return throttleMs
  }
}
