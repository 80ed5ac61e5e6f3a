/**
 * Two clusters mirror to each other with flows from two configuration files, so neither process knows the other's flow.
 * Shows which setups stop a record and which loop it. Uses only naming, provenance and transforms, without a broker.
 */
import { assert, describe, it } from "@effect/vitest"
import { Effect } from "effect"
import type { ResolvedConfig, ResolvedFlow } from "../../../../src/config/types.ts"
import { namingOf } from "../../../../src/topics/naming.ts"
import { needsProvenance, withProvenance } from "../../../../src/topics/provenance.ts"
import { buildChain } from "../../../../src/mirror/transforms/build.ts"
import { makeChain, type TransformChain } from "../../../../src/mirror/transforms/chain.ts"
import type { MirrorRecord, TransformOutcome } from "../../../../src/mirror/transforms/transform.ts"
import { load, type Plain } from "../../../kit/configFile.ts"

/** More rounds than any record needs that does not loop. */
const ROUNDS = 10

interface Side {
  readonly config: ResolvedConfig
  readonly flow: ResolvedFlow
  readonly chain: TransformChain | null
  readonly sourceId: string
  readonly targetId: string
}

/** Only a file's first flow runs. `aliases`: the file's names for the clusters east and west. */
const sideOf = (flows: ReadonlyArray<Plain>, aliases: readonly [string, string] = ["east", "west"]) =>
  Effect.gen(function*() {
    const clusters = Object.fromEntries(
      aliases.map((alias, n) => [alias, { "bootstrap.servers": `127.0.0.1:${19_092 + n}` }])
    )
    const { config, lines } = yield* load({ clusters, flows })
    assert.deepStrictEqual(lines, [])
    const resolved = config as ResolvedConfig
    const flow = resolved.flows[0] as ResolvedFlow
    const idOf = (alias: string): string => alias === aliases[0] ? "id-east" : "id-west"
    const side: Side = {
      config: resolved,
      flow,
      chain: buildChain(flow.transforms),
      sourceId: idOf(flow.source),
      targetId: idOf(flow.target)
    }
    return side
  })

/** The record that a flow writes, or null if it drops the record. */
const sent = ({ chain, config, flow, ...ends }: Side, record: MirrorRecord): MirrorRecord | null => {
  const verdict = namingOf(config, flow, ends).verdict(record.topic)
  if (!verdict.mirrored) return null
  const there = { ...record, topic: verdict.target }
  const plain = chain ?? makeChain([])
  const marks = needsProvenance(config, flow, ends, record.topic)
  const outcome = (marks ? withProvenance(plain, ends, record.topic) : plain).apply(there) as TransformOutcome
  return outcome.kind === "keep" ? outcome.record : null
}

/** Whether a record from this topic on east is still being mirrored after many rounds. */
const goesRound = (there: Side, back: Side, topic = "a"): boolean => {
  let record: MirrorRecord | null = {
    topic,
    partition: 0,
    offset: 0,
    timestamp: 0n,
    key: null,
    value: null,
    headers: []
  }
  for (let n = 0; n < ROUNDS && record !== null; n++) {
    const there_ = sent(there, record)
    record = there_ === null ? null : sent(back, there_)
  }
  return record !== null
}

const east = (more: Plain = {}): Plain => ({ source: "east", target: "west", "group.id": "g-east", ...more })
const west = (more: Plain = {}): Plain => ({ source: "west", target: "east", "group.id": "g-west", ...more })
const IDENTITY = { "replication.policy": "identity" }
const [aToB, bToA] = [{ "topic.mapping": { a: "b" } }, { "topic.mapping": { b: "a" } }]
const routed = (from: string, to: string): Plain => ({
  transforms: "rename",
  "transforms.rename.type": "RegexRouter",
  "transforms.rename.regex": from,
  "transforms.rename.replacement": to
})
const pair = (there: ReadonlyArray<Plain>, back: ReadonlyArray<Plain>) =>
  Effect.map(Effect.all([sideOf(there), sideOf(back)]), ([one, other]) => goesRound(one, other))

describe("opposite flows in two files do not loop", () => {
  it.effect("with prefixes, if both files use the same cluster aliases", () =>
    Effect.gen(function*() {
      assert.isFalse(yield* pair([east()], [west()]))
    }))

  it.effect("with replication.policy identity in both, however topic.mapping and transforms rename topics", () =>
    Effect.gen(function*() {
      assert.isFalse(yield* pair([east(IDENTITY)], [west(IDENTITY)]))
      assert.isFalse(yield* pair([east({ ...IDENTITY, ...aToB })], [west({ ...IDENTITY, ...bToA })]))
      assert.isFalse(
        yield* pair([east({ ...IDENTITY, ...routed("a", "b") })], [west({ ...IDENTITY, ...routed("b", "a") })])
      )
    }))

  it.effect("with inverse mappings, if each file has the other's flow as a disabled flow", () =>
    Effect.gen(function*() {
      const [there, back] = [east(aToB), west(bToA)]
      assert.isFalse(yield* pair([there, { ...back, enabled: false }], [back, { ...there, enabled: false }]))
    }))
})

describe("opposite flows in two files need the checks of their control topics", () => {
  it.effect("with inverse mappings under the default policy, even if one file lists both flows", () =>
    Effect.gen(function*() {
      const [there, back] = [east(aToB), west(bToA)]
      assert.isTrue(yield* pair([there], [back]))
      assert.isTrue(yield* pair([there, { ...back, enabled: false }], [back]))
      assert.isTrue(yield* pair([there], [back, { ...there, enabled: false }]))
    }))

  it.effect("with transforms that reverse each other's renaming under the default policy", () =>
    Effect.gen(function*() {
      assert.isTrue(yield* pair([east(routed("east\\.(.*)", "$1"))], [west(routed("west\\.(.*)", "$1"))]))
    }))

  it.effect("with names kept in one direction and prefixed in the other, so that the names grow", () =>
    Effect.gen(function*() {
      assert.isTrue(yield* pair([east()], [west(IDENTITY)]))
      assert.isTrue(yield* pair([east(IDENTITY)], [west()]))
    }))

  it.effect("with prefixes, if the files use different cluster aliases", () =>
    Effect.gen(function*() {
      const back = { ...west(), source: "paris", target: "london" }
      assert.isTrue(goesRound(yield* sideOf([east()]), yield* sideOf([back], ["london", "paris"])))
    }))
})
