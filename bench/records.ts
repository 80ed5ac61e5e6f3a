/** The record values: JSON order events of exactly 500 bytes, the same in every run. */

export const VALUE_BYTES = 500

/** Producers cycle through this many values. It is prime, so no value repeats within a partition's batch. */
const DISTINCT_VALUES = 40_009

const STATUSES = ["created", "paid", "packed", "shipped", "delivered", "returned"]
const CITIES = ["Amsterdam", "Austin", "Berlin", "Lagos", "Lisbon", "Mumbai", "Osaka", "Seoul", "Sydney", "Toronto"]
const WORDS = "please leave the parcel at front door with a neighbour call before delivery gift wrap after five".split(
  " "
)

export const makeValues = (): ReadonlyArray<Buffer> => {
  let state = 1
  const random = (limit: number): number => {
    state = state * 48_271 % 2_147_483_647
    return state % limit
  }
  const pick = (choices: ReadonlyArray<string>) => choices[random(choices.length)]
  const hex = (groups: number) =>
    Array.from({ length: groups }, () => random(0x1_0000).toString(16).padStart(4, "0")).join("")
  const item = () => ({ sku: `SKU-${random(100_000)}`, quantity: 1 + random(5), price: random(20_000) / 100 })
  return Array.from({ length: DISTINCT_VALUES }, (_, n) => {
    const json = JSON.stringify({
      eventId: [2, 1, 1, 1, 3].map(hex).join("-"),
      occurredAt: new Date(1_750_000_000_000 + n * 40 + random(40)).toISOString(),
      orderId: 70_000_000 + random(10_000_000),
      status: pick(STATUSES),
      customer: { id: random(1_000_000), email: `user${random(1_000_000)}@example.com`, city: pick(CITIES) },
      items: [item(), item(), item()],
      currency: "EUR",
      traceId: hex(4),
      note: Array.from({ length: 40 }, () => pick(WORDS)).join(" ")
    })
    // The note is cut to reach the exact size.
    return Buffer.from(`${json.slice(0, VALUE_BYTES - 2)}"}`)
  })
}
