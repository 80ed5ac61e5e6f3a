/** Loop prevention by the provenance header, without a broker. */
import { assert, describe, it } from "@effect/vitest"
import { Effect } from "effect"
import type { ResolvedConfig } from "../../../../src/config/types.ts"
import {
  readProvenance,
  needsProvenance,
  PROVENANCE_HEADER,
  withProvenance
} from "../../../../src/mirror/state/topics/provenance.ts"
import { makeChain } from "../../../../src/mirror/records/transforms/chain.ts"
import type { MirrorRecord, TransformOutcome } from "../../../../src/mirror/records/transforms/transform.ts"
import { flowOf, loadFlow } from "../../../kit/configFile.ts"

const record = (headers: MirrorRecord["headers"] = []): MirrorRecord => ({
  topic: "t",
  partition: 0,
  offset: 0,
  timestamp: 0n,
  key: null,
  value: Buffer.from("v"),
  headers
})
const header = (key: string, value: string | null) => ({
  key: Buffer.from(key),
  value: value === null ? null : Buffer.from(value)
})

/** The record as it arrives on the target. Null if it was dropped. */
const hop = (from: string, to: string, given: MirrorRecord): MirrorRecord | null => {
  const outcome = withProvenance(null, { sourceId: from, targetId: to })
    .apply(given) as TransformOutcome
  return outcome.kind === "keep" ? outcome.record : null
}

describe("a record", () => {
  it("is not mirrored back to its origin", () => {
    const there = hop("A", "B", record()) as MirrorRecord
    assert.deepStrictEqual(readProvenance(there.headers), ["A"])
    assert.isNull(hop("B", "A", there))
  })

  it("travels a ring once by each route, and stops before its origin", () => {
    const atB = hop("A", "B", record()) as MirrorRecord
    const atC = hop("B", "C", atB) as MirrorRecord
    assert.deepStrictEqual(readProvenance(atC.headers), ["A", "B"])
    assert.isNull(hop("C", "A", atC))
    assert.isNull(hop("C", "B", atC))
    assert.isNotNull(hop("C", "D", atC))
  })

  it("keeps its other headers in order, followed by one provenance header", () => {
    const given = record([header("x", "1"), header(PROVENANCE_HEADER, "A"), header("x", null)])
    const there = hop("B", "C", given) as MirrorRecord
    assert.deepStrictEqual(there.headers, [header("x", "1"), header("x", null), header(PROVENANCE_HEADER, "A,B")])
  })

  it("gets the header after the transforms, so that none of them can remove it", () => {
    const strip = makeChain([{ name: "strip", apply: (one) => ({ ...one, headers: [] }) }])
    const slow = makeChain([{ name: "slow", apply: (one) => Promise.resolve({ ...one, headers: [] }) }])
    const ends = { sourceId: "B", targetId: "C" }
    const outcome = withProvenance(strip, ends).apply(record()) as TransformOutcome
    assert.deepStrictEqual(outcome.kind === "keep" ? readProvenance(outcome.record.headers) : null, ["B"])
    return Promise.resolve(withProvenance(slow, ends).apply(record())).then((late) => {
      assert.deepStrictEqual(late.kind === "keep" ? readProvenance(late.record.headers) : null, ["B"])
    })
  })
})

describe("the provenance header is added", () => {
  const ends = { sourceId: "A", targetId: "B" }
  const needs = (flow: Record<string, unknown>, topic = "t", one = ends) =>
    Effect.map(
      loadFlow(flow),
      (loaded) => needsProvenance(loaded.config as ResolvedConfig, flowOf(loaded), one, topic)
    )

  it.effect("only if topic names are kept, so batches of other topics are not decoded", () =>
    Effect.gen(function*() {
      assert.isFalse(yield* needs({}))
      assert.isTrue(yield* needs({ "replication.policy": "identity" }))
      const mapped = { "topic.mapping": { t: "t", u: "copy" } }
      assert.isTrue(yield* needs(mapped))
      assert.isFalse(yield* needs(mapped, "u"))
    }))

  it.effect("unless it is disabled, or source and target are the same cluster", () =>
    Effect.gen(function*() {
      assert.isFalse(yield* needs({ "replication.policy": "identity", "provenance.header.enabled": false }))
      assert.isFalse(
        yield* needs({ "replication.policy": "identity" }, "t", { sourceId: "A", targetId: "A" })
      )
    }))
})
