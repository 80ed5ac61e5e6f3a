/** onceover as its users start it: `bin/onceover run FILE`, with the file that `onceover init` writes. Each run is a reload. */
import { execFile } from "node:child_process"
import { readFileSync, writeFileSync } from "node:fs"
import { join } from "node:path"
import { promisify } from "node:util"
import { parse } from "yaml"
import { PROVENANCE_HEADER } from "../../src/topics/provenanceHeader.ts"
import { startRegistry } from "../../test/kit/registry.ts"
import type { Child, Session } from "../session.ts"
import type { Peer, Variant } from "../shapes.ts"
import type { Job, Mirror, Program } from "./peer.ts"

export interface OnceoverOptions {
  readonly checkout: string
  readonly peer: Exclude<Peer, "mm2" | "mm2-eos">
  /** Extra flow settings. */
  readonly flow: Readonly<Record<string, string>>
  /** The folder for V8 CPU profiles, if they are wanted. */
  readonly profileFolder: string | undefined
}

const SETTINGS: Readonly<Record<OnceoverOptions["peer"], object>> = {
  share: { "group.protocol": "share" },
  consumer: { "group.protocol": "consumer" },
  equal: {},
  "at-least-once": { "group.protocol": "consumer", "delivery.guarantee": "at-least-once" }
}

const VARIANTS: Partial<Record<Variant, { readonly flow: object; readonly header?: string }>> = {
  provenance: { flow: { "provenance.header.enabled": true }, header: PROVENANCE_HEADER },
  "6000-records": { flow: { "transaction.max.records": 6_000 } },
  "1-ms": { flow: { "transaction.max.latency.ms": 1 } },
  "10-ms": { flow: { "transaction.max.latency.ms": 10 } },
  "25-ms": { flow: { "transaction.max.latency.ms": 25 } },
  header: {
    flow: {
      transforms: ["origin"],
      "transforms.origin.type": "InsertHeader",
      "transforms.origin.header": "origin",
      "transforms.origin.value.literal": "east"
    },
    header: "origin"
  },
  "preserve-ids": { flow: { "schemas.mode": "preserve-ids" } },
  "translate-ids": { flow: { "schemas.mode": "translate-ids" } }
}

const TRANSLATED_SCHEMA_ID = 700

/** Two registry doubles, if the records have a schema id. The source's has their schema. */
const startRegistries = async ({ sourcePrefix, variant, workload: { load } }: Job) => {
  if (load.kind !== "backlog" || load.schemaId === undefined || !variant.endsWith("-ids")) return undefined
  const [source, target] = await Promise.all([startRegistry(), startRegistry()])
  source.add(`${sourcePrefix}0-value`, { schemaType: "JSON", schema: `{"type":"object"}` }, { id: load.schemaId })
  target.nextId = TRANSLATED_SCHEMA_ID
  const schemaId = { source: load.schemaId, target: variant === "translate-ids" ? target.nextId : load.schemaId }
  return { source, target, schemaId }
}

interface ConfigFile {
  readonly clusters: Readonly<Record<string, object>>
  readonly flows: readonly [object]
}

export const runInit = async (
  session: Session,
  { checkout, peer }: Pick<OnceoverOptions, "checkout" | "peer">,
  job: Pick<Job, "name" | "source" | "sourcePrefix" | "target"> & Partial<Job>
): Promise<ConfigFile> => {
  const file = join(session.folder, `${job.name}.yaml`)
  const clientFile = join(session.folder, `${job.name}.properties`)
  writeFileSync(clientFile, Object.entries(job.security ?? {}).map(([key, value]) => `${key}=${value}\n`).join(""))
  await promisify(execFile)(join(checkout, "bin/onceover"), [
    "init",
    "--for=migration",
    `--source=${job.source}`,
    `--target=${job.target}`,
    ...job.security === undefined ? [] : [`--source-config=${clientFile}`, `--target-config=${clientFile}`],
    `--source-alias=${job.name}`,
    "--target-alias=target",
    `--topic=${job.sourcePrefix}0`,
    `--offsets=${peer === "equal" ? "equal" : "translated"}`,
    `--out=${file}`
  ], { timeout: 60_000 })
  return parse(readFileSync(file, "utf8")) as ConfigFile
}

/** A process needs a flow. Between runs it has this one, which selects nothing. */
const makeIdleFile = (session: Session): ConfigFile => {
  const name = session.uniqueName()
  return {
    clusters: {
      [name]: { "bootstrap.servers": session.source.bootstrap },
      target: { "bootstrap.servers": session.target.bootstrap }
    },
    flows: [{ source: name, target: "target", topics: [name], "sync.group.offsets.enabled": false }]
  }
}

export const onceover = (session: Session, options: OnceoverOptions): Program => {
  const { checkout, peer, profileFolder } = options
  const file = join(session.folder, `${session.uniqueName()}.json`)
  const idleFile = makeIdleFile(session)
  let child: Child | undefined

  /** Returns once the flow of the previous file has stopped. */
  const run = async (config: ConfigFile): Promise<Child> => {
    writeFileSync(file, JSON.stringify({ ...config, http: { listen: false } }))
    if (child?.running() === true) {
      process.kill(child.pid, "SIGHUP")
      await child.nextLine(".*reloaded ")
      return child
    }
    const env = profileFolder === undefined
      ? {}
      : {
        NODE_OPTIONS: `--cpu-prof --cpu-prof-dir=${JSON.stringify(profileFolder)} --cpu-prof-name=${peer}.cpuprofile`
      }
    return child = session.spawn(join(checkout, "bin/onceover"), ["run", file], env)
  }

  const start = async (job: Job): Promise<Mirror> => {
    const variant = VARIANTS[job.variant]
    const registries = await startRegistries(job)
    const { clusters, flows: [flow] } = await runInit(session, options, job)
    const service = await run({
      clusters: {
        [job.name]: { ...clusters[job.name], "schema.registry.url": registries?.source.url },
        target: { ...clusters["target"], "schema.registry.url": registries?.target.url }
      },
      flows: [{
        ...flow,
        topics: [`${job.sourcePrefix}[0-9]+`],
        ...SETTINGS[peer],
        ...variant?.flow,
        ...options.flow
      }]
    })
    return {
      ...service,
      expected: { header: variant?.header, schemaId: registries?.schemaId },
      stop: async () => {
        if (service.running()) await run(idleFile)
        await Promise.all([registries?.source.stop(), registries?.target.stop()])
      }
    }
  }

  return { targetPrefix: ({ sourcePrefix }) => sourcePrefix, start, exit: async () => await child?.stop("SIGTERM") }
}
