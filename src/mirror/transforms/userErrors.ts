/**
 * Describes what a user's code throws. Its message may quote a record, as that of JSON.parse does. A running flow therefore passes on
 * only a summary, which any status may show, and writes the message to the log only with `errors.deadletterqueue.content: record`.
 */
import { Predicate } from "effect"
import { inspect } from "node:util"
import { partitionNameOf } from "../../kafka/wire/partitionName.ts"
import type { Log } from "../../util/log.ts"
import { FAILURE_LINES, limitLines, type LogLimit } from "../../util/logLimit.ts"
import { isRetriable } from "./chain.ts"
import type { MirrorRecord } from "./transform.ts"

const MAX_CAUSES = 4

/** A user's code may throw any value, such as a plain object. */
const requestsRetry = (thrown: unknown): boolean =>
  isRetriable(thrown) || (Predicate.hasProperty(thrown, "retriable") && thrown.retriable === true)

const readText = (thrown: unknown, field: string): string =>
  Predicate.hasProperty(thrown, field) && typeof thrown[field] === "string" ? thrown[field] : ""

/** The thrown value, followed by its causes. */
const listCauses = (thrown: unknown, limit = MAX_CAUSES): ReadonlyArray<unknown> =>
  limit > 0 && Predicate.hasProperty(thrown, "cause") && thrown.cause !== undefined
    ? [thrown, ...listCauses(thrown.cause, limit - 1)]
    : [thrown]

/** A plain object's `name` may be data, and a class that extends Error often leaves it at "Error". */
const findClassName = (thrown: unknown): string => {
  if (!(thrown instanceof Error)) return readText(thrown, "_tag") || `thrown ${typeof thrown}`
  return thrown.name === "Error" ? thrown.constructor.name || thrown.name : thrown.name
}

/** A tagged error of Effect, or a plain object, often has fields in place of a message. */
const describeOne = (thrown: unknown): string => {
  if (!Predicate.isObject(thrown)) return String(thrown)
  const message = readText(thrown, "message")
  if (message !== "") return message
  const fields = Object.entries(thrown).filter(([key]) =>
    !["_tag", "cause", "name"].includes(key) && !key.startsWith("~")
  )
  const shown = fields.length === 0 ? "" : ` ${inspect(Object.fromEntries(fields), { breakLength: Infinity })}`
  return findClassName(thrown) + shown
}

/** The message, with those of its causes that it does not repeat. */
export const describeThrown = (thrown: unknown): string =>
  listCauses(thrown).map(describeOne).reduce((text, cause) => text.includes(cause) ? text : `${text}: ${cause}`)

const FRAME = /^\s+at (?!.*(?:node:|node_modules)).*[/\\]([\w.-]+\.[cm]?[jt]s:\d+):\d+\)?$/m

/** The file and line of the first stack frame outside Node and the installed packages. */
const findLine = (thrown: unknown): string | undefined =>
  FRAME.exec(readText(thrown, "stack").replace(readText(thrown, "message"), ""))?.[1]

/** Has only what the code's author has written: class names, codes such as ECONNREFUSED, and a line number. */
const summarizeThrown = (thrown: unknown): string => {
  const line = findLine(thrown)
  return listCauses(thrown).map((one, n) => {
    const code = one instanceof Error ? /^[A-Z_]+$/.exec(readText(one, "code"))?.[0] : undefined
    return [findClassName(one), code, n === 0 && line !== undefined && `at ${line}`].filter(Boolean).join(" ")
  }).join(", caused by ")
}

const IN_LOG = "(the log has its message)"
const LEFT_OUT = "(the log has the messages of earlier errors)"
const WITHHELD = "(its message is not shown, because it may quote the record)"

/** What a user's transform has thrown, under the same name. Its message may be a summary. */
export class UserCodeError extends Error {
  readonly retriable: boolean
  readonly #thrown: unknown
  readonly #whereToLook: string | undefined
  #message: string | undefined

