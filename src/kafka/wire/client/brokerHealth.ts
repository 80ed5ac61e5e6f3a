/**
 * Tracks which brokers this client cannot use, and why. It does no I/O; brokerMonitor.ts calls `check`, and starts the probes.
 *
 * A late response proves nothing, because the request may be a long poll. A broker is silent only if it does not respond to a
 * probe either. Time is counted in checks, so that a process that was frozen does not blame the brokers.
 *
 * A broker whose problem lasts while another broker has none is avoided: a request that needs a new connection to it fails at
 * once. If all brokers have a problem, there is no other work to go on with, and requests wait as usual.
 */
import type { BrokerProblem } from "../cluster.ts"
import { ConnectionError, type WireError } from "../errors.ts"
import type { ConnectionPort } from "./connection.ts"
import { KEEP_OPEN_PREFIX } from "./brokerPool.ts"
import { isControlPurpose, PROBE } from "./connectionKeys.ts"

export const CHECK_INTERVAL_MS = 1_000
const PROBE_AFTER_CHECKS = 3
/** A probe has had two seconds by then. */
const UNREACHED_AFTER_CHECKS = 5
const MIN_GRACE_MS = 6_000
/** A probe this often keeps its connection from being closed as idle. */
const KEEP_ALIVE_CHECKS = 60

interface WatchedConnection {
  readonly purpose: string
  /** As of the last check. */
  receivedBytes: number
  /** Consecutive checks at which it had a request in flight, and had received nothing since the check before. */
  silentChecks: number
}

interface BrokerState {
  readonly connections: Map<ConnectionPort, WatchedConnection>
  /** A connection attempt or a request has had no response, and none has had one since. */
  isUnconfirmed: boolean
  /** Consecutive checks at which the client was waiting for the broker, or the broker had a problem. */
  checks: number
  error: ConnectionError | null
  isAvoided: boolean
  checksSinceProbe: number
  /** The shortest time in which a probe has connected and logged in. Null until one has. */
  setupMs: number | null
}

const toCause = ({ isLogin, kind }: ConnectionError): BrokerProblem["cause"] => {
  if (isLogin === true || kind === "authentication" || kind === "tls") return "login"
  return kind === "timeout" ? "silent" : "unreachable"
}

const isSilent = ({ error }: BrokerState): boolean => error !== null && toCause(error) === "silent"

const clearProblem = (broker: BrokerState): void => {
  broker.isUnconfirmed = false
  broker.checks = 0
  broker.error = null
  broker.isAvoided = false
}

const isInUse = ({ connections }: BrokerState): boolean => connections.values().some(({ purpose }) => purpose !== PROBE)

const needsProbe = (broker: BrokerState, isFlowIdle: boolean): boolean => {
  if (broker.checks >= PROBE_AFTER_CHECKS) return true
  // While its broker responds at all, an idle flow leaves a dropped connection to the request's timeout.
  if (isFlowIdle || !isInUse(broker)) return false
  const connections = [...broker.connections.values()]
  // The probes' connection must be open before a fault, to share the fate of the others.
  if (broker.checksSinceProbe >= KEEP_ALIVE_CHECKS || !connections.some(({ purpose }) => purpose === PROBE)) return true
  // A connection is probed as soon as it falls silent. It may be in a long poll, so further probes are spaced.
  return connections.some(({ silentChecks }) => silentChecks % PROBE_AFTER_CHECKS === 1)
}

export class BrokerHealth {
  /** How long a broker may fail to respond before it is avoided. */
  readonly graceMs: number
  /** When any broker last responded to a request, on the wall clock. */
  respondedAtMs: number | null = null
  readonly #brokers = new Map<string, BrokerState>()

  constructor(requestTimeoutMs: number) {
    this.graceMs = Math.max(MIN_GRACE_MS, Math.round(requestTimeoutMs / 3))
  }

