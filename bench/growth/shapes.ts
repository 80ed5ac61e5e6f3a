/** Inputs that grow in one dimension: each list, pattern and nesting depth of a file or a record. */
import { Effect, Result } from "effect"
import assert from "node:assert/strict"
import { stringify } from "yaml"
import { parseCheckpoint } from "../../src/cli/checkpointFile.ts"
import { findTopicStart } from "../../src/config/flowStart.ts"
import { parseConfig } from "../../src/config/load.ts"
import { compilePatterns } from "../../src/config/pattern.ts"
import type { ResolvedFlow } from "../../src/config/types.ts"
import { buildChain } from "../../src/mirror/transforms/build.ts"
import { makeBuiltin } from "../../src/mirror/transforms/builtin.ts"
import { EMPTY_CHAIN } from "../../src/mirror/transforms/chain.ts"
import { findUnmaskedTopics } from "../../src/topics/unmaskedTopics.ts"
import { PROVENANCE_HEADER, readProvenance } from "../../src/topics/provenanceHeader.ts"

export interface Shape {
  /** The size of a large but real input. */
  readonly usual: number
  /** Builds the input, and returns the work on it. The work throws if its result is wrong. */
  readonly prepare: (size: number) => () => unknown
}

type Keys = Readonly<Record<string, unknown>>

const times = <A>(count: number, make: (n: number) => A): Array<A> => Array.from({ length: count }, (_, n) => make(n))
const keys = (count: number, make: (n: number) => Keys): Keys => Object.assign({}, ...times(count, make))
const topic = (n: number): string => `team${n % 50}.orders-${n}`

const ADDRESS = { "bootstrap.servers": "127.0.0.1:9092" }

const load = (text: string, path = "onceover.yaml") => Effect.runSync(Effect.result(parseConfig(text, {}, path)))

const loading = (text: string, path?: string, use: (flow: ResolvedFlow) => unknown = () => {}) => () =>
  use(Result.getOrThrow(load(text, path)).flows[0] as ResolvedFlow)

const renderFile = (flow: Keys): string =>
  stringify({ clusters: { east: ADDRESS, west: ADDRESS }, flows: [{ source: "east", target: "west", ...flow }] })

const loadingFlow = (flow: Keys, use?: (flow: ResolvedFlow) => unknown) => loading(renderFile(flow), undefined, use)

const selectsAll = (count: number) => ({ topics }: ResolvedFlow): void =>
  assert(times(count, topic).every((name) => compilePatterns(topics)?.test(name)))

let patterns = 0

/** A compiled pattern is cached, so each run gets another one. */
const loadingNewPattern = (pattern: string) => () =>
  loadingFlow({ topics: [`${pattern}|unused-${patterns++}`] }, selectsAll(20))()

const loadingMm2 = (lines: ReadonlyArray<string>, aliases = ["east", "west"]) => {
  const head = [`clusters = ${aliases.join(", ")}`, "bootstrap.servers = 127.0.0.1:9092", "east->west.enabled = true"]
  return loading([...head, ...lines].join("\n"), "mm2.properties")
}

const BLANK = { "replace.with": "blank" }
const HASH = { "replace.with": "hash", "hash.secret": "sixteen-or-more-characters" }

const masking = (params: Readonly<Record<string, string>>, json: string) => {
  const record = {
    topic: "t",
    sourceTopic: "orders",
    partition: 0,
    offset: 0,
    timestamp: 0n,
    key: null,
    value: Buffer.from(json),
    headers: []
  }
  return () => makeBuiltin({ name: "mask", type: "MaskJson", params: new Map(Object.entries(params)) }).apply(record)
}

const MASKED_RECORD = {
  partition: 0,
  offset: 0,
  timestamp: 0n,
  key: null,
  value: Buffer.from(`{"id":1,"card":2}`),
  headers: []
}

/** Loads a table, selects a topic for each of its first entries, and masks a record of each. */
const maskingByTable = (count: number, toPattern: (name: string) => string, topicCount = count) => {
  const topics = times(topicCount, (n) => ({
    source: topic(n),
    sourceId: "",
    partitions: 1,
    target: `east.${topic(n)}`
  }))
  const table = keys(count, (n) => ({ [toPattern(topic(n))]: { keep: ["id"], key: "keep" } }))
  return loadingFlow({ transforms: "m", "transforms.m.type": "Mask", "transforms.m.topics": table }, (flow) => {
    assert.equal(findUnmaskedTopics(flow, topics).length, 0)
    const { apply } = buildChain(flow.transforms) ?? EMPTY_CHAIN
    for (const { source, target } of topics) {
      const outcome = apply({ ...MASKED_RECORD, topic: target, sourceTopic: source })
      assert("record" in outcome && String(outcome.record.value) === `{"id":1}`)
    }
  })
}

const PADDING = JSON.stringify("x".repeat(400))
const nestObjects = (depth: number): string => `${`{"pad":${PADDING},"a":`.repeat(depth)}1${"}".repeat(depth)}`
const nestArrays = (depth: number): string => `${"[".repeat(depth)}1${`,${PADDING}]`.repeat(depth)}`
const makeMembers = (count: number): Keys => keys(count, (n) => ({ [`f${n}`]: n }))

