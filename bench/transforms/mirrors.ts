/** Starts the processes of either mirror with the lookup. */
import { writeFileSync } from "node:fs"
import { join } from "node:path"
import { shareMembers } from "../../test/kit/mirrorRun.ts"
import { projectRoot } from "../../test/kit/paths.ts"
import { until } from "../../test/kit/until.ts"
import { compilePlugin, mirrorMaker } from "../peers/mirrorMaker.ts"
import { runInit } from "../peers/onceover.ts"
import type { Job } from "../peers/peer.ts"
import type { Child, Session } from "../session.ts"

export interface LookupMirror {
  readonly targetPrefix: string
  /** Starts this many more processes. */
  readonly start: (processes: number) => Promise<void>
  /** Stops all processes, and returns their output. */
  readonly stop: () => Promise<ReadonlyArray<string>>
}

export const CALLS_LINE = /^calls (\d+)$/m

/** Uses the file that `init` writes, in share mode. `start` returns when the processes have joined the group. */
export const prepareOnceover = async (session: Session, job: Job, settings: object): Promise<LookupMirror> => {
  const { clusters, flows: [written] } = await runInit(session, { checkout: projectRoot, peer: "share" }, job)
  const flow = {
    ...written,
    "group.protocol": "share",
    "group.id": job.name,
    "exactly.once.fallback": "fail",
    transforms: ["lookup"],
    "transforms.lookup.type": "module",
    "transforms.lookup.path": join(import.meta.dirname, "lookup.ts"),
    ...settings
  }
  const children: Array<Child> = []
  const spawnOne = (): Child => {
    const name = session.uniqueName()
    const file = join(session.folder, `${name}.json`)
    writeFileSync(file, JSON.stringify({ clusters, flows: [flow], "instance.id": name, http: { listen: false } }))
    return session.spawn(join(projectRoot, "bin/onceover"), ["run", file])
  }
  return {
    targetPrefix: job.sourcePrefix,
    start: async (processes) => {
      children.push(...Array.from({ length: processes }, spawnOne))
      await until(async () => await shareMembers(session.source, job.name) === children.length, {
        what: () => `${children.length} members: ${children.at(-1)?.output()}`,
        timeoutMs: 120_000,
        everyMs: 250
      })
    },
    stop: () => Promise.all(children.map((child) => child.stop("SIGTERM").then(child.output)))
  }
}

/** One worker suffices, because a partition has only one task. It runs at-least-once, which favors it. */
export const prepareMirrorMaker = (session: Session, job: Job): LookupMirror => {
  const settings = { transforms: "lookup", "transforms.lookup.type": "Lookup" }
  const program = mirrorMaker(session, false, compilePlugin(session, "transforms/Lookup.java"))
  let connector: Awaited<ReturnType<typeof program.start>> | undefined
  return {
    targetPrefix: program.targetPrefix(job),
    start: async () => {
      connector = await program.start({ ...job, connector: settings })
    },
    stop: async () => {
      if (connector === undefined) return []
      const { output, stop } = connector
      await stop()
      await until(() => CALLS_LINE.test(output()), { what: output, timeoutMs: 10_000 }).finally(program.exit)
      return [output()]
    }
  }
}
