/**
 * `npm run bench -- check`: fails if a case needs over 20% more instructions or memory than in bench/baseline.json.
 *
 * --update rewrites the baseline, --allocations skips the slow instruction counts, and --time measures time even if
 * valgrind is installed.
 */
import { scriptOptions } from "../../test/kit/scriptOptions.ts"
import { currentPlatform, readBaseline, writeBaseline } from "./baseline.ts"
import { compareAll, type FiguresOf, TOLERANCE } from "./compare.ts"
import { allocations, hasValgrind, work } from "./measures.ts"

const options = scriptOptions({
  update: { type: "boolean", default: false },
  allocations: { type: "boolean", default: false },
  time: { type: "boolean", default: false }
}, process.argv.slice(2))

const by = options.time || !hasValgrind() ? "time" : "instructions"
const how = by === "instructions" ? "instructions by valgrind" : "CPU time relative to a reference loop"
console.log(`counting allocations${options.allocations ? "" : ` and ${how}`}, Node ${currentPlatform()}`)

const found: FiguresOf = { ...await allocations(), ...(options.allocations ? {} : await work(by)) }

if (options.update) {
  writeBaseline(found)
  console.log("updated bench/baseline.json")
} else {
  const baseline = readBaseline()
  if (baseline.counted !== currentPlatform()) {
    console.log(`the baseline was counted with Node ${baseline.counted}: that may explain differences`)
  }
  const { gains, problems } = compareAll(baseline.figures, found)
  for (const gain of gains) console.log(`better: ${gain}`)
  if (gains.length > 0) console.log("record the improvements with \"npm run bench -- check --update\"")
  for (const problem of problems) console.error(`worse: ${problem}`)
  const cases = Object.keys(found.heapBytes ?? {}).length
  console.log(
    problems.length === 0
      ? `${cases} cases, none worse by more than ${TOLERANCE * 100} %`
      : `${problems.length} figures of ${cases} cases are worse by more than ${
        TOLERANCE * 100
      } %, or cannot be compared`
  )
  process.exitCode = problems.length === 0 ? 0 : 1
}
