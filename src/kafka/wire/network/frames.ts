/**
 * Reads and writes Kafka's size-prefixed frames with as little copying as possible.
 *
 * A large response is read directly into its own buffer, which the caller may modify; only its first bytes, and small
 * responses, are copied. Large parts of a request are written from where they are, usually the fetch response that
 * delivered them, and that buffer is pinned meanwhile (util/bufferPool.ts).
 */
import type { Socket } from "node:net"
import { ProtocolError } from "../protocol/bytes.ts"
import { bufferPool } from "../../../util/bufferPool.ts"

const SIZE_BYTES = 4
/**
 * The most memory that a declared size alone can reserve; a larger response's buffer grows as data arrives. This fits a
 * default fetch of 8 MiB plus its metadata.
 */
const RESERVED_BYTES = (8 * 1024 + 512) * 1024

/** The read size between responses. It covers a small response, or the start of a large one. */
const SCRATCH_BYTES = 16 * 1024

/** Alert or handshake, TLS 1.0 to 1.3; as a size it would be above 350 MB. */
const isTlsRecord = (size: Buffer): boolean =>
  (size[0] === 0x15 || size[0] === 0x16) && size[1] === 0x03 && (size[2] as number) <= 0x04

/** Hints for the operator if a size prefix is really the start of another protocol's reply. */
const OTHER_PROTOCOLS: Readonly<Record<string, string>> = { "HTTP": "it speaks HTTP", "SSH-": "it speaks SSH" }

/** Assembles the responses of one connection. It cannot be used after a failure. */
export class FrameReader {
  readonly #address: string
  readonly #maxBytes: number
  readonly #onFrame: (frame: Buffer) => void
  readonly #scratch = Buffer.allocUnsafeSlow(SCRATCH_BYTES)
  readonly #head = Buffer.alloc(SIZE_BYTES)
  #headBytes = 0
  /** The current frame's size, or 0 until its prefix has arrived. */
  #size = 0
  #frame: Buffer | null = null
  #filled = 0
  #isFirst = true

  /** `onFrame` receives each frame without its size prefix. If it throws, the rest of that read is lost. */
  constructor(address: string, maxBytes: number, onFrame: (frame: Buffer) => void) {
    this.#address = address
    this.#maxBytes = maxBytes
    this.#onFrame = onFrame
  }

