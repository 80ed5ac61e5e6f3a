import { it } from "vitest"
import { assertExactThroughKills } from "./killedWorkers.ts"

it("no record is lost or duplicated when the members of a classic group are killed while they write", () =>
  assertExactThroughKills({
    "group.protocol": "consumer",
    "group.membership": "classic",
    "consumer.override.session.timeout.ms": "6000"
  }))
