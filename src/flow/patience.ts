/**
 * How long a run that is to end waits for an obstacle to pass. Brokers that have just started, or have lost their controller, may reject
 * CreateTopics for some seconds.
 */
export const ABANDON_AFTER_MS = 30_000
