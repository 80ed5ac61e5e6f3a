/**
 * The process lifecycle: arguments, signals, crashes and the exit code.
 *
 * SIGINT and SIGTERM shut down gracefully: in-flight records are completed or released. The exit code is then 0, or 1 if the
 * command had work to finish. A second signal or a shutdown timeout exits at once with 1. An uncaught error prints one line and exits
 * with 1. SIGHUP makes a continuous `run` read its file again. The exit is explicit because native clients may keep the event loop alive.
 */
import { Cause, Effect, Exit, Fiber, Latch } from "effect"
import { writeFileSync } from "node:fs"
import { Socket } from "node:net"
import type { Environment } from "../config/references.ts"
import { describeUncaught } from "../mirror/transforms/userErrors.ts"
import { escapeControls } from "../util/escapeControls.ts"
import { serviceOutput } from "./logOutput.ts"
import { parseCommandLine } from "./commandLine.ts"
import { EXIT_FAILED } from "./command.ts"
import type { CommandCode } from "./commands.ts"
import { type ProcessIo, program } from "./program.ts"

/** Time for connections and native clients to close, in addition to shutdown.timeout.ms. */
const CLOSING_MS = 20_000
/** How long the service's exit waits for a reader to take its last lines. */
const LAST_LINES_MS = 5_000
const LAST_LINES_POLL_MS = 10
const KEEP_ALIVE_MS = 0x7fff_ffff
const REDELIVERY_NOTE = "unacknowledged records will be redelivered"

const printError = (message: string): void => void process.stderr.write(`onceover: ${escapeControls(message)}\n`)

/** Node writes a profile only on a normal exit, so a profiled process must not use execve. */
const isProfiled = (): boolean =>
  [...process.execArgv, process.env["NODE_OPTIONS"] ?? ""].some((flags) => /--(?:cpu|heap)-prof/.test(flags))

/**
 * Exits even if a native client is still busy. A consumer that cannot leave its group blocks its thread for the session timeout,
 * and process.exit waits for all threads. So, after the other exit handlers have written their output, the process replaces
 * itself with one that only returns the exit code.
 */
const exitImmediately = (code: number): never => {
  if (!isProfiled()) {
    process.once("exit", () => {
      try {
        process.execve?.(process.execPath, [process.execPath, "-e", `process.exit(${code})`], {})
      } catch {
        // Node's permission model may forbid execve. The exit then waits for the threads.
      }
    })
  }
  return process.exit(code)
}

const crash = (error: unknown): never => {
  const message = error instanceof Error ? error.message : String(error)
  printError(`internal error: ${message.split("\n")[0]}`)
  return exitImmediately(EXIT_FAILED)
}

const crashOnUncaught = (error: unknown): never => {
  const inModule = describeUncaught(error)
  if (inModule === null) return crash(error)
  printError(inModule)
  return exitImmediately(EXIT_FAILED)
}

const watchForCrashes = (): void => {
  process.on("uncaughtException", crashOnUncaught)
  process.on("unhandledRejection", crashOnUncaught)
  // No failed write may stop the work. Node's warnings and a transform module's console use these streams too.
  for (const stream of [process.stdout, process.stderr]) stream.on("error", () => {})
}

/** Writes a command's report. `onFailure` gets the first error, after which the rest is discarded. */
const makeReportWriter = (onFailure: (error: NodeJS.ErrnoException) => void): (text: string) => void => {
  const { stdout } = process
  const isStream: boolean = stdout instanceof Socket
  let hasFailed = false
  const fail = (error?: Error | null): void => {
    if (!error || hasFailed) return
    hasFailed = true
    onFailure(error)
  }
  return (text) => {
    if (hasFailed) return
    if (isStream) return void stdout.write(text, fail)
    // Node's stream for a file ignores a partial write, which is how a disk that fills up first shows.
    try {
      writeFileSync(stdout.fd, text)
    } catch (error) {
      fail(error instanceof Error ? error : new Error(String(error)))
    }
  }
}

/** Pipes are written asynchronously, so exiting before they drain would truncate the output, and miss its errors. */
const afterFlush = (end: () => void): void => {
  const { stderr, stdout } = process
  stdout.write("", () => stderr.write("", end))
}

/** Unlike a report, the service's log must not keep it from exiting. */
const afterLastLines = (end: () => void, deadlineMs = performance.now() + LAST_LINES_MS): void => {
  serviceOutput.flush()
  const isWaiting = serviceOutput.awaitsReader || process.stdout.writableLength + process.stderr.writableLength > 0
  if (isWaiting && performance.now() < deadlineMs) setTimeout(afterLastLines, LAST_LINES_POLL_MS, end, deadlineMs)
  else end()
}

