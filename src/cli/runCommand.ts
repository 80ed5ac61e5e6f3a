/** `onceover run`: starts the service, and reads its file again on request. */
import { Effect, Exit } from "effect"
import { loadConfig } from "../config/load.ts"
import { readOffsetStores } from "../config/mm2/offsetStores.ts"
import { parseListen } from "../config/setting.ts"
import type { ResolvedConfig } from "../config/types.ts"
import type { FlowStopped } from "../flow/errors.ts"
import type { HostPort } from "../kafka/wire/settings.ts"
import { isFlowUnchanged, ReloadRejected } from "../service/reload.ts"
import { type Options, parseFile } from "./arguments.ts"
import { type CommandIo, defineCommand, EXIT_OK, reportFailure } from "./command.ts"
import { takeOver } from "./importMm2Command.ts"
import { layerLogging, makePino } from "./logging.ts"

export interface RunArgs {
  readonly file: string
  readonly untilCaughtUp: boolean
  readonly waitsForClusters: boolean
  /** Overrides `http: listen`. */
  readonly listen?: HostPort
}

const parseRun = ({ has, read }: Options, positionals: ReadonlyArray<string>): RunArgs => {
  const file = parseFile("run", positionals)
  const listen = read("listen", "HOST:PORT, with an IPv6 address in brackets", parseListen)
  return {
    file,
    untilCaughtUp: has("until-caught-up"),
    waitsForClusters: has("wait-for-clusters"),
    ...listen && { listen }
  }
}

const load = async () => ({
  runService: (await import("../service/service.ts")).runService,
  importMm2Offsets: (await import("../sync/mirrormaker/importOffsets.ts")).importMm2Offsets
})

type RunCode = Awaited<ReturnType<typeof load>>

/** As at startup, a new or changed flow of a MirrorMaker 2 file must resume where MirrorMaker 2 stopped. */
const importOffsetsOfChangedFlows = Effect.fnUntraced(
  function*(
    { importMm2Offsets }: RunCode,
    before: ResolvedConfig,
    next: ResolvedConfig
  ): Effect.fn.Return<void, FlowStopped | ReloadRejected> {
    const flows = next.flows.filter(({ enabled, name }) => enabled && !isFlowUnchanged(before, next, name))
    const stores = flows.length === 0 ? [] : yield* readOffsetStores(next.path, next.flows)
    if (stores.length === 0) return
    const { deferred: [failed] } = yield* importMm2Offsets({ ...next, flows }, stores)
    if (failed !== undefined) return yield* new ReloadRejected({ what: `flow ${failed.flow}: ${failed.error.message}` })
  }
)

/** Waits for a request to reload, and returns the new configuration. */
const makeReloader = (
  code: RunCode,
  initial: ResolvedConfig,
  io: CommandIo
): Effect.Effect<ResolvedConfig, ReloadRejected> => {
  let current = initial
  let shutdownTimeoutMs = initial.shutdownTimeoutMs
  const reload = Effect.gen(function*() {
    const next = yield* Effect.mapError(
      loadConfig(initial.path, io.env),
      ({ lines }) => new ReloadRejected({ what: lines.join("\n") })
    )
    yield* importOffsetsOfChangedFlows(code, current, next)
    for (const warning of next.warnings) yield* Effect.logWarning(warning)
    // A flow that the reload leaves running keeps its timeout.
    shutdownTimeoutMs = Math.max(shutdownTimeoutMs, next.shutdownTimeoutMs)
    io.setShutdownTimeout(shutdownTimeoutMs)
    current = next
    return next
  })
  return Effect.andThen(
    io.awaitReload ?? Effect.never,
    Effect.mapError(reload, ({ message }) => new ReloadRejected({ what: message }))
  )
}

const OUTAGE_ADVICE = "To stay up until the cluster can be reached, add --wait-for-clusters"

const run = Effect.fnUntraced(function*(args: RunArgs, io: CommandIo<RunCode>) {
  const { file, listen, untilCaughtUp, waitsForClusters } = args
  const override = (loaded: ResolvedConfig): ResolvedConfig => ({ ...loaded, http: listen ?? loaded.http })
  const config = override(yield* loadConfig(file, io.env))
  const log = makePino({ ...config.log, fd: 1, isTerminal: io.terminals.out })
  for (const warning of config.warnings) log.warn(warning)
  io.setShutdownTimeout(config.shutdownTimeoutMs)
  const stores = yield* readOffsetStores(file, config.flows)
  const service = Effect.gen(function*() {
    const code = yield* io.pipeline
    const take = (flows: ResolvedConfig["flows"]) => takeOver(code, { ...config, flows }, stores, log.info.bind(log))
    const deferred = new Set((yield* take(config.flows)).map(({ flow }) => flow))
    const before = Effect.fnUntraced(function*(name: string) {
      if (!deferred.has(name)) return
      const [stillDeferred] = yield* take(config.flows.filter((flow) => flow.name === name))
      if (stillDeferred !== undefined) return yield* Effect.fail(stillDeferred.error)
      deferred.delete(name)
    })
    const nextConfig = Effect.map(makeReloader(code, config, io), override)
    yield* code.runService(config, { untilCaughtUp, waitsForClusters, outageAdvice: OUTAGE_ADVICE, before, nextConfig })
  })
  const exit = yield* Effect.exit(Effect.provide(service, layerLogging(log, config.log.level)))
  return Exit.isSuccess(exit) ? EXIT_OK : reportFailure(exit.cause, io, log)
})

export const runCommand = defineCommand({
  argument: "FILE",
  text: "run all enabled flows until SIGINT or SIGTERM",
  options: {
    "until-caught-up": {
      value: null,
      text: "exit once the records present at startup are mirrored"
    },
    "wait-for-clusters": {
      value: null,
      text: "stay up while a cluster cannot be reached at startup"
    },
    listen: { value: "HOST:PORT", text: "serve HTTP on this address instead of the file's http.listen" }
  },
  parse: parseRun,
  load,
  run
})
