/**
 * `npm run bench -- growth`: compares the CPU time for each input of growth/shapes.ts at its usual size and at ten times that.
 * Linear growth gives a ratio near 10, and quadratic growth one near 100. Exits with 1 if a ratio is above 30.
 */
import { FACTOR, SHAPES } from "./growth/shapes.ts"

const MAX_RATIO = 30
const ROUNDS = 3

const measureMs = (work: () => unknown, repeats: number): number => {
  const start = process.threadCpuUsage()
  for (let n = 0; n < repeats; n++) work()
  const { system, user } = process.threadCpuUsage(start)
  return (user + system) / 1_000 / repeats
}

/** The best round has the least of the compiler's and the collector's work in it. */
const measureBestMs = (work: () => unknown, repeats: number): number =>
  Math.min(...Array.from({ length: ROUNDS }, () => measureMs(work, repeats)))

for (const [name, { prepare, usual }] of Object.entries(SHAPES)) {
  const largeMs = measureBestMs(prepare(FACTOR * usual), 1)
  const usualMs = measureBestMs(prepare(usual), FACTOR)
  const ratio = largeMs / usualMs
  const figures = `${usual}: ${usualMs.toFixed(1)} ms, ${FACTOR * usual}: ${largeMs.toFixed(1)} ms`
  console.log(`${name.padEnd(30)}${ratio.toFixed(0).padStart(4)}  ${figures}${ratio > MAX_RATIO ? "  NOT LINEAR" : ""}`)
  if (ratio > MAX_RATIO) process.exitCode = 1
}
