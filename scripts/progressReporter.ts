/** A vitest reporter that prints a line for each tenth of the files, and at least one a minute. */
import type { Reporter, TestModule, TestSpecification } from "vitest/node"

const MAX_SILENCE_MS = 60_000

export default class ProgressReporter implements Reporter {
  private total = 0
  private done = 0
  private failed = 0
  private startedAtMs = 0
  private timer: NodeJS.Timeout | undefined

  onTestRunStart(specifications: ReadonlyArray<TestSpecification>): void {
    this.total = specifications.length
    this.startedAtMs = Date.now()
    this.timer = setInterval(() => this.print(), MAX_SILENCE_MS).unref()
  }

  onTestModuleEnd(file: TestModule): void {
    const tenthsBefore = this.countTenths()
    this.done++
    if (!file.ok()) this.failed++
    if (this.countTenths() > tenthsBefore) this.print()
  }

  onTestRunEnd(): void {
    clearInterval(this.timer)
  }

  private countTenths(): number {
    return Math.floor(10 * this.done / this.total)
  }

  private print(): void {
    const seconds = Math.round((Date.now() - this.startedAtMs) / 1000)
    const failures = this.failed === 0 ? "" : `, ${this.failed} with failures`
    console.log(`${String(seconds).padStart(5)} s  ${this.done} of ${this.total} files${failures}`)
    this.timer?.refresh()
  }
}
