import { performance } from "node:perf_hooks"

const PERIOD_MS = 30_000
const FULL_LOAD = 0.9

/** Measures how much of the time the process's one thread is busy, and not waiting for the network. Call `isFull` regularly. */
export class ThreadLoad {
  #start: { readonly wallMs: number; readonly busyMs: number } | null = null
  #load = 0

  /** Whether the thread had next to no idle time in the last whole period. A burst does not count. */
  isFull(wallMs: number): boolean {
    if (this.#start === null || wallMs - this.#start.wallMs >= PERIOD_MS) {
      const busyMs = performance.eventLoopUtilization().active
      if (this.#start !== null) this.#load = (busyMs - this.#start.busyMs) / (wallMs - this.#start.wallMs)
      this.#start = { wallMs, busyMs }
    }
    return this.#load >= FULL_LOAD
  }
}
