/**
 * `npm run demo`: two workers mirror 100,000 records through a share group, and are killed at the worst moments (demo/run.ts). An
 * independent client then audits the target. The exit code is 0 if the binding kept its promise, 1 if not, and 2 for a bad option.
 *
 *   --binding NAME     ledger (the default), kip-1289 or at-least-once
 *   --kafka=embedded   uses in-process clusters, which need no Java. Only they have KIP-1289.
 *   --keep             leaves the clusters running until Ctrl-C, for experiments
 *
 * The demo listens only on loopback and writes only to .work. It cleans up when it ends, including after Ctrl-C.
 */
import { choose, scriptOptions } from "../test/kit/scriptOptions.ts"
import { makeDemoContext } from "./demo/context.ts"
import { keepRunning } from "./demo/keep.ts"
import { runDemo } from "./demo/run.ts"
import { BINDINGS, KAFKAS } from "./demo/variant.ts"

const RECORDS = 100_000

const options = scriptOptions({
  binding: { type: "string", default: "ledger" },
  kafka: { type: "string", default: "broker" },
  keep: { type: "boolean", default: false }
}, process.argv.slice(2))
const variant = { binding: choose("binding", options.binding, BINDINGS), kafka: choose("kafka", options.kafka, KAFKAS) }

const context = makeDemoContext(console.log)
for (const [signal, code] of [["SIGINT", 130], ["SIGTERM", 143]] as const) {
  process.once(signal, () => {
    context.log("stopping")
    void context.cleanUp().finally(() => process.exit(code))
  })
}

try {
  const { clusters, hasPassed } = await runDemo(context, variant, RECORDS)
  if (options.keep) await keepRunning(context, variant, clusters)
  await context.cleanUp()
  process.exitCode = hasPassed ? 0 : 1
} catch (error) {
  console.error(`\nFAILED: ${error instanceof Error ? error.message : String(error)}`)
  await context.cleanUp()
  // The run's other waits would keep the process alive until they time out.
  process.exit(1)
}
