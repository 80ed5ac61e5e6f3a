import { assert, it } from "vitest"
import { formatMs } from "../../../src/util/text.ts"

it.each([
  [0.4, "0 ms"],
  [250.25, "250 ms"],
  [999.6, "1 s"],
  [1_500, "1.5 s"],
  [29_956.57899999991, "30 s"]
])("a duration of %d ms is printed as %s", (ms, text) => assert.strictEqual(formatMs(ms), text))
