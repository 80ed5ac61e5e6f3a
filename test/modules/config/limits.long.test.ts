/** Each limit of a file allows its own size. Past it, one short message names it. */
import { assert, describe, it } from "@effect/vitest"
import { Effect } from "effect"
import * as fc from "fast-check"
import { readFileSync } from "node:fs"
import type { ConfigInput } from "../../../src/config/input.ts"
import * as limits from "../../../src/config/limits.ts"
import { parseConfig, resolveConfig } from "../../../src/config/load.ts"
import { makePatternFinder } from "../../../src/config/pattern.ts"
import { type ConfigError, MAX_PROBLEMS } from "../../../src/config/problems.ts"
import { MAX_BINARY_DEPTH } from "../../../src/mirror/transforms/fields/binary.ts"
import { MAX_MASK_DEPTH } from "../../../src/mirror/transforms/fields/jsonReader.ts"
import { CLUSTERS, minimal, type Plain } from "../../kit/configFile.ts"

const times = <A>(count: number, make: (n: number) => A): Array<A> => Array.from({ length: count }, (_, n) => make(n))
const resolve = (over: Plain, flow: Plain = {}, env = {}) => resolveConfig(minimal(over, flow) as ConfigInput, env)
const parse = (text: string, path = "f.yaml") => parseConfig(text, {}, path)
const parseMm2 = (clusters: number, ...lines: ReadonlyArray<string>) =>
  parse(
    [`clusters = ${times(clusters, (n) => `c${n}`)}`, "bootstrap.servers = a:1", ...lines].join("\n"),
    "f.properties"
  )

const assertRefused = (loading: Effect.Effect<unknown, ConfigError>, limit: number) =>
  Effect.map(Effect.flip(loading), ({ lines, message }) => {
    assert.lengthOf(lines, 1, message.slice(0, 1_000))
    assert.include(message, `the limit of ${limit}`)
    assert.isBelow(message.length, 300)
  })

const SIZED: Readonly<Record<string, readonly [number, (size: number) => Effect.Effect<unknown, ConfigError>]>> = {
  clusters: [limits.MAX_CLUSTERS, (n) => {
    const others = Object.fromEntries(times(n - 2, (i) => [`c${i}`, CLUSTERS.east]))
    return resolve({ clusters: { ...CLUSTERS, ...others } })
  }],
  "MirrorMaker's clusters": [limits.MAX_CLUSTERS, (n) => parseMm2(n, "c0->c1.enabled = true")],
  transforms: [limits.MAX_TRANSFORMS, (n) => {
    const types = Object.fromEntries(times(n, (i) => [`transforms.t${i}.type`, "provided"]))
    return resolve({}, { transforms: times(n, (i) => `t${i}`), ...types })
  }],
  "a list with commas": [limits.MAX_LIST_ENTRIES, (n) => resolve({}, { groups: "g,".repeat(n) })],
  "a transform's list": [
    limits.MAX_LIST_ENTRIES,
    (n) => resolve({}, { transforms: "t", "transforms.t.type": "DropHeaders", "transforms.t.headers": "h,".repeat(n) })
  ],
  "a pattern's length": [limits.MAX_PATTERN_LENGTH, (n) => resolve({}, { topics: ["ab|".repeat(n).slice(0, n)] })],
  "a pattern's depth": [
    limits.MAX_PATTERN_DEPTH,
    (n) => resolve({}, { topics: [`${"(".repeat(n)}[(]\\(${")".repeat(n)}`] })
  ]
}

describe("a configuration", () => {
  for (const [name, [limit, load]] of Object.entries(SIZED)) {
    it.effect(`may reach the limit on ${name}, but not exceed it`, () =>
      Effect.andThen(load(limit), assertRefused(load(limit + 1), limit)))
  }

  const long = "x".repeat(2_000_000)
  const EXCESSIVE: Readonly<Record<string, readonly [number, () => Effect.Effect<unknown, ConfigError>]>> = {
    "too long a text": [limits.MAX_FILE_BYTES, () => parse("#".repeat(limits.MAX_FILE_BYTES + 1))],
    "millions of values": [limits.MAX_VALUES, () => parse(`a: [${"1,".repeat(4_000_000)}]`)],
    "too many values in an object": [limits.MAX_VALUES, () => resolve({}, { topics: times(100_000, String) })],
    "too many properties": [limits.MAX_VALUES, () => parseMm2(2, times(100_000, (n) => `k${n} = 1`).join("\n"))],
    "deep nesting": [limits.MAX_DEPTH, () => parse(`a: ${"[".repeat(51)}${"]".repeat(51)}`)],
    "nesting that overflows the parser": [limits.MAX_DEPTH, () => parse(`a: ${"[".repeat(9_000)}${"]".repeat(9_000)}`)],
    "aliases of a long text": [limits.MAX_CHARACTERS, () => parse(`a: &a ${long}\nb: [${"*a,".repeat(60)}]`)],
    "references to a long text": [
      limits.MAX_CHARACTERS,
      () => resolve({}, { name: "${env:A}".repeat(999) }, { A: long })
    ],
    "a flow between every two of many clusters": [limits.MAX_FLOWS, () => parseMm2(2_000, "enabled = true")]
  }
  for (const [name, [limit, load]] of Object.entries(EXCESSIVE)) {
    it.effect(`with ${name} is refused`, () => assertRefused(load(), limit))
  }

  it.effect("with thousands of mistakes gets a short refusal", () =>
    Effect.gen(function*() {
      const unknown = Object.fromEntries(times(5_000, (n) => [`${n}`.padEnd(1_000, "k"), 1]))
      const { lines } = yield* Effect.flip(resolve({}, unknown))
      assert.lengthOf(lines, MAX_PROBLEMS + 1)
      assert.include(lines.at(-1), "has more problems than these 100")
      assert.isBelow(Math.max(...lines.map(({ length }) => length)), 500)
    }))
})

it("the manual states every limit", () => {
  const page = readFileSync(new URL("../../../docs/reference/guarantees.md", import.meta.url), "utf8")
  const numbers = [...Object.values(limits), MAX_PROBLEMS, MAX_MASK_DEPTH, MAX_BINARY_DEPTH].filter((value) =>
    typeof value === "number"
  )
  assert.deepStrictEqual(numbers.filter((limit) => !page.includes(`| ${limit.toLocaleString("en-US")}`)), [])
})

it("a list of patterns finds the same first match by lookup as by trying each pattern", async () => {
  const join = (...parts: ReadonlyArray<string>) =>
    fc.array(fc.constantFrom(...parts), { maxLength: 4 }).map((chosen) => chosen.join(""))
  const pattern = join("a", "b", "-", ".", "\\.", "\\-", "|", ".*", "\\\\", "[.]")
  await fc.assert(
    fc.property(fc.array(pattern), fc.array(join("a", "b", "-", ".", "\\")), (patterns, names) => {
      const regexes = patterns.map((source) => new RegExp(`^(?:${source})$`))
      const find = makePatternFinder(patterns)
      for (const name of [...names, "a\nb"]) {
        assert.strictEqual(find(name), regexes.findIndex((regex) => regex.test(name)), name)
      }
    }),
    { seed: 1, numRuns: 500 }
  )
})
