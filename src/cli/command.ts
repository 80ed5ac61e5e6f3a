/**
 * What a command is, and what commands share to run and to print. Each `*Command.ts` file defines one, and commands.ts lists them.
 *
 * Exit codes: 0 for success, 1 for a run-time failure, 2 for an invalid command line or configuration. Each failure or configuration
 * problem is printed as one line, never as a stack trace.
 */
import { Cause, Effect, Layer, Option, Predicate } from "effect"
import type { Logger as Pino } from "pino"
import type { InitArgumentError } from "../commands/init/init.ts"
import { showProgress } from "../commands/progress.ts"
import type { CommandFailure } from "../commands/session/errors.ts"
import { loadCommandConfig } from "../config/load.ts"
import type { ConfigError } from "../config/problems.ts"
import type { Environment } from "../config/references.ts"
import { findFlow } from "../config/reverseFlow.ts"
import type { ResolvedConfig } from "../config/types.ts"
import type { RequirementsUnmet, ServiceError } from "../flow/errors.ts"
import type { Remedy } from "../flow/findings/finding.ts"
import { toAdvice } from "../flow/findings/remedy.ts"
import { PatternTimeout } from "../util/boundedRegex.ts"
import { escapeControls, escapeDocument, escapeStrings } from "../util/escapeControls.ts"
import { PackageUnavailable } from "../util/lazyRequire.ts"
import { type OptionInfo, type Options, parseFile, suggest, UsageError } from "./arguments.ts"
import { type Audience, type Detail, fitReport } from "./detail.ts"
import { renderAdvice } from "./findingLines.ts"
import { layerLogging, makePino } from "./logging.ts"
import type { OutputError } from "./outputFile.ts"

export interface Screen {
  /** 0 if the terminal has no size, as under `script` and in some containers. */
  readonly rows: () => number
  readonly columns: () => number
  readonly colours: boolean
}

/** The process's inputs and outputs, which tests replace. */
export interface CommandIo<Code = unknown> {
  readonly env: Environment
  readonly out: (text: string) => void
  readonly err: (text: string) => void
  /** Whether standard output and standard error are terminals. */
  readonly terminals: { readonly out: boolean; readonly err: boolean }
  /** The terminal on standard output, or null if there is none. */
  readonly screen: Screen | null
  /** Loads the code that carries out the command. */
  readonly pipeline: Effect.Effect<Code>
  /** Set in a call of the library. It replaces the file, and the program's logger gets the log. */
  readonly programConfig?: ResolvedConfig
  /** Waits for the next request to read the file again. */
  readonly awaitReload?: Effect.Effect<void>
  /** Reports the configured shutdown timeout, in milliseconds. */
  readonly setShutdownTimeout: (ms: number) => void
}

/** What `--help` and the shell completion show. */
export interface CommandInfo {
  readonly argument: string | null
  readonly text: string
  readonly options: Readonly<Record<string, OptionInfo>>
}

/** `all`: the report is not shortened. The parser adds it to every command's arguments. */
export type WithAll<Args> = Args & { readonly all?: true }

export interface CliCommand<Args, Code> extends CommandInfo {
  /** Throws UsageError. */
  parse(options: Options, positionals: ReadonlyArray<string>, name: string): Args
  /** Imports the code that does the work. It is loaded only when a command runs, so --help and usage errors return at once. */
  load?(): Promise<Code>
  /** Returns the exit code. */
  run(args: WithAll<Args>, io: CommandIo<Code>): Effect.Effect<number, ConfigError | UsageError>
}

export const defineCommand = <Args, Code = unknown>(command: CliCommand<Args, Code>): CliCommand<Args, Code> => command

/** Everything that the command line reports without a stack trace. Each line of a message is a separate problem. */
export type CliFailure =
  | CommandFailure
  | RequirementsUnmet
  | ServiceError
  | InitArgumentError
  | UsageError
  | OutputError

export const EXIT_OK = 0
export const EXIT_FAILED = 1
export const EXIT_USAGE = 2

/** Joins a multi-line message into one line. */
const oneLine = (text: string): string =>
  text.split("\n").map((line) => line.trim()).filter((line) => line !== "").join("; ")

/** Prints one line on standard error, and any remedies below it. */
export const printError = (io: CommandIo, message: string, remedies: ReadonlyArray<Remedy> = []): void =>
  io.err(`onceover: ${renderAdvice({ message: escapeControls(message), remedies: escapeStrings(remedies) })}\n`)

/** Prints a command's result. Every string in it is escaped first, so `render` need not do that. */
export const printResult = <A>(io: CommandIo, json: boolean, result: A, render: (result: A) => string): void =>
  io.out(json ? escapeDocument(`${JSON.stringify(result, null, 2)}\n`) : render(escapeStrings(result)))

export const findAudience = ({ all }: WithAll<object>, io: CommandIo): Audience =>
  all === true ? "all" : io.terminals.out ? "terminal" : "pipe"

/** Loads the file, and checks that `--flow` names one of its flows. */
export const loadFile = Effect.fnUntraced(function*(file: string, io: CommandIo, flow: string | null = null) {
  const config = io.programConfig ?? (yield* loadCommandConfig(file, io.env))
  if (flow === null || findFlow(config, flow) !== undefined) return config
  const names = config.flows.map(({ name }) => name)
  return yield* new UsageError({ what: `--flow is "${flow}"; allowed: ${names.join(", ")}${suggest(flow, names)}` })
})

