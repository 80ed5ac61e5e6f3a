import { randomInt } from "node:crypto"

/** The first seed of the tests that draw new ones in each run. Their names have it, so that a failure can be repeated. */
export const FRESH_SEED = randomInt(1_000_000, 1_000_000_000)
