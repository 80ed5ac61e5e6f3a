/** How the themes that follow `orders` and `payments` deploy a changed site, and what they expect of its own topics at the end. */
import { Effect } from "effect"
import { endTransactions, stopConsumers } from "./applications.ts"
import { stopFaults, stopService } from "./recovery.ts"
import { isReversible } from "./setup.ts"
import { CUSTOMERS } from "./site/customers.ts"
import type { ThemeHost } from "./site/sharedSite.ts"
import { HEALING_MS, isSound, POLL_MS } from "./standby/healing.ts"
import { readStatements } from "./standby/status.ts"
import type { World } from "./world.ts"

/** The drill's members and transactions would not outlast the break, and no record may wait during it. */
const whileStopped = Effect.fnUntraced(function*(world: World, work: Effect.Effect<unknown>) {
  yield* stopConsumers(world)
  yield* endTransactions(world, true)
  stopFaults(world)
  yield* world.until(() => world.oracles.every((one) => !isSound(one) || one.missing.length === 0), HEALING_MS, POLL_MS)
  const hosts = world.liveServices.map(({ name }) => name)
  for (const host of hosts) yield* stopService(world, host)
  yield* world.observe
  yield* work
  for (const host of hosts) yield* world.startService(host)
})

export const makeThemeHost = (world: World): ThemeHost => ({
  named: { pattern: "(orders|payments)", keep: ["value"], headers: [] },
  files: world.files,
  nameCopy: (topic) => world.settings["replication.policy"] === undefined ? topic : `east.${topic}`,
  isAtHome: () => !world.hasMoved,
  // The oracles would not know the direction of a further topic after a reversal.
  takesTopics: !isReversible(world.setup),
  deploy: Effect.map(world.clusters.exchangeAcls, () => {
    world.configure(world.settings)
    for (const process of world.liveServices) process.signal("SIGHUP")
  }),
  whileStopped: (work) => whileStopped(world, work),
  note: (text) => world.note(text),
  fail: (violation) => world.fail(violation)
})

const KEY_CODES = new Set(["deleted-keys", "keys-not-compared", "key-mask-changed"])

/** Invariant 34 for deletions. Call it once the topics have caught up. */
export const judgeDeletedKeys = Effect.fnUntraced(function*(world: World) {
  for (let ms = 0; !world.hasMoved && world.site.countUndeleted() > 0; ms += POLL_MS) {
    const findings = (yield* readStatements(world)).flatMap(({ flow }) => flow.failover?.findings ?? [])
    if (findings.some(({ code, subject }) => KEY_CODES.has(code) && subject.name === CUSTOMERS)) return
    if (ms > HEALING_MS) {
      const detail = `${world.site.countUndeleted()} of ${CUSTOMERS}`
      return world.fail({ invariant: 34, rule: "a copy silently keeps deleted keys", detail })
    }
    yield* world.until(() => false, POLL_MS, POLL_MS)
  }
})
