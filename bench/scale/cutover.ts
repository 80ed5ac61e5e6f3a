/** Times a planned cutover of a deployment. */
import { setTimeout as sleep } from "node:timers/promises"
import { startOnceover } from "../../test/kit/onceover.ts"
import { until } from "../../test/kit/until.ts"
import type { Applications } from "./applications.ts"
import type { Deployment } from "./deployment.ts"

export interface CutoverOptions {
  /** The bin/onceover of another release. */
  readonly program?: string
  readonly env?: Readonly<Record<string, string>>
  /** How long the clients run once `promote` waits for them. */
  readonly clientsRunMs?: number
}

export interface Cutover {
  /** From the stop of the clients until `promote --wait` has exited. */
  readonly seconds: number
  /** The steps that `promote` has announced since that stop. */
  readonly steps: ReadonlyArray<{ readonly step: string; readonly fromSeconds: number }>
}

const TIMEOUT_MS = 300_000
const WATCH_MS = 50

const listSteps = (output: string): ReadonlyArray<string> =>
  [...output.matchAll(/^onceover: flow \S+ (?!still)(.*)/gm)].map(([, step = ""]) => step)

export const timeCutover = async (
  { config }: Deployment,
  applications: Applications,
  { clientsRunMs = 0, ...options }: CutoverOptions = {}
): Promise<Cutover> => {
  // The groups number their commits in the metadata.
  const args = ["promote", "--wait", "10m", "--allow", "commit-metadata"]
  const promote = await startOnceover({ ...options, config, args })
  const tail = () => promote.output().slice(-2_000)
  const isWaiting = () => promote.output().includes("waiting for the clients")
  const hasExited = promote.exited.then(() => true)
  try {
    await applications.during(async () => {
      await until(() => Promise.race([hasExited, isWaiting()]), { timeoutMs: TIMEOUT_MS, what: tail })
      await sleep(clientsRunMs)
    })
    const [stoppedMs, earlier] = [performance.now(), listSteps(promote.output()).length]
    const readSeconds = () => (performance.now() - stoppedMs) / 1000
    const steps: Array<Cutover["steps"][number]> = []
    const watch = setInterval(() => {
      const announced = listSteps(promote.output()).slice(earlier + steps.length)
      steps.push(...announced.map((step) => ({ step, fromSeconds: readSeconds() })))
    }, WATCH_MS)
    const { code } = await promote.exit(TIMEOUT_MS).finally(() => clearInterval(watch))
    if (code !== 0 || !isWaiting()) throw new Error(tail())
    return { seconds: readSeconds(), steps }
  } finally {
    await promote.dispose()
  }
}