  /** Returns a non-empty buffer for the next read. Within a response, it does not extend past the response's end. */
  room(): Buffer {
    if (this.#frame === null) return this.#scratch
    if (this.#filled === this.#frame.length) this.#frame = this.#grow(this.#frame)
    return this.#frame.subarray(this.#filled)
  }

  /** Processes the bytes that were read into `room`. Returns an error for an invalid size, or "tls" for a TLS record. */
  filled(bytes: number): ProtocolError | "tls" | null {
    if (this.#frame === null) return this.#take(this.#scratch.subarray(0, bytes))
    this.#filled += bytes
    if (this.#filled === this.#size) this.#done(this.#frame)
    return null
  }

  #take(chunk: Buffer): ProtocolError | "tls" | null {
    for (let at = 0; at < chunk.length;) {
      if (this.#size > 0) {
        at = this.#takeBody(chunk, at)
        continue
      }
      this.#head[this.#headBytes++] = chunk[at++] as number
      if (this.#headBytes < SIZE_BYTES) continue
      this.#headBytes = 0
      this.#size = this.#head.readInt32BE(0)
      // A response has at least its correlation id.
      if (this.#size < SIZE_BYTES || this.#size > this.#maxBytes) return this.#rejectSize()
      this.#isFirst = false
    }
    return null
  }

  #rejectSize(): ProtocolError | "tls" {
    if (this.#isFirst && isTlsRecord(this.#head)) return "tls"
    const allowed = `allowed: ${SIZE_BYTES} to ${this.#maxBytes}, receive.message.max.bytes`
    // A peer that has responded before is a broker, and a broker returns a whole batch whatever the fetch size.
    const hint = !this.#isFirst && this.#size > this.#maxBytes
      ? "raise receive.message.max.bytes in the cluster's settings, and give the process that much more memory"
      : OTHER_PROTOCOLS[this.#head.toString("latin1")] ?? "is it a Kafka broker?"
    return new ProtocolError({
      what: `${this.#address} declared a response of ${this.#size} bytes (${allowed}); ${hint}`
    })
  }

  #takeBody(chunk: Buffer, at: number): number {
    const end = Math.min(at + this.#size, chunk.length)
    const frame = bufferPool.take(Math.min(this.#size, RESERVED_BYTES))
    this.#frame = frame
    this.#filled = chunk.copy(frame, 0, at, end)
    if (this.#filled === this.#size) this.#done(frame)
    return end
  }

  /** Grows the buffer of a frame that is larger than RESERVED_BYTES. */
  #grow(current: Buffer): Buffer {
    const room = bufferPool.take(Math.min(this.#size, 2 * current.length))
    current.copy(room, 0, 0, this.#filled)
    bufferPool.release(current.buffer)
    return room
  }

  #done(frame: Buffer): void {
    this.#size = 0
    this.#frame = null
    this.#filled = 0
    this.#onFrame(frame)
  }
}

/** Smaller parts of a request are concatenated; larger ones are written without copying. */
const LARGE_BYTES = 16 * 1024
/**
 * The start of a large part is copied too. It is a batch header, which a retry rewrites in place (batch/rewrite.ts) while
 * the earlier request may still be in the socket's buffer.
 */
const HEADER_BYTES = 64

export interface EncodedRequest {
  readonly key: number
  readonly name: string
  readonly version: number
  readonly flexible: boolean
  readonly body: ReadonlyArray<Buffer>
}

export const bytesOf = (parts: ReadonlyArray<Buffer>): number => parts.reduce((sum, { length }) => sum + length, 0)

/** Writes requests (header version 1, or 2 where the request is flexible). */
export class FrameWriter {
  readonly #socket: Socket
  readonly #clientId: Buffer

  constructor(socket: Socket, clientId: string) {
    this.#socket = socket
    this.#clientId = Buffer.from(clientId, "utf8")
  }

  /** The caller must not modify large parts of `body`, beyond their first HEADER_BYTES, until they are sent. */
  write({ body, flexible, key, version }: EncodedRequest, correlationId: number): void {
    const head = Buffer.allocUnsafe(SIZE_BYTES + 10 + this.#clientId.length + (flexible ? 1 : 0))
    head.writeInt32BE(head.length - SIZE_BYTES + bytesOf(body), 0)
    head.writeInt16BE(key, 4)
    head.writeInt16BE(version, 6)
    head.writeInt32BE(correlationId, 8)
    head.writeInt16BE(this.#clientId.length, 12)
    this.#clientId.copy(head, 14)
    // No tagged fields.
    if (flexible) head[head.length - 1] = 0
    let small: Array<Buffer> = [head]
    this.#socket.cork()
    for (const piece of body) {
      if (piece.length < LARGE_BYTES) {
        small.push(piece)
        continue
      }
      small.push(piece.subarray(0, HEADER_BYTES))
      this.#writeJoined(small)
      small = []
      bufferPool.pin(piece.buffer)
      this.#socket.write(piece.subarray(HEADER_BYTES), (error) => bufferPool.unpin(piece.buffer, !error))
    }
    if (small.length > 0) this.#writeJoined(small)
    this.#socket.uncork()
  }

  /** Concatenates the parts in a pooled buffer, writes it, and then releases it. */
  #writeJoined(pieces: ReadonlyArray<Buffer>): void {
    const joined = bufferPool.take(bytesOf(pieces))
    let at = 0
    for (const piece of pieces) at += piece.copy(joined, at)
    // After an error the OS may still be reading the buffer, so it is not reused.
    this.#socket.write(joined, (error) => error ? undefined : bufferPool.release(joined.buffer, "requests"))
  }
}
