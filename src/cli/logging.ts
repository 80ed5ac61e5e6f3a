/**
 * Sends Effect's log to pino: one JSON object per line, or readable text on a terminal.
 *
 * A field named like a secret setting is redacted. An error is logged as its
 * message, without Effect's internal fields.
 */
import { Cause, Context, Layer, Logger, type LogLevel as EffectLevel, References } from "effect"
import { type DestinationStream, type Logger as Pino, pino } from "pino"
import { prettyFactory } from "pino-pretty"
import type { LogFormat, LogLevel } from "../config/types.ts"
import { makeSeries } from "../metrics/series.ts"
import { escapeControls, escapeStrings } from "../util/escapeControls.ts"
import { pluralize } from "../util/plural.ts"
import { isSecretSetting } from "../kafka/wire/settings.ts"
import { serviceOutput } from "./logOutput.ts"

const METHOD = { Fatal: "fatal", Error: "error", Warn: "warn", Info: "info", Debug: "debug", Trace: "trace" } as const
const MINIMUM = {
  trace: "Trace",
  debug: "Debug",
  info: "Info",
  warn: "Warn",
  error: "Error",
  fatal: "Fatal"
} as const satisfies Record<LogLevel, EffectLevel.LogLevel>

const MAX_DEPTH = 5

/** Converts a field to a loggable value and redacts its secrets. */
const sanitize = (value: unknown, depth: number): unknown => {
  if (value instanceof Error) return value.message
  if (typeof value === "bigint") return value.toString()
  if (typeof value !== "object" || value === null || depth > MAX_DEPTH) return value
  if (value instanceof Map) return sanitize(Object.fromEntries(value), depth)
  if (Array.isArray(value)) return value.map((item: unknown) => sanitize(item, depth + 1))
  if (Object.getPrototypeOf(value) !== Object.prototype && Object.getPrototypeOf(value) !== null) return value
  return Object.fromEntries(
    Object.entries(value).map(([key, inner]) => [key, isSecretSetting(key) ? "<redacted>" : sanitize(inner, depth + 1)])
  )
}

/** Adapts pino as an Effect logger. Strings and errors form the message, and objects become fields. */
const toPino = (log: Pino): Logger.Logger<unknown, void> =>
  Logger.make(({ cause, fiber, logLevel, message }) => {
    if (logLevel === "All" || logLevel === "None") return
    const parts: ReadonlyArray<unknown> = Array.isArray(message) ? message : [message]
    const isFields = (part: unknown): part is object =>
      typeof part === "object" && part !== null && !(part instanceof Error)
    const fields = {
      ...fiber.getRef(References.CurrentLogAnnotations),
      ...Object.assign({}, ...parts.filter(isFields)) as object
    }
    const causeField = cause.reasons.length > 0 ? { cause: Cause.pretty(cause) } : {}
    const text = parts.filter((part) => !isFields(part)).map((part) =>
      part instanceof Error ? part.message : String(part)
    ).join(" ")
    log[METHOD[logLevel]]({ ...sanitize(fields, 0) as object, ...causeField }, text)
  })

export interface LogOptions {
  readonly level: LogLevel
  readonly format: LogFormat
  /** 1 is standard output, for the service. 2 is standard error, for commands that print their result on standard output. */
  readonly fd: 1 | 2
  readonly isTerminal: boolean
}

const isPretty = ({ format, isTerminal }: LogOptions): boolean =>
  format === "pretty" || (format === "auto" && isTerminal)

const withFormat = (options: LogOptions, output: DestinationStream): DestinationStream => {
  if (!isPretty(options)) return output
  const prettify = prettyFactory({
    colorize: options.isTerminal,
    ignore: "pid,hostname",
    translateTime: "SYS:HH:MM:ss.l",
    singleLine: true,
    // By default, fields named "error" or "err" are spread over several lines.
    errorLikeObjectKeys: []
  })
  return { write: (line) => output.write(prettify(line)) }
}

/** JSON leaves DEL, C1 controls and bidirectional overrides unescaped. A parser still reads the original values. */
const escapeJsonLine = (line: string): string => `${escapeControls(line.trimEnd())}\n`

/** pino-pretty parses each line again, so the values themselves must be escaped. */
const escapeValues = (line: string): string => `${JSON.stringify(escapeStrings<unknown>(JSON.parse(line)))}\n`

export const logTo = (options: LogOptions, output: DestinationStream): Pino =>
  pino({
    level: options.level,
    base: { pid: process.pid },
    hooks: { streamWrite: isPretty(options) ? escapeValues : escapeJsonLine }
  }, withFormat(options, output))

/** A command waits for a slow reader, but the service goes on whatever happens to its output. */
export const makePino = (options: LogOptions): Pino => {
  if (options.fd === 2) return logTo(options, pino.destination({ dest: 2, sync: true }))
  const log = logTo(options, serviceOutput)
  makeSeries(Context.empty()).observedCounter(
    "onceover_log_lines_dropped_total",
    "Log lines that standard output did not accept.",
    {},
    () => serviceOutput.droppedLines
  )
  serviceOutput.onRecovered = (lines, code) => {
    const cause = code === "EAGAIN" ? "was not read fast enough" : `could not be written (${code})`
    log.error(`dropped ${pluralize(lines, "earlier log line")}, because standard output ${cause}`)
  }
  return log
}

/** Replaces Effect's default logger with `log`. */
export const layerLogging = (log: Pino, level: LogLevel): Layer.Layer<never> =>
  Layer.merge(Logger.layer([toPino(log)]), Layer.succeed(References.MinimumLogLevel, MINIMUM[level]))
