/** One run: the start, each fault with its recovery, and the loss of the source. */
import { writeFileSync } from "node:fs"
import { join } from "node:path"
import { setTimeout as sleep } from "node:timers/promises"
import { makeWorkFolder } from "../kit/paths.ts"
import { APPLICATIONS } from "./applications.ts"
import { checkCopies, expectHealed, expectNoticed, expectQuiet, sampleReadyClaims, type Standby } from "./checks.ts"
import { loseSource } from "./disaster.ts"
import type { Fault } from "./faults.ts"
import { Journal, repeat } from "./journal.ts"
import { startPrometheus } from "./prometheus.ts"
import { type Mode, prepareSite, startProcess } from "./site.ts"
import { startWorkload } from "./workload.ts"

const SAMPLE_MS = 2_000

const inject = async (standby: Standby, { begin, lasts }: Fault): Promise<void> => {
  const end = await begin(standby.site)
  standby.journal.log("the fault begins")
  await ("ms" in lasts ? sleep(lasts.ms) : expectNoticed(standby, lasts.alerts))
  await end()
  standby.journal.log("the fault ends")
}

const runPhase = async (standby: Standby, name: string, phase: () => Promise<void>): Promise<void> => {
  const { journal, processes, prometheus, site } = standby
  const sinceMs = Date.now()
  journal.phase = name
  try {
    await phase()
    checkCopies(standby, sinceMs)
    journal.log(`alerts that fired: ${(await prometheus.listFiredSince(sinceMs)).join(", ") || "none"}`)
  } catch (error) {
    journal.check("the phase runs to its end", [String(error)])
  }
  processes.forEach(({ output }, n) => writeFileSync(join(site.folder, `process-${n + 1}.log`), output()))
}

/** The brokers, the service and Prometheus end with this process. */
export const runStandby = async (prometheusProgram: string, faults: ReadonlyArray<Fault>, mode: Mode) => {
  const journal = new Journal()
  const folder = makeWorkFolder("standby")
  journal.log(`logs, status documents and Prometheus's samples are kept in ${folder}`)
  const site = await prepareSite(folder, mode)
  const processes = await Promise.all([startProcess(site), startProcess(site)])
  journal.log(`the service runs in ${(await processes[0].readFlow()).mode} mode`)
  const onError = (error: unknown): void => journal.log(`a client of the test reports ${String(error)}`)
  const workloads = await Promise.all(APPLICATIONS.map((application) => startWorkload(site, application, onError)))
  const prometheus = await startPrometheus(prometheusProgram, folder, processes.map(({ url }) => url))
  const standby = { site, processes, workloads, prometheus, journal }
  const sampler = repeat(() => sampleReadyClaims(standby), SAMPLE_MS, onError)
  for (const [step, fault] of [null, ...faults].entries()) {
    await runPhase(standby, fault?.name ?? "start", async () => {
      if (fault !== null) await inject(standby, fault)
      await expectHealed(standby, step)
      await expectQuiet(standby)
    })
  }
  await runPhase(standby, "source-lost", async () => {
    await sampleReadyClaims(standby)
    await loseSource(standby)
  })
  await sampler.stop()
  await Promise.all([...processes.map(({ dispose }) => dispose()), site.east.stop(), site.west.stop()])
  for (const violation of journal.violations) console.log(`VIOLATED in ${violation}`)
  return { passed: journal.passed, failed: journal.violations.length }
}
