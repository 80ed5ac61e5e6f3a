/** What every run of the drill keeps: its time, its transcript and the invariants that it has broken. */
import type { Clock } from "effect"
import type { Violation } from "./oracle/violation.ts"
import type { Process } from "./process.ts"
import { findPrintedLeak } from "./site/leaks.ts"

export interface Line {
  readonly text: string
  /** From a process's log, which a transcript leaves out. */
  readonly isLog: boolean
}

export class Transcript {
  readonly lines: Array<Line> = []
  /** The first violation of each rule. */
  readonly violations = new Map<string, Violation>()
  protected readonly elapsedMs: () => number
  #count = 0

  constructor(clock: Clock.Clock) {
    const startMs = clock.currentTimeMillisUnsafe()
    this.elapsedMs = () => clock.currentTimeMillisUnsafe() - startMs
  }

  /** A number that is unique in the run. */
  next(): number {
    return ++this.#count
  }

  note(text: string, isLog = false): void {
    this.lines.push({ text: `${(this.elapsedMs() / 1000).toFixed(1).padStart(6)}  ${text}`, isLog })
  }

  fail(violation: Violation): void {
    if (this.violations.has(violation.rule)) return
    this.violations.set(violation.rule, violation)
    this.note(`!! invariant ${violation.invariant}: ${violation.rule}: ${violation.detail}`)
  }

  onLine(process: Process, line: string): void {
    this.note(`    ${process.name}: ${line}`, true)
    if (line.includes("internal error")) this.fail({ invariant: 5, rule: "internal error", detail: line })
    this.onOutput(line)
  }

  onOutput(text: string): void {
    const leak = findPrintedLeak(text)
    if (leak !== null) this.fail(leak)
  }
}
