/** The CPU time and memory of a process, from Linux's /proc. */
import { readdirSync, readFileSync, writeFileSync } from "node:fs"

const TICKS_PER_SECOND = 100

/** User and system time of all threads. The process name may contain spaces and brackets, so fields count from its end. */
export const parseCpuSeconds = (stat: string): number => {
  const [user, system] = stat.slice(stat.lastIndexOf(")") + 2).split(" ").slice(11)
  return (Number(user) + Number(system)) / TICKS_PER_SECOND
}

/** The peak resident memory, in units of 10^6 bytes. */
export const parsePeakMb = (status: string): number => Number(/^VmHWM:\s+(\d+) kB/m.exec(status)?.[1]) * 1024 / 1e6

export const cpuSeconds = (pid: number): number => parseCpuSeconds(readFileSync(`/proc/${pid}/stat`, "utf8"))

/** The part of a JVM's CPU time that its compiler threads took. */
export const compilerSeconds = (pid: number): number =>
  readdirSync(`/proc/${pid}/task`).reduce((sum, thread) => {
    try {
      const stat = readFileSync(`/proc/${pid}/task/${thread}/stat`, "utf8")
      return /^\d+ \(C\d Compiler/.test(stat) ? sum + parseCpuSeconds(stat) : sum
    } catch {
      // The thread has ended.
      return sum
    }
  }, 0)

export const peakMb = (pid: number): number => parsePeakMb(readFileSync(`/proc/${pid}/status`, "utf8"))

/** Lowers the peak to the memory that the process has now. See clear_refs in proc(5). */
export const resetPeak = (pid: number): void => writeFileSync(`/proc/${pid}/clear_refs`, "5")
