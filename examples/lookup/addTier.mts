/** Looks up the customer in each record's key, and adds the customer's tier as a header. */
import type { CreateTransform } from "onceover"

/** onceover tries the record again later, instead of treating it as bad. */
class LookupUnavailable extends Error {
  readonly retriable = true
}

/** Returns null for an unknown customer. */
const fetchTier = async (url: URL, signal: AbortSignal): Promise<string | null> => {
  try {
    const response = await fetch(url, { signal })
    const text = await response.text()
    if (response.status === 404) return null
    if (!response.ok) throw new Error(`status ${response.status}`)
    return text
  } catch (cause) {
    throw new LookupUnavailable(`the lookup failed: ${String(cause)}`, { cause })
  }
}

export const createTransform: CreateTransform = ({ url }) => {
  if (url === undefined || !URL.canParse(url)) throw new Error("params.url must be the address of the lookup service")
  return {
    transform: async (record, { signal }) => {
      if (record.key === null) return record
      const tier = await fetchTier(new URL(`/tier?customer=${encodeURIComponent(record.key.toString())}`, url), signal)
      return { headers: [...record.headers, { key: "tier", value: tier ?? "unknown" }] }
    }
  }
}
