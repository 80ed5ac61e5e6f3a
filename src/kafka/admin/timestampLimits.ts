/** The topic configs that limit a record's timestamp, and their values for "no limit". Pure. */

export const FUTURE_LIMIT = "message.timestamp.after.max.ms"
export const PAST_LIMIT = "message.timestamp.before.max.ms"
/** Brokers before Kafka 3.6 have only this limit, for both directions. Kafka 4.0 has removed it. */
export const DIFFERENCE_LIMIT = "message.timestamp.difference.max.ms"
export const UNLIMITED = "9223372036854775807"

export const isTimestampLimit = (name: string): boolean =>
  name === FUTURE_LIMIT || name === PAST_LIMIT || name === DIFFERENCE_LIMIT

/** Redpanda stores a duration in nanoseconds, and lowers any higher timestamp limit to this one of 292 years. */
const LOWEST_UNLIMITED_MS = 9_223_372_036_854

/** Whether the value of a timestamp limit is what a cluster stores for "no limit". */
export const isUnlimited = (value: string | null | undefined): boolean => Number(value) >= LOWEST_UNLIMITED_MS

/** The value for "no limit" that a topic's cluster stores. The limit on a record's age shows it, because that is unlimited by default. */
export const findUnlimitedValue = (configs: ReadonlyMap<string, string>): string => {
  const past = configs.get(PAST_LIMIT)
  return past !== undefined && isUnlimited(past) ? past : UNLIMITED
}

/** Whether two clusters mean the same by these values of a config. */
export const isEquivalent = (name: string, value: string | null, other: string | null): boolean =>
  value === other || (isTimestampLimit(name) && isUnlimited(value) && isUnlimited(other))

/**
 * The configs under which a topic accepts any timestamp. From Kafka 3.6 to 3.9 the older limit applies wherever a newer one is
 * unlimited. `defaults` show which limits the cluster knows. If it reports none, it rejects those that it lacks.
 */
export const listAnyTimestamp = (defaults: ReadonlyMap<string, string>) =>
  [FUTURE_LIMIT, PAST_LIMIT, DIFFERENCE_LIMIT].filter((name) => defaults.size === 0 || defaults.has(name))
    .map((name) => ({ name, value: UNLIMITED }))
