import { assert, describe, it } from "vitest"
import { cpuSeconds, parseCpuSeconds, parsePeakMb, peakMb } from "../../bench/proc.ts"

/** Fields 3 to 22 of proc(5), with utime 700 and stime 50. */
const fields = "S 42 1 1 0 -1 4194304 10 20 30 40 700 50 6 4 20 0 11 0 5000"

describe("/proc", () => {
  it.each(["node", "a) S 99 (b c"])("adds the user and system time of a process named %j", (name) => {
    assert.strictEqual(parseCpuSeconds(`1234 (${name}) ${fields}`), 7.5)
  })

  it("reports peak resident memory in units of a million bytes", () => {
    assert.strictEqual(
      parsePeakMb("Name:\tnode\nVmPeak:\t  999999 kB\nVmHWM:\t  200000 kB\nVmRSS:\t  100000 kB\n"),
      204.8
    )
  })

  it.runIf(process.platform === "linux")("reads a running process", () => {
    assert.isAbove(cpuSeconds(process.pid), 0)
    assert.isAbove(peakMb(process.pid), 10)
  })
})
