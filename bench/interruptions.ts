/**
 * `npm run bench -- interruptions`: the longest delay of any record when a process, a broker or a link fails. The brokers have Kafka's default
 * timeouts, and each mirror has two processes. It exits with 1 if a mirror does not recover, or if a copy is not exact. Needs Linux.
 *
 *   --events process,broker  names of events, or words of those names, such as "freeze", "leader" or "kill-target"
 *                              add-process
 *                              {stop,restart,kill,freeze}-{follower,leader}-process
 *                              {restart,kill}-{source,target}-broker
 *                            Only on request:
 *                              {refuse,silence}-{follower,leader}-{source,target}-{whole,partial,flapping}-link
 *                                         one process loses a cluster, one of its three brokers, or a cluster for 5 s of every 20
 *                              {refuse,silence}-{source,target}-outage
 *                                         both processes lose a cluster for 40 s
 *                              drop-{source,target}-connections-{once,repeatedly}
 *                                         the open connections of both processes fall silent, once or every 20 s; new ones work
 *                              hold-{source,target}-connections
 *                                         a cluster pauses for 4 s, five times
 *                              idle       the CPU time and the requests of a flow without records
 *                              saturated  mirrors on a machine without spare CPU time, and counts take-overs
 *                              upgrade    a rolling upgrade from the checkout of --against, and back
 *   --contenders floor,share,consumer,mm2
 *   --source-version 3.9.2   the source's Kafka; before 4.2, share mode is left out
 *   --kafka embedded         link and outage events: runs them on the drill's clusters, in virtual time
 *   --guarantee at-least-once  link and outage events: a flow without the ledger
 *   --runs 1                 how often each event happens
 *   --brokers 1,2,3          the brokers that a broker event or a partial link event hits in turn; only all three are sure to include every coordinator
 *   --cluster-size 3         link, outage and connection events: the brokers of the affected cluster; by default, as few as the event needs
 *   --round-trip 300         with --kafka embedded: the milliseconds to the affected cluster and back; each connection then needs a login
 *   --publish                unless a run fails, writes the cells that have three runs into docs/reference/performance.md, and redraws the README's chart
 *   --logs FOLDER            keeps the logs of the mirrors' processes
 *   --against FOLDER         broker, link and outage events, idle, upgrade: another checkout, which has been set up
 *   --seconds N              how long idle (120), saturated (600) and flapping and repeated events (600) last
 *   --burners N              saturated: the number of busy loops; by default, four for each core
 */
import { BUDGET_PATCHES } from "../test/drill/budgets.ts"
import { installHooks } from "../test/drill/hooks.ts"
import { parseOptions } from "./interruptions/options.ts"
import { Results } from "./interruptions/results.ts"
import { updateTables } from "./interruptions/tables.ts"
import { publishFigures } from "./publish.ts"

const options = parseOptions(process.argv.slice(2))
const results = new Results()

/** The drill's hooks must precede the import of the product. */
const loadMeasures = async () => {
  if (options.isEmbedded) {
    installHooks(BUDGET_PATCHES)
    return [(await import("./interruptions/embedded.ts")).measureEmbeddedLinkEvents]
  }
  const { measureBrokerEvents, measureLinkEvents, measureProcessEvents, measureUpgrade } = await import(
    "./interruptions/events.ts"
  )
  const { measureIdle, measureSaturated } = await import("./interruptions/steadyState.ts")
  return [measureProcessEvents, measureBrokerEvents, measureLinkEvents, measureUpgrade, measureIdle, measureSaturated]
}

for (const measure of await loadMeasures()) {
  await measure(options, results).catch((error) => results.fail(measure.name, error))
}
console.log(`\n${results.format()}`)
if (options.publish && !results.hasFailed) {
  publishFigures((pages) => ({ ...pages, manual: updateTables(pages.manual, results.listDelays) }))
  console.log(
    "Updated docs/reference/performance.md and the README's chart. Make sure that the page names this machine."
  )
}
// After a failure, librdkafka's clients would keep the process alive.
process.exit(results.hasFailed ? 1 : 0)
