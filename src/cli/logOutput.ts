/**
 * Writes log lines to a file descriptor without waiting for it, and without failing.
 *
 * A line is written at once if the descriptor accepts it, so a crash loses none. Otherwise it waits in a bounded buffer, which
 * drops its oldest lines, because the last ones explain an exit. pino's own destination sleeps on a full pipe, and throws on a full disk.
 */
import { writeSync } from "node:fs"

export const MAX_BUFFERED_BYTES = 1024 * 1024
const RETRY_MS = 20

export class LogOutput {
  readonly #writeSome: (bytes: Buffer) => number
  /** The rest of the line that is being written. It is never dropped, so that every line stays whole. */
  #current: Buffer | undefined
  readonly #waiting: Array<Buffer> = []
  #waitingBytes = 0
  #retry: NodeJS.Timeout | undefined
  #lastErrorCode = ""
  #droppedLines = 0
  #reportedLines = 0
  /** Called once the output works again, if lines were dropped. */
  onRecovered: (droppedLines: number, errorCode: string) => void = () => {}

  /** `writeSome` returns how many bytes it has written, or throws. It must not block. */
  constructor(writeSome: (bytes: Buffer) => number) {
    this.#writeSome = writeSome
  }

  get droppedLines(): number {
    return this.#droppedLines
  }

  /** Whether lines wait for a reader that may only be slow. */
  get awaitsReader(): boolean {
    return this.#current !== undefined && this.#lastErrorCode === "EAGAIN"
  }

  write(line: string): void {
    const bytes = Buffer.from(line)
    this.#waiting.push(bytes)
    this.#waitingBytes += bytes.length
    this.flush()
    while (this.#waitingBytes > MAX_BUFFERED_BYTES) {
      this.#takeOldest()
      this.#droppedLines++
    }
  }

  #takeOldest(): Buffer | undefined {
    const oldest = this.#waiting.shift()
    this.#waitingBytes -= oldest?.length ?? 0
    return oldest
  }

  /** Writes as much as the descriptor accepts now. */
  flush(): void {
    try {
      this.#current ??= this.#takeOldest()
      while (this.#current !== undefined) {
        const written = this.#writeSome(this.#current)
        this.#current = written < this.#current.length ? this.#current.subarray(written) : this.#takeOldest()
      }
    } catch (error) {
      this.#lastErrorCode = (error as NodeJS.ErrnoException).code ?? String(error)
      this.#retry ??= setInterval(() => this.flush(), RETRY_MS).unref()
      return
    }
    clearInterval(this.#retry)
    this.#retry = undefined
    const unreported = this.#droppedLines - this.#reportedLines
    this.#reportedLines = this.#droppedLines
    if (unreported > 0) this.onRecovered(unreported, this.#lastErrorCode)
  }
}

/** The log of `run`. Node makes a pipe or a socket non-blocking when it opens `process.stdout`. */
export const serviceOutput = new LogOutput((bytes) => writeSync(process.stdout.fd, bytes))
