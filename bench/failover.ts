/**
 * `npm run bench -- failover`: the downtime of `promote --wait`, and the speed of `verify` beside that of mirroring.
 *
 *   --scenario speed,downtime  also: groups (`promote --group`), acls (with and without five ACLs per topic)
 *   --gb 0.2,2                 the sizes for the downtime; "none" leaves it out
 *   --speed-gb 0.75            the size for the speed; "none" leaves it out
 *   --topics 100               topics of 10 partitions, each with one group; acls has ten times as many, of one partition
 *   --no-emptied               every partition has records; by default, every third is emptied before the flow starts
 *   --transactional            the producer that runs until the failover uses transactions
 *   --clients-seconds 15       how long the clients run once `promote` waits; the default exceeds its comparison interval
 *   --against FOLDER           downtime: also times the bin/onceover of this checkout, and prints the ratio
 */
import { existsSync } from "node:fs"
import { join, resolve } from "node:path"
import { parseArgs } from "node:util"
import { authorizer } from "../test/kit/acls.ts"
import { SCENARIOS } from "./failover/scenarios.ts"
import { makeFill } from "./fill.ts"
import { openSession } from "./session.ts"

const { values } = parseArgs({
  allowNegative: true,
  options: {
    scenario: { type: "string", default: "speed,downtime" },
    gb: { type: "string", default: "0.2,2" },
    "speed-gb": { type: "string", default: "0.75" },
    topics: { type: "string", default: "100" },
    emptied: { type: "boolean", default: true },
    transactional: { type: "boolean", default: false },
    "clients-seconds": { type: "string", default: "15" },
    against: { type: "string" }
  }
})
const parseSizes = (text: string): ReadonlyArray<number> => text === "none" ? [] : text.split(",").map(Number)
const options = {
  sizes: parseSizes(values.gb),
  speedSizes: parseSizes(values["speed-gb"]),
  topics: Number(values.topics),
  isTransactional: values.transactional,
  hasEmptied: values.emptied,
  clientsRunMs: Number(values["clients-seconds"]) * 1000,
  against: values.against === undefined ? undefined : resolve(values.against)
}
const selected = values.scenario.split(",")
if (![...options.sizes, ...options.speedSizes, options.topics, options.clientsRunMs].every((n) => n > 0)) {
  throw new Error("sizes, counts and times must be numbers above 0")
}
if (!selected.every((name) => Object.hasOwn(SCENARIOS, name))) {
  throw new Error(`--scenario takes a list of: ${Object.keys(SCENARIOS).join(", ")}`)
}
if (options.against !== undefined && !existsSync(join(options.against, "bin/onceover"))) {
  throw new Error(`--against: ${options.against} has no bin/onceover`)
}

const session = await openSession(undefined, selected.includes("acls") ? authorizer : {})
try {
  const bench = { ...options, session, fill: makeFill(session) }
  for (const [name, measure] of Object.entries(SCENARIOS)) if (selected.includes(name)) await measure(bench)
} catch (error) {
  console.error(error)
  process.exitCode = 1
}
await session.close()
// After a failure, the scenario's clients would keep the process alive.
process.exit()