export const SHAPES: Readonly<Record<string, Shape>> = {
  "topics as a list": { usual: 2_000, prepare: (n) => loadingFlow({ topics: times(n, topic) }, selectsAll(n)) },
  "topics with commas": {
    usual: 2_000,
    prepare: (n) => loadingFlow({ topics: times(n, topic).join(", ") }, selectsAll(n))
  },
  "topics in one pattern": {
    usual: 2_000,
    prepare: (n) => loadingFlow({ topics: [times(n, topic).join("|")] }, selectsAll(n))
  },
  "alternatives in a group": {
    usual: 500,
    prepare: (n) => loadingNewPattern(`(${times(n, topic).join("|")})(-v\\d+)?`)
  },
  "patterns with wildcards": {
    usual: 500,
    prepare: (n) => loadingFlow({ topics: times(n, (i) => `${topic(i)}.*`) }, selectsAll(100))
  },
  "nested groups": {
    usual: 50,
    prepare: (n) => loadingNewPattern(`${"(?:".repeat(n)}.*${")?".repeat(n)}`)
  },
  "topic.mapping": {
    usual: 1_000,
    prepare: (n) =>
      loadingFlow({ topics: times(n, topic), "topic.mapping": keys(n, (i) => ({ [topic(i)]: `copy-${i}` })) })
  },
  "topic.start": {
    usual: 1_000,
    prepare: (n) =>
      loadingFlow(
        { "topic.start": keys(n, (i) => ({ [topic(i)]: "latest" })) },
        (flow) => assert(times(n, topic).every((name) => findTopicStart(flow, name) === "latest"))
      )
  },
  "a mask's table of names": { usual: 100, prepare: (n) => maskingByTable(n, (name) => name) },
  // Each topic is tried against every pattern, so only one of the two numbers grows.
  "a mask's table of patterns": { usual: 100, prepare: (n) => maskingByTable(n, (name) => `${name}(-v\\d)?`, 100) },
  "failover.accept": {
    usual: 500,
    prepare: (n) =>
      loadingFlow({ groups: times(n, topic), "failover.accept": times(n, (i) => `group-hidden:${topic(i)}`) })
  },
  transforms: {
    usual: 50,
    prepare: (n) =>
      loadingFlow({
        transforms: times(n, (i) => `t${i}`),
        ...keys(n, (i) => ({ [`transforms.t${i}.type`]: "DropHeaders", [`transforms.t${i}.headers`]: "trace" }))
      })
  },
  "flows and clusters": {
    usual: 50,
    prepare: (n) =>
      loading(stringify({
        clusters: { west: ADDRESS, ...keys(n, (i) => ({ [`site${i}`]: { ...ADDRESS } })) },
        flows: times(n, (i) => ({ source: `site${i}`, target: "west" }))
      }))
  },
  "unknown keys": {
    usual: 1_000,
    prepare: (n) => {
      const text = renderFile(keys(n, (i) => ({ [`unknown.setting.${i}`]: i })))
      return () => assert(Result.isFailure(load(text)))
    }
  },
  "MirrorMaker's clusters": {
    usual: 50,
    prepare: (n) =>
      loadingMm2(times(n, (i) => `site${i}->west.enabled = true`), ["east", "west", ...times(n, (i) => `site${i}`)])
  },
  "MirrorMaker's topics": { usual: 2_000, prepare: (n) => loadingMm2([`topics = ${times(n, topic).join(", ")}`]) },
  "MirrorMaker's topic.mapping": {
    usual: 1_000,
    prepare: (n) => loadingMm2(times(n, (i) => `east->west.topic.mapping.${topic(i)} = copy-${i}`))
  },
  "MirrorMaker's unknown keys": {
    usual: 1_000,
    prepare: (n) => loadingMm2(times(n, (i) => `unknown.setting.${i} = ${i}`))
  },
  "partitions in a checkpoint": {
    usual: 2_000,
    prepare: (n) => {
      const text = JSON.stringify({ orders: keys(n, (i) => ({ [i]: i })) })
      return () => Result.getOrThrow(parseCheckpoint(text))
    }
  },
  "blanked depth": { usual: 500, prepare: (n) => masking({ fields: "a", ...BLANK }, nestObjects(n)) },
  "hashed depth": { usual: 500, prepare: (n) => masking({ fields: "0", ...HASH }, nestArrays(n)) },
  "kept depth": { usual: 500, prepare: (n) => masking({ keep: "0, 0.0.a" }, nestArrays(n)) },
  "masked paths and members": {
    usual: 1_000,
    prepare: (n) => masking({ fields: Object.keys(makeMembers(n)).join(), ...BLANK }, JSON.stringify(makeMembers(n)))
  },
  "fields of a Connect schema": {
    usual: 1_000,
    prepare: (n) => {
      const schema = { type: "struct", fields: times(n, (i) => ({ field: `f${i}`, type: "int32" })) }
      return masking({ fields: "payload", ...HASH }, JSON.stringify({ schema, payload: makeMembers(n) }))
    }
  },
  "provenance headers": {
    usual: 5_000,
    prepare: (n) => {
      const headers = times(n, () => ({ key: Buffer.from(PROVENANCE_HEADER), value: Buffer.from("east") }))
      return () => assert.equal(readProvenance(headers).length, n)
    }
  }
}

/** Every shape is also run at this multiple of its usual size. */
export const FACTOR = 10
