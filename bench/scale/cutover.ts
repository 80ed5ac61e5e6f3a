/** Times a planned cutover of a deployment. */
import { sum } from "../../src/util/sum.ts"
import { startOnceover } from "../../test/kit/onceover.ts"
import { until } from "../../test/kit/until.ts"
import { type TimedStep, timeSteps } from "../promotionSteps.ts"
import type { Applications } from "./applications.ts"
import type { Deployment } from "./deployment.ts"

export interface CutoverOptions {
  /** The bin/onceover of another release. */
  readonly program?: string
  /** Is called once `promote` waits for the clients, which run until it returns. */
  readonly untilStop?: () => Promise<void>
}

export interface Cutover {
  /** From the stop of the clients until `promote --wait` has exited. */
  readonly seconds: number
  /** Of the command and the service in that time, with both clusters. */
  readonly requests: number
  readonly bytes: number
  /** The steps that `promote` has announced since that stop. */
  readonly steps: ReadonlyArray<TimedStep>
}

const TIMEOUT_MS = 300_000

export const timeCutover = async (
  { config, meter }: Deployment,
  applications: Applications,
  { untilStop, ...options }: CutoverOptions = {}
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
      await untilStop?.()
    })
    meter.reset()
    const { result: { code }, seconds, steps } = await timeSteps(() => promote.output(), promote.exit(TIMEOUT_MS))
    if (code !== 0 || !isWaiting()) throw new Error(tail())
    const apis = [...meter.apis.values()]
    const [requests, bytes] = [sum(apis.map((api) => api.requests)), sum(apis.map((api) => api.bytes))]
    return { seconds, requests, bytes, steps }
  } finally {
    await promote.dispose()
  }
}
