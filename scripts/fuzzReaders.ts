/**
 * `npm run fuzz`: gives the readers of the masks damaged records in each format, for `--seconds` each or until one of them is at fault.
 * Each seed, from `--seed` on, draws a schema, a mask and its inputs. `--format` selects a format, and can be repeated.
 */
import { choose, parseWholeNumber, scriptOptions } from "../test/kit/scriptOptions.ts"
import { type FormatName, FORMATS } from "../test/modules/mirror/transforms/fields/formats.ts"
import { fuzzReader } from "../test/modules/mirror/transforms/fields/fuzz.ts"

const NAMES = Object.keys(FORMATS) as Array<FormatName>

const INPUTS_PER_SEED = 500
/** Far more than reading takes, so that only a reader whose time is not linear in its input needs it. */
const MAX_CPU_SECONDS_PER_SEED = 10

const options = scriptOptions({
  seconds: { type: "string", default: "60" },
  seed: { type: "string", default: "1" },
  format: { type: "string", multiple: true, default: NAMES }
}, process.argv.slice(2))
const seconds = parseWholeNumber("seconds", options.seconds, 1)
const firstSeed = parseWholeNumber("seed", options.seed, 0)
const formats = options.format.map((name) => choose("format", name, NAMES))

for (const format of formats) {
  const endMs = performance.now() + seconds * 1_000
  const total = { masked: 0, failed: 0 }
  let seed = firstSeed
  for (; performance.now() < endMs; seed++) {
    const before = process.cpuUsage()
    const { failed, masked } = fuzzReader(format, seed, INPUTS_PER_SEED)
    if (process.cpuUsage(before).user > MAX_CPU_SECONDS_PER_SEED * 1e6) {
      throw new Error(`${format}, seed ${seed}: too slow`)
    }
    total.masked += masked
    total.failed += failed
  }
  const seeds = `${firstSeed} to ${seed - 1}`
  console.log(`${format}: no fault in seeds ${seeds}; ${total.masked} inputs were masked, and ${total.failed} rejected`)
}
