/** Reads a configuration file as text: UTF-8, or UTF-16 with the byte order mark that Windows tools write. */
import { Effect } from "effect"
import { createReadStream } from "node:fs"
import { MAX_FILE_BYTES } from "./limits.ts"

const REASONS: Readonly<Record<string, string>> = {
  ENOENT: "there is no such file",
  EACCES: "permission denied",
  EISDIR: "it is a folder",
  ENOTDIR: "a part of its path is not a folder",
  ELOOP: "its symbolic links form a loop"
}

const BYTE_ORDER_MARKS: Readonly<Record<string, string>> = { fffe: "utf-16le", feff: "utf-16be" }

/** What the text has in place of bytes that could not be decoded. They are harmless in a comment, but not in a value. */
export const UNDECODABLE = "\ufffd"

const decode = (bytes: Buffer): Effect.Effect<string, string> => {
  if (bytes.length > MAX_FILE_BYTES) return Effect.fail(`it is larger than the limit of ${MAX_FILE_BYTES} bytes`)
  const text = new TextDecoder(BYTE_ORDER_MARKS[bytes.toString("hex", 0, 2)]).decode(bytes)
  return text.includes("\0")
    ? Effect.fail(
      "it contains NUL characters, so it is binary, UTF-16 without a byte order mark, or UTF-32; save it as UTF-8"
    )
    : Effect.succeed(text)
}

/** Returns the text without its byte order mark, or fails with the reason why the file cannot be read. 0: standard input. */
export const readText = (path: string | 0): Effect.Effect<string, string> =>
  Effect.tryPromise({
    try: async () => {
      const chunks: Array<Buffer> = []
      let size = 0
      for await (const chunk of path === 0 ? process.stdin : createReadStream(path)) {
        chunks.push(chunk)
        // A pipe may never end.
        if ((size += chunk.length) > MAX_FILE_BYTES) break
      }
      return Buffer.concat(chunks)
    },
    catch: (cause) => {
      const code = cause instanceof Error && "code" in cause ? String(cause.code) : String(cause)
      return REASONS[code] ?? code
    }
  }).pipe(Effect.flatMap(decode))
