/** New seeds of the oracle in each run, with the real readers. */
import { assert, it } from "vitest"
import { FRESH_SEED } from "../../../../kit/freshSeed.ts"
import { readWithJsonConverter, readWithPython } from "../../../../kit/realReaders.ts"
import { makeLocalReader, runOracle } from "./oracle.ts"

const SCHEMAS = 2_000

it.each(
  [
    ["Avro", readWithPython("avro")],
    ["Protobuf", readWithPython("protobuf")],
    ["JSON Schema", readWithPython("json")],
    ["envelope", readWithJsonConverter]
  ] as const
)(
  `in %s, what reads the originals of ${SCHEMAS} schemas reads their copies, from seed ${FRESH_SEED}`,
  async (format, reader) => {
    const { copies, failures, problems } = await runOracle(format, FRESH_SEED, SCHEMAS, [
      makeLocalReader(format),
      reader
    ])
    assert.deepStrictEqual(problems.slice(0, 10), [])
    assert.isAbove(copies, 5 * failures)
  }
)
