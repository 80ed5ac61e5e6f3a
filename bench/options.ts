/** The command line of the benchmark. */
import { existsSync } from "node:fs"
import { join, resolve } from "node:path"
import { parseArgs } from "node:util"
import { PEERS, type Shape, SHAPES, type Workload } from "./shapes.ts"

const DEFAULT_SHAPES = SHAPES.filter(({ optional }) => !optional)
const namesOf = (shapes: ReadonlyArray<Shape>) => shapes.map(({ name }) => name)

export const HELP = `npm run bench -- [OPTIONS]

Compares onceover with MirrorMaker 2. bench/README.md lists the other benchmarks.

  --shapes NAMES      shapes to run, separated by commas; 16k selects 16k-*, and all selects every shape
                      default: ${namesOf(DEFAULT_SHAPES).join(", ")}
                      others: ${namesOf(SHAPES.filter(({ optional }) => optional)).join(", ")}
  --peers NAMES       mirrors to run (default: ${PEERS.join(",")})
  --rounds N          runs per mirror and shape; the table has their median (default: 3)
  --minutes N         starts no further run after this time (default: no limit)
  --size FACTOR       scales the backlogs, the duration of steady load and the warm-up (default: 1)
  --no-warm-up        skips the runs that warm up the brokers and the mirrors
  --max-warm-up N     starts no further warm-up run of a mirror after N seconds (default: no limit)
  --baseline FOLDER   also runs the onceover of another checkout, which must be set up
  --set KEY=VALUE     sets a flow key for onceover; may be repeated
  --profile FOLDER    writes a V8 CPU profile of each onceover process; select one shape with it
  --source HOST:PORT --target HOST:PORT
                      uses running brokers instead of starting two, which rules out the replicated and the far shapes
  --from FILE         reads the results of an earlier run instead of measuring
  --publish           writes the results into docs/reference/performance.md and bench/tables.md, and redraws the README's chart
`

const selectNames = <A extends string>(option: string, text: string, all: ReadonlyArray<A>) => {
  const selected = text.split(",").flatMap((name) => {
    const exact = all.filter((one) => one === name)
    const matches = exact.length > 0 ? exact : all.filter((one) => name === "all" || one.startsWith(`${name}-`))
    if (matches.length === 0) {
      throw new Error(`--${option} has no ${JSON.stringify(name)}; choose from ${all.join(", ")}`)
    }
    return matches
  })
  return new Set(selected)
}

const parsePositive = (option: string, text: string, whole: boolean): number => {
  const value = Number(text)
  if (value > 0 && (whole ? Number.isInteger(value) : Number.isFinite(value))) return value
  throw new Error(`--${option} must be a positive ${whole ? "whole " : ""}number, not ${JSON.stringify(text)}`)
}

export const parseSetting = (text: string): [string, string] => {
  const at = text.indexOf("=")
  if (at < 1) throw new Error(`--set must be KEY=VALUE, not ${JSON.stringify(text)}`)
  return [text.slice(0, at), text.slice(at + 1)]
}

const scale = ({ load, ...workload }: Workload, size: number): Workload => ({
  ...workload,
  load: load.kind === "backlog"
    ? { ...load, records: Math.ceil(load.records * size) }
    : { ...load, seconds: load.seconds * size }
})

export const parseOptions = (args: ReadonlyArray<string>) => {
  const { values } = parseArgs({
    args: [...args],
    options: {
      shapes: { type: "string", default: namesOf(DEFAULT_SHAPES).join() },
      peers: { type: "string", default: "all" },
      rounds: { type: "string", default: "3" },
      minutes: { type: "string" },
      size: { type: "string", default: "1" },
      "no-warm-up": { type: "boolean", default: false },
      "max-warm-up": { type: "string" },
      baseline: { type: "string" },
      set: { type: "string", multiple: true, default: [] },
      profile: { type: "string" },
      source: { type: "string" },
      target: { type: "string" },
      from: { type: "string" },
      publish: { type: "boolean", default: false },
      help: { type: "boolean", default: false }
    }
  })
  const { baseline, "max-warm-up": maxWarmUp, profile, source, target } = values
  if ((source === undefined) !== (target === undefined)) throw new Error("--source and --target must be given together")
  if (baseline !== undefined && !existsSync(join(baseline, "bin/onceover"))) {
    throw new Error(`--baseline must be a checkout of onceover, but ${baseline} has no bin/onceover`)
  }
  const size = parsePositive("size", values.size, false)
  const names = selectNames("shapes", values.shapes, namesOf(SHAPES))
  const peers = selectNames("peers", values.peers, PEERS)
  return {
    shapes: SHAPES.filter(({ name }) => names.has(name)).map((shape): Shape => ({
      ...shape,
      workload: scale(shape.workload, size),
      peers: shape.peers.filter((peer) => peers.has(peer))
    })).filter((shape) => shape.peers.length > 0),
    rounds: parsePositive("rounds", values.rounds, true),
    minutes: values.minutes === undefined ? Infinity : parsePositive("minutes", values.minutes, false),
    warmUpFactor: values["no-warm-up"] ? 0 : Math.min(1, size),
    maxWarmUpMs: maxWarmUp === undefined ? Infinity : 1000 * parsePositive("max-warm-up", maxWarmUp, false),
    baseline: baseline === undefined ? undefined : resolve(baseline),
    flow: Object.fromEntries(values.set.map(parseSetting)),
    profileFolder: profile === undefined ? undefined : resolve(profile),
    clusters: source === undefined || target === undefined
      ? undefined
      : [{ bootstrap: source }, { bootstrap: target }] as const,
    from: values.from,
    publish: values.publish,
    help: values.help
  }
}

export type Options = ReturnType<typeof parseOptions>