  #stateOf(address: string): BrokerState {
    let broker = this.#brokers.get(address)
    if (broker === undefined) {
      broker = {
        connections: new Map(),
        isUnconfirmed: false,
        checks: 0,
        error: null,
        isAvoided: false,
        checksSinceProbe: 0,
        setupMs: null
      }
      this.#brokers.set(address, broker)
    }
    return broker
  }

  expectResponse(address: string): void {
    this.#stateOf(address).isUnconfirmed = true
  }

  /** Takes a connection that is about to be used. */
  watch(link: ConnectionPort, purpose: string): void {
    const { connections } = this.#stateOf(link.address)
    if (!connections.has(link)) connections.set(link, { purpose, receivedBytes: -1, silentChecks: 0 })
  }

  /** Takes a new connection. What the broker has sent to set it up counts as a response. */
  recordConnection(link: ConnectionPort, purpose: string): void {
    const broker = this.#stateOf(link.address)
    this.watch(link, purpose)
    if (link.receivedBytes > 0 || (broker.error !== null && !isSilent(broker))) clearProblem(broker)
  }

  recordSetup(address: string, tookMs: number): void {
    const broker = this.#stateOf(address)
    broker.setupMs = Math.min(broker.setupMs ?? Infinity, tookMs)
  }

  /** How long a new connection to this broker needs at least. */
  setupMs(address: string): number {
    return this.#brokers.get(address)?.setupMs ?? 0
  }

  /** Whether the client has a connection to this broker for anything but probes. */
  isInUse(address: string): boolean {
    return isInUse(this.#stateOf(address))
  }

  /** Returns a function that lists those of the broker's present connections that are still open, and have received nothing since. */
  watchSilence(address: string): () => ReadonlyArray<ConnectionPort> {
    const before = Array.from(this.#stateOf(address).connections.keys(), (link) => [link, link.receivedBytes] as const)
    return () => before.flatMap(([link, bytes]) => link.isOpen && link.receivedBytes === bytes ? [link] : [])
  }

  /** A response on an old connection does not show that a new one could connect and log in. */
  recordResponse(address: string): void {
    const broker = this.#stateOf(address)
    if (broker.error === null || isSilent(broker)) clearProblem(broker)
  }

  /** Takes the error of a connection attempt or a probe. */
  recordFailure(address: string, error: WireError): void {
    const broker = this.#stateOf(address)
    const failure = error._tag === "ConnectionError"
      ? error
      : new ConnectionError({ address, kind: "closed", outcome: "unsent", what: error.message })
    if (!isSilent(broker) || toCause(failure) !== "silent") broker.error = failure
  }

  /** Whether the broker has a problem, or is late with the response to a probe. */
  isSuspect(address: string): boolean {
    const broker = this.#brokers.get(address)
    return broker !== undefined && (broker.error !== null || broker.checks > PROBE_AFTER_CHECKS)
  }

  /** The error for a request to an avoided broker. Null for any other broker. */
  findAvoidance(address: string): ConnectionError | null {
    const broker = this.#brokers.get(address)
    if (broker?.isAvoided !== true || broker.error === null) return null
    return new ConnectionError({ ...broker.error, outcome: "unsent", isAvoided: true })
  }

  listProblems(addresses: ReadonlyArray<string>): ReadonlyArray<BrokerProblem> {
    return addresses.flatMap((address) => {
      const error = this.#brokers.get(address)?.error ?? null
      return error === null ? [] : [{ address, cause: toCause(error), message: error.message }]
    })
  }

  listUnreached(addresses: ReadonlyArray<string>): ReadonlyArray<Omit<BrokerProblem, "message">> {
    return addresses.flatMap((address) => {
      const { checks = 0, error = null } = this.#brokers.get(address) ?? {}
      return checks < UNREACHED_AFTER_CHECKS ? [] : [{ address, cause: error === null ? "silent" : toCause(error) }]
    })
  }

  /** Takes the addresses of the cluster's brokers, and returns those to probe. */
  check(addresses: ReadonlyArray<string>, isFlowIdle = false): ReadonlySet<string> {
    for (const address of this.#brokers.keys()) if (!addresses.includes(address)) this.#brokers.delete(address)
    for (const address of addresses) this.#countCheck(address)
    const hasHealthyBroker = addresses.some((address) => !this.isSuspect(address))
    const due = new Set<string>()
    for (const [address, broker] of this.#brokers) {
      broker.isAvoided = hasHealthyBroker && this.#isOverdue(broker)
      if (broker.isAvoided && isSilent(broker)) this.#closeConnections(broker)
      if (needsProbe(broker, isFlowIdle)) due.add(address)
      broker.checksSinceProbe = due.has(address) ? 0 : broker.checksSinceProbe + 1
    }
    return due
  }

  #isOverdue({ checks }: BrokerState): boolean {
    return checks * CHECK_INTERVAL_MS >= this.graceMs
  }

  #countCheck(address: string): void {
    const broker = this.#stateOf(address)
    const { connections } = broker
    for (const [link, watched] of connections) {
      if (!link.isOpen) connections.delete(link)
      const isWaiting = link.inflight > 0 && link.receivedBytes === watched.receivedBytes
      watched.silentChecks = isWaiting ? watched.silentChecks + 1 : 0
      watched.receivedBytes = link.receivedBytes
    }
    const isAwaited = broker.isUnconfirmed || connections.keys().some(({ inflight }) => inflight > 0)
    broker.checks = isAwaited || broker.error !== null ? broker.checks + 1 : 0
    if (!this.#isOverdue(broker)) return
    const what = "the broker does not respond; check the broker and the network path to it"
    broker.error ??= new ConnectionError({ address, kind: "timeout", outcome: "unknown", what })
  }

  /** Spares share sessions, and fetches and writes in flight, because closing those costs record locks and transactions. */
  #closeConnections({ connections, error }: BrokerState): void {
    if (error === null) return
    const failure = new ConnectionError({ ...error, outcome: "unknown", isAvoided: true })
    for (const [link, { purpose }] of connections) {
      const isIdle = link.inflight === 0 && !purpose.startsWith(KEEP_OPEN_PREFIX)
      if (isIdle || isControlPurpose(purpose)) link.fail(failure)
    }
  }
}
