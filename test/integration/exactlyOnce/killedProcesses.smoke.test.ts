import { describe, it } from "vitest"
import { assertExactThroughKills } from "./killedWorkers.ts"

describe("no record is lost or duplicated when workers are killed while they write", () => {
  it("in share mode", () =>
    assertExactThroughKills({ "group.protocol": "share", "consumer.override.share.record.lock.duration.ms": "15000" }))

  it("in consumer mode", () => assertExactThroughKills({ "group.protocol": "consumer" }))
})