/** One Ctrl-C can arrive twice: from the terminal, and forwarded by a parent process. */
const SAME_SIGNAL_MS = 300

/** The first signal interrupts the command. `stopMs` is read only then, because it comes from the loaded configuration. */
const watchForSignals = (fiber: Fiber.Fiber<number>, stopMs: () => number, exitCode: () => number | null): void => {
  let stoppingSince: number | null = null
  const stop = (): void => {
    const code = exitCode()
    if (code !== null) process.exit(code)
    if (stoppingSince !== null) {
      if (performance.now() - stoppingSince < SAME_SIGNAL_MS) return
      printError(`stopped by a second signal; ${REDELIVERY_NOTE}`)
      exitImmediately(EXIT_FAILED)
    }
    stoppingSince = performance.now()
    // Every finalizer should have its own timeout. This timer covers any that does not.
    setTimeout(() => {
      printError(`shutdown timed out; ${REDELIVERY_NOTE}`)
      exitImmediately(EXIT_FAILED)
    }, stopMs() + CLOSING_MS).unref()
    Effect.runFork(Fiber.interrupt(fiber))
  }
  process.on("SIGINT", stop)
  process.on("SIGTERM", stop)
}

/** True if the command runs until it is stopped. Interrupting any other command is a failure. */
const runsUntilStopped = (line: ReturnType<typeof parseCommandLine>): boolean =>
  "command" in line && (line.command === "run" ? !line.untilCaughtUp : line.command === "status" && line.watch)

/** Runs a command line and exits the process. Tests pass their own `pipeline`. */
export const runProcess = (
  args: ReadonlyArray<string>,
  env: Environment,
  pipeline: Effect.Effect<CommandCode>
): void => {
  /** null while the command is running. */
  let exitCode: number | null = null
  const line = parseCommandLine(args)
  const isService = "command" in line && line.command === "run"
  watchForCrashes()
  let isOutputLost = false
  const writeReport = makeReportWriter(({ code, message }) => {
    // A closed pipe (`onceover status | head`) is not a failure.
    isOutputLost = code !== "EPIPE"
    if (isOutputLost) printError(`standard output could not be written: ${message}`)
    // Any other command finishes its work first.
    if (runsUntilStopped(line)) process.exit(isOutputLost ? EXIT_FAILED : 0)
  })
  const withOutput = (code: number): number => code === 0 && isOutputLost ? EXIT_FAILED : code
  /** null unless the service is running. Only the service uses native clients. */
  let stopMs: number | null = null
  const hangup = Latch.makeUnsafe()
  const io: ProcessIo = {
    env,
    pipeline,
    awaitReload: Effect.andThen(hangup.await, Effect.asVoid(hangup.close)),
    out: isService ? (text) => void process.stdout.write(text) : writeReport,
    err: (text) => void process.stderr.write(text),
    screen: process.stdout.isTTY === true
      ? {
        rows: () => process.stdout.rows,
        columns: () => process.stdout.columns,
        colours: env["NO_COLOR"] === undefined || env["NO_COLOR"] === ""
      }
      : null,
    terminals: { out: process.stdout.isTTY === true, err: process.stderr.isTTY === true },
    setShutdownTimeout: (ms) => {
      stopMs = ms
    }
  }
  if (isService && !line.untilCaughtUp) {
    process.on("SIGHUP", () => hangup.openUnsafe())
  }
  const fiber = Effect.runFork(program(line, io))
  watchForSignals(fiber, () => stopMs ?? 0, () => exitCode === null ? null : withOutput(exitCode))
  // This timer keeps an idle service alive when the event loop has nothing else to do.
  setInterval(() => {}, KEEP_ALIVE_MS)
  fiber.addObserver((exit) => {
    const end = (code: number): void => {
      exitCode = code
      const afterOutput = isService ? afterLastLines : afterFlush
      afterOutput(() => stopMs === null ? process.exit(withOutput(code)) : exitImmediately(code))
    }
    if (Exit.isSuccess(exit)) end(exit.value)
    else if (Cause.hasInterruptsOnly(exit.cause)) {
      if (runsUntilStopped(line)) return end(0)
      const advice = "command" in line && line.command === "promote" ? "; run it again before you move the clients" : ""
      printError(`interrupted before the command finished${advice}`)
      end(EXIT_FAILED)
    } else crash(Cause.squash(exit.cause))
  })
}
