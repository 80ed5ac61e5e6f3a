/**
 * The instance id distinguishes this process from others that run the same flow. It is part of the lanes' transactional
 * ids and is stable across restarts, so that a restarted lane fences its predecessor and ends its open transaction (R9).
 *
 * It is `instance.id` if that is set, otherwise the host name and the lowest number that no other process of this flow
 * on this host holds. A process holds its number by listening on a local socket, which the kernel frees at exit.
 *
 * Two processes can still get the same id: on hosts or network namespaces with the same host name, or outside Linux when
 * they have different users or start at once after a kill. That is safe: they fence each other, and the lane stops with that reason.
 */
import { Effect, Random, type Scope } from "effect"
import { createHash } from "node:crypto"
import { rmSync } from "node:fs"
import { connect, createServer, type Server } from "node:net"
import { hostname, tmpdir } from "node:os"
import { join } from "node:path"

const MAX_PER_HOST = 100

/** Keeps the transactional id short and free of unusual characters. */
const sanitize = (name: string): string => name.replace(/[^A-Za-z0-9._-]/g, "_").slice(0, 60)

const hash = (text: string): string => createHash("sha256").update(text).digest("hex").slice(0, 16)

/**
 * Linux uses abstract sockets, which leave no file after a kill and cannot be taken by two processes at once. The name is the same
 * for all users, because `promote` may run the flow as root beside the service. Other systems use a socket file.
 */
const makePath = (flow: string, n: number): string => {
  if (process.platform === "linux") return `\0onceover-host-${hash(flow)}-${n}`
  // os.userInfo() throws for a user id without a passwd entry, which is common in containers.
  return join(tmpdir(), `onceover-${hash(`${process.geteuid?.() ?? -1}/${flow}`)}-${n}.sock`)
}

const listen = (path: string): Effect.Effect<Server | "taken" | "impossible"> =>
  Effect.callback((resume) => {
    const server = createServer((socket) => socket.destroy())
    server.once(
      "error",
      (error: NodeJS.ErrnoException) => resume(Effect.succeed(error.code === "EADDRINUSE" ? "taken" : "impossible"))
    )
    server.listen(path, () => {
      // This socket must not keep the process alive.
      server.unref()
      resume(Effect.succeed(server))
    })
  })

/** Whether a process listens on the socket file. A killed process leaves a file that refuses connections. */
const isListening = (path: string): Effect.Effect<boolean> =>
  Effect.callback((resume) => {
    const socket = connect(path)
    const finish = (is: boolean): void => {
      socket.destroy()
      resume(Effect.succeed(is))
    }
    socket.once("connect", () => finish(true))
    socket.once("error", () => finish(false))
  })

const take = Effect.fnUntraced(function*(path: string): Effect.fn.Return<Server | "taken" | "impossible"> {
  const first = yield* listen(path)
  if (first !== "taken" || path.startsWith("\0") || (yield* isListening(path))) return first
  yield* Effect.ignore(Effect.try(() => rmSync(path, { force: true })))
  return yield* listen(path)
})

/** Holds an instance id until the scope closes. Falls back to a random id if no socket can be opened. */
export const claimInstance = (flow: string, configured: string | null): Effect.Effect<string, never, Scope.Scope> =>
  Effect.gen(function*() {
    if (configured !== null) return configured
    for (let n = 0; n < MAX_PER_HOST; n++) {
      const held = yield* Effect.acquireRelease(
        take(makePath(flow, n)),
        (taken) => typeof taken === "string" ? Effect.void : Effect.sync(() => taken.close())
      )
      if (typeof held !== "string") return `${sanitize(hostname())}-${n}`
      if (held === "impossible") break
    }
    return `${sanitize(hostname())}-${(yield* Random.nextIntBetween(36 ** 9, 36 ** 10)).toString(36)}`
  })
