/** Prints the course of a run and counts its checks. A violation does not end the run. */
import { until } from "../kit/until.ts"

/** A safety net: every lease, session and backoff is shorter. */
const TIMEOUT_MS = 150_000

export class Journal {
  readonly violations: Array<string> = []
  passed = 0
  phase = "start"

  log(message: string): void {
    console.log(`${new Date().toISOString().slice(11, 19)} ${this.phase}: ${message}`)
  }

  check(claim: string, problems: ReadonlyArray<string>): void {
    if (problems.length === 0) {
      this.passed++
      return this.log(`ok: ${claim}`)
    }
    const violation = `${claim}: ${problems.slice(0, 5).join("; ")} (${problems.length} in all)`
    this.violations.push(`${this.phase}: ${violation}`)
    this.log(`VIOLATED: ${violation}`)
  }

  /** Waits until `listProblems` returns none. */
  async eventually(claim: string, listProblems: () => Promise<ReadonlyArray<string>> | ReadonlyArray<string>) {
    const startMs = Date.now()
    let problems: ReadonlyArray<string> = []
    const holds = async (): Promise<boolean> => {
      problems = await Promise.try(listProblems).catch((error: unknown) => [String(error)])
      return problems.length === 0
    }
    await until(holds, { what: claim, timeoutMs: TIMEOUT_MS, everyMs: 1_000 }).catch(() => undefined)
    this.check(`${claim} (waited ${Math.round((Date.now() - startMs) / 1000)} s)`, problems)
  }
}

/** Repeats a step until `stop` is called. */
export const repeat = (step: () => Promise<unknown>, pauseMs: number, onError: (error: unknown) => void) => {
  let isRunning = true
  const stepOnce = async (): Promise<boolean> => {
    if (isRunning) await step().catch(onError)
    return !isRunning
  }
  const ended = until(stepOnce, { what: "the stop", timeoutMs: Infinity, everyMs: pauseMs })
  return {
    stop: async (): Promise<void> => {
      isRunning = false
      await ended
    }
  }
}
