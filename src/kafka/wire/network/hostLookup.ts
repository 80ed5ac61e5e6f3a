/**
 * Resolves host names with the system's resolver, so that the names of a dead site do not delay those of another.
 *
 * Node runs only two lookups at a time, and cannot cancel one. So this process runs one at a time, and if that is slow, lookups
 * move to a child process with a large thread pool. Enlarging this process's pool would cost memory all the time, and Node's own
 * DNS client knows neither the hosts file nor the search domains.
 */
import { type ChildProcess, spawn } from "node:child_process"
import dns, { type LookupAddress, type LookupAllOptions } from "node:dns"
import type { LookupFunction } from "node:net"

const SLOW_MS = 500
const CHILD_IDLE_MS = 60_000
/** Half of them serve lookups. */
const CHILD_THREADS = 128

/** The child kills itself, because an exit would wait for its lookups. */
const CHILD_PROGRAM = `
process.on("disconnect", () => process.kill(process.pid, "SIGKILL"))
process.on("message", (key) => require("node:dns").lookup(...JSON.parse(key), (error, addresses) =>
  process.send({ key, result: error ? { code: error.code, message: error.message } : addresses })))`

type Query = readonly [host: string, options: LookupAllOptions]
type LookupResult = Array<LookupAddress> | Pick<NodeJS.ErrnoException, "code" | "message">

const lookUpHere = ([host, options]: Query): Promise<LookupResult> =>
  new Promise((resolve) => dns.lookup(host, options, (error, addresses) => resolve(error ?? addresses)))

class ChildResolver {
  readonly #child: ChildProcess
  readonly #waiting = new Map<string, (result: LookupResult | null) => void>()
  readonly #idle = setTimeout(() => this.close(), CHILD_IDLE_MS).unref()
  isOpen = true

  constructor() {
    const env = { ...process.env, UV_THREADPOOL_SIZE: String(CHILD_THREADS) }
    this.#child = spawn(process.execPath, ["-e", CHILD_PROGRAM], { env, stdio: ["ignore", "ignore", "ignore", "ipc"] })
      .on("error", () => this.close())
      .on("exit", () => this.close())
      .on("message", (message) => {
        const { key, result } = message as { readonly key: string; readonly result: LookupResult }
        this.#waiting.get(key)?.(result)
        this.#waiting.delete(key)
      })
    this.#child.unref()
    this.#child.channel?.unref()
  }

  /** Null if the child has ended. */
  lookUp(query: Query): Promise<LookupResult | null> {
    return new Promise((resolve) => {
      const key = JSON.stringify(query)
      this.#idle.refresh()
      this.#waiting.set(key, resolve)
      this.#child.send(key)
    })
  }

  close(): void {
    this.isOpen = false
    this.#child.kill("SIGKILL")
    for (const resolve of this.#waiting.values()) resolve(null)
    this.#waiting.clear()
  }
}

export class HostResolver {
  /** Callers share a name's lookup, so that repeated connection attempts do not fill a pool. */
  readonly #inFlight = new Map<string, Promise<LookupResult>>()
  #lastHere: Promise<unknown> = Promise.resolve()
  #child: ChildResolver | null = null

  /** For the option `lookup` of a socket or an HTTP request. */
  readonly lookup: LookupFunction = (host, options, callback) => {
    const query: Query = [host, { order: dns.getDefaultResultOrder(), ...options, all: true }]
    const key = JSON.stringify(query)
    const shared = this.#inFlight.getOrInsertComputed(
      key,
      () => this.#resolve(query).finally(() => this.#inFlight.delete(key))
    )
    void shared.then((result) => {
      if (!Array.isArray(result)) callback(Object.assign(new Error(result.message), result), [])
      else if (options.all === true) callback(null, result)
      else callback(null, result[0]?.address ?? "", result[0]?.family)
    })
  }

  #resolve(query: Query): Promise<LookupResult> {
    if (this.#child?.isOpen === true) return this.#resolveInChild(query)
    return new Promise((resolve) => {
      let hasMoved = false
      const timer = setTimeout(() => {
        hasMoved = true
        void this.#resolveInChild(query).then(resolve)
      }, SLOW_MS)
      this.#lastHere = this.#lastHere.then(async () => {
        if (!hasMoved) resolve(await lookUpHere(query))
        clearTimeout(timer)
      })
    })
  }

  /** Falls back to this process, which may be unable to start a child. */
  async #resolveInChild(query: Query): Promise<LookupResult> {
    const ask = async () => {
      if (this.#child?.isOpen !== true) this.#child = new ChildResolver()
      return this.#child.lookUp(query)
    }
    return (await ask().catch(() => null)) ?? lookUpHere(query)
  }
}
