/** Reads what `status` shows in each process, while the applications go on working. */
import { Effect } from "effect"
import type { CauseStatus } from "../../../src/metrics/summaryStatus.ts"
import { readFlows } from "../healthy/monitor.ts"
import { OTHER_FLOW } from "../healthy/operator.ts"
import type { HealthySite } from "../healthy/site.ts"
import { consume, write } from "../healthy/teams.ts"

/** What one process shows of a flow and its reverse flow. */
export interface Screen {
  readonly name: string
  /** No cause is aimed at this flow, but an outage hits it too. */
  readonly isOtherFlow: boolean
  readonly causes: ReadonlyArray<CauseStatus>
}

const POLL_MS = 5000
const TRAFFIC_MS = 20_000

export const describeCause = ({ code, evidence, headline }: CauseStatus): string =>
  `[${code}] ${headline}: ${evidence?.message}`

const readScreens = Effect.fnUntraced(function*(site: HealthySite) {
  const screens: Array<Screen> = []
  for (const [host, process] of site.services) {
    if (process.code !== null) return yield* Effect.die(new Error(`${host} has ended: ${process.lines.at(-1)}`))
    const flows = yield* readFlows(process)
    for (const isOtherFlow of site.scene.hasOtherFlow ? [false, true] : [false]) {
      const own = flows.filter(({ name }) => (name === OTHER_FLOW.name) === isOtherFlow)
      const causes = own.flatMap(({ summary }) => summary?.causes ?? [])
      screens.push({ name: isOtherFlow ? `${host} (other flow)` : host, isOtherFlow, causes })
    }
  }
  return screens
})

/** Every partition gets a batch, so a cause in any of them has its effect. */
export const work = Effect.fnUntraced(function*(site: HealthySite) {
  if (site.member === null) return
  yield* consume(site)
  for (const at of site.listPartitions("primary")) write(site, at)
})

/** The screens as the transcript last showed them. */
const noted = new WeakMap<HealthySite, Map<string, string>>()

const noteChanges = (site: HealthySite, screens: ReadonlyArray<Screen>): void => {
  const last = noted.getOrInsertComputed(site, () => new Map())
  for (const { causes, name } of screens) {
    const shown = causes.map(({ code, headline }) => `${code} ${headline}`).join()
    if (shown === (last.get(name) ?? "")) continue
    last.set(name, shown)
    if (causes.length === 0) site.note(`${name} shows no cause`)
    for (const [n, cause] of causes.entries()) site.note(`${name} shows cause ${n + 1}: ${describeCause(cause)}`)
  }
}

/** Polls until `isDone` accepts the screens, or for `limitMs`. Returns the last screens. */
export const watchScreens = Effect.fnUntraced(function*(
  site: HealthySite,
  limitMs: number,
  isDone: (screens: ReadonlyArray<Screen>) => boolean
) {
  for (let waitedMs = 0;; waitedMs += POLL_MS) {
    if (waitedMs % TRAFFIC_MS === 0) yield* work(site)
    yield* Effect.sleep(POLL_MS)
    const screens: ReadonlyArray<Screen> = yield* readScreens(site)
    noteChanges(site, screens)
    if (isDone(screens) || waitedMs + POLL_MS >= limitMs) return screens
  }
})