const messageOf = (error: unknown): string =>
  Predicate.hasProperty(error, "message") ? String(error.message) : String(error)

/** Reports a command's failure once: in the service's log, or else on standard error. */
export const reportFailure = (cause: Cause.Cause<{ readonly message: string }>, io: CommandIo, log?: Pino): number => {
  // A signal interrupts this fiber too and never gets here, so any interruption seen here is an internal error.
  const failure = Cause.findErrorOption(cause)
  const advice = Option.isSome(failure) ? toAdvice(failure.value) : null
  if (log === undefined && advice !== null && advice.remedies.length > 0) {
    io.err(`onceover: ${renderAdvice(escapeStrings(advice))}\n`)
    return EXIT_FAILED
  }
  const error = Cause.squash(cause)
  const prefix = error instanceof PatternTimeout || error instanceof PackageUnavailable ? "" : "internal error: "
  const lines = Option.isSome(failure)
    ? failure.value.message.split("\n").filter((line) => line.trim() !== "")
    : [oneLine(prefix + messageOf(error))]
  for (const line of lines) {
    if (log === undefined) printError(io, line)
    else log.fatal(line)
  }
  if (Option.isNone(failure)) log?.debug({ cause: Cause.pretty(cause) }, "stack trace of the internal error")
  return EXIT_FAILED
}

/** Runs a one-shot command. Its log and its progress go to standard error, because standard output is for its report. */
export const runWithLog = (
  work: Effect.Effect<boolean, CliFailure>,
  io: CommandIo,
  { format, level }: ResolvedConfig["log"]
) => {
  const logging = io.programConfig === undefined
    ? layerLogging(makePino({ format, level, fd: 2, isTerminal: io.terminals.err }), level)
    : Layer.empty
  const shown = showProgress((line) => printError(io, line))(work)
  return Effect.matchCause(Effect.provide(shown, logging), {
    onSuccess: (isOk) => isOk ? EXIT_OK : EXIT_FAILED,
    onFailure: (cause) => reportFailure(cause, io)
  })
}

/** How a one-shot command on a file makes its report and prints it. */
export interface Reporter<Request, Code, Report> {
  /** The file's log level applies, unless it is the default. Other commands log only warnings and errors. */
  readonly usesLogLevel?: true
  /** The command may run the flow, which needs shutdown.timeout.ms to stop after a signal. */
  readonly mayRunFlow?: true
  /** The command needs `--flow` unless the file has only one flow. */
  readonly takesOneFlow?: true
  readonly execute: (
    code: Code,
    config: ResolvedConfig,
    request: Request,
    io: CommandIo
  ) => Effect.Effect<Report, CliFailure>
  readonly render: (report: Report, detail: Detail) => string
  /** Replaces the audience, for a report that must not be shortened as usual. */
  readonly chooseAudience?: (usual: Audience, report: Report) => Audience
  /** A runbook has the operator read every row of this report, so it is never cut to two screens. */
  readonly isReadWhole?: (report: Report) => boolean
  /** Decides the exit code. */
  readonly isOk: (report: Report) => boolean
}

interface FlowRequest {
  readonly flow: string | null
}

export interface ReportArgs<Request> {
  readonly file: string
  readonly json: boolean
  readonly request: Request
}

export const runReporter = Effect.fnUntraced(function*<Request extends FlowRequest, Code, Report>(
  args: WithAll<ReportArgs<Request>>,
  io: CommandIo<Code>,
  reporter: Reporter<Request, Code, Report>
) {
  const { file, json, request } = args
  const config = yield* loadFile(file, io, request.flow)
  if (reporter.takesOneFlow === true && request.flow === null && config.flows.length > 1) {
    const names = config.flows.map(({ name }) => name).join(", ")
    return yield* new UsageError({ what: `the file has several flows. Add --flow with one of: ${names}` })
  }
  const work = Effect.gen(function*() {
    const code = yield* io.pipeline
    if (reporter.mayRunFlow === true) io.setShutdownTimeout(config.shutdownTimeoutMs)
    const report = yield* reporter.execute(code, config, request, io)
    const usual = findAudience(args, io)
    const audience = reporter.chooseAudience?.(usual, report) ?? usual
    const mayCut = reporter.isReadWhole?.(report) !== true
    printResult(
      io,
      json,
      report,
      (escaped) => fitReport((detail) => reporter.render(escaped, detail), audience, mayCut)
    )
    return reporter.isOk(report)
  })
  const level = reporter.usesLogLevel === true && config.log.level !== "info" ? config.log.level : "warn"
  return yield* runWithLog(work, io, { ...config.log, level })
})

export interface ReportCommand<Request, Code, Report> extends CommandInfo, Reporter<Request, Code, Report> {
  /** Throws UsageError. */
  readonly parseRequest: (options: Options) => Request
  readonly load: () => Promise<Code>
}

/** The usual command: it takes a file, and prints a report. */
export const defineReportCommand = <Request extends FlowRequest, Code, Report>(
  command: ReportCommand<Request, Code, Report>
): ReportCommand<Request, Code, Report> & CliCommand<ReportArgs<Request>, Code> => ({
  ...command,
  parse: (options, positionals, name) => ({
    file: parseFile(name, positionals),
    json: options.has("json"),
    request: command.parseRequest(options)
  }),
  run: (args, io) => runReporter(args, io, command)
})