  /** With `whereToLook`, the message is a summary that ends with it. */
  constructor(thrown: unknown, whereToLook?: string) {
    super()
    this.#whereToLook = whereToLook
    this.name = thrown instanceof Error ? thrown.name : "Error"
    this.retriable = requestsRetry(thrown)
    this.#thrown = thrown
  }

  /** A summary needs the formatted stack, which is slow. Few messages are read when every record fails. */
  override get message(): string {
    return this.#message ??= this.#whereToLook === undefined
      ? describeThrown(this.#thrown)
      : `${this.summarize()} ${this.#whereToLook}`
  }

  unwrap(): unknown {
    return this.#thrown
  }

  summarize(): string {
    return summarizeThrown(this.#thrown)
  }

  /** Both may quote the record. */
  reveal(): Pick<Error, "message" | "stack"> {
    return { message: describeThrown(this.#thrown), stack: readText(this.#thrown, "stack") }
  }
}

/** After its last retry, a user's error is the cause of another one. */
const findUserError = (error: unknown): UserCodeError | undefined =>
  listCauses(error).find((one) => one instanceof UserCodeError)

/** For a dead-letter record that contains the source's record anyway. */
export const revealError = (error: Error): Pick<Error, "message" | "stack"> => findUserError(error)?.reveal() ?? error

/** For the program that embeds a flow: what its own code has thrown, if that has caused the error. Otherwise the error itself. */
export const unwrapThrown = (error: unknown): unknown => {
  const wrapped = findUserError(error)
  return wrapped === undefined ? error : wrapped.unwrap()
}

/** For the part of a command's report that may be stored on the target. */
export const summarizeError = (error: Error): string => findUserError(error)?.summarize() ?? error.message

/** Converts what a transform throws on a record or, with null, while it is opened. */
export type WrapThrown = (thrown: unknown, record: MirrorRecord | null) => UserCodeError

/** For commands, which print to the terminal of an operator who can read the source anyway. */
export const showThrown: WrapThrown = (thrown) => new UserCodeError(thrown)

export interface ErrorLog {
  readonly log: Log
  /** False if the log must not quote a record. */
  readonly mayQuoteRecords: boolean
  readonly nowMs: () => number
}

/** Every record fails again and again while a service is down. */
const RETRY_LINES: LogLimit = { lines: 1, intervalMs: 10_000 }

/** For running flows. */
export const concealThrown = (transform: string, { log, mayQuoteRecords, nowMs }: ErrorLog): WrapThrown => {
  const admitRetry = limitLines(RETRY_LINES)
  const admitFailure = limitLines(FAILURE_LINES)
  return (thrown, record) => {
    if (!mayQuoteRecords && record !== null) return new UserCodeError(thrown, WITHHELD)
    const isRetry = requestsRetry(thrown)
    const end = record === null ? "" : isRetry ? admitRetry(nowMs()) : admitFailure(nowMs())
    if (end !== null) {
      const where = record === null ? "" : ` on source offset ${record.offset} for ${partitionNameOf(record)}`
      log("warn", `transform "${transform}" threw an error${where}: ${describeThrown(thrown)}${end}`)
    }
    // The message of a retry stays the same, because a blocked partition reports each change.
    return new UserCodeError(thrown, end !== null || isRetry ? IN_LOG : LEFT_OUT)
  }
}

/** The modules of this process, by path, and whether their errors may be printed. Node never unloads a module. */
const loadedModules = new Map<string, boolean>()

export const registerModule = (path: string, mayQuoteRecords: boolean): void =>
  void loadedModules.set(path, mayQuoteRecords && loadedModules.get(path) !== false)

/** Describes an error that no code has caught, or returns null if the process has no module that could have caused it. */
export const describeUncaught = (thrown: unknown): string | null => {
  if (loadedModules.size === 0) return null
  const mayQuote = loadedModules.values().every(Boolean)
  const what = mayQuote
    ? `${findClassName(thrown)}: ${describeThrown(thrown)}`
    : `${summarizeThrown(thrown)} ${WITHHELD}`
  const paths = [...loadedModules.keys()].join(" and ")
  return `an error was not caught: ${what}. Check ${paths} for a missing await, or a callback that throws`
}
