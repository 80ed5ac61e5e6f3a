/**
 * R14: whether a lane's transactions have ended where they wrote: each partition that one has touched is looked at before
 * another transaction may rely on it, where a marker may be missing (hanging.ts).
 *
 * When that may be: at a lane's start (what the process before it left), after anything in doubt (R8), and after a
 * time in which a partition can have been without a leader unseen, also where the lane was busy with others. One transaction
 * close behind the other in a partition finds it alive, so the way that is hot asks nobody.
 */
import { Effect, Semaphore } from "effect"
import type { Cluster } from "../../wire/cluster.ts"
import { nowMs } from "../../wire/retry.ts"
import { BindingStopped } from "../binding.ts"
import type { TopicPartition } from "../coordinator.ts"
import type { BeforeWrite } from "../drive.ts"
import type { Withheld } from "../produceRequest.ts"
import { clearWay } from "./clearWay.ts"
import {
  type Asked,
  type Decision,
  decisionOf,
  hangingWords,
  type OpenThere,
  openTransactions,
  standingOf,
  untold,
  unwritten,
  writeMarker
} from "./hanging.ts"
import type { Producing } from "./rules.ts"
import type { Recorded } from "./tail.ts"
import type { Outcome } from "../transactionState.ts"
import { nameOfPlace } from "../../wire/partitionName.ts"

/** A leader is not gone and back in less, milliseconds. */
const CALM_MS = 1_000
/** What markers mostly take, milliseconds. */
export const MARKER_MS = 20
/** A leader that does not answer holds up nobody's transactions for long, milliseconds. */
const AGAIN_MS = 10_000

/** A transaction of this lane. */
export interface Ending {
  readonly own: Producing
  readonly version: 1 | 2
  readonly begunMs: number
  /** Whether its entry may be in the ledger: without one it was never committed. */
  entry: boolean
  outcome: Outcome["kind"] | "open"
  /** Its first offset in each partition where that is known, by `nameOfPlace`. */
  readonly first: Map<string, number>
}

interface Touched extends TopicPartition {
  /** The last one there. */
  readonly by: Ending
  /** The one before it, where nobody has looked since. */
  readonly before: Ending | null
  /** The last one before it that is known to have written there: a partition that is away takes nothing of those that try. */
  readonly writer: Ending | null
  /** It was to be looked at, and its leader did not answer. */
  readonly suspect: boolean
}

export interface EndsOptions {
  readonly cluster: Cluster
  readonly purpose: string
  readonly transactionalId: string
  readonly ledgerTopic: string
  /** Null: it has no entry. */
  readonly recorded: (producing: Producing) => Recorded | null
  /** Whether the ledger was read from its first entry on. */
  readonly whole: () => boolean
  readonly log: (level: "debug" | "info" | "warn", message: string) => void
}

type Fate = "committed" | "aborted" | null

const NONE_WITHHELD = Effect.succeed<ReadonlyMap<string, Withheld>>(new Map())

export class Ends {
  readonly #options: EndsOptions
  readonly #touched = new Map<string, Touched>()
  /** Looked at since this lane began. */
  readonly #known = new Set<string>()
  /** A second marker would decide what was written behind the first. */
  readonly #oneClearing = Semaphore.makeUnsafe(1)
  #last: Ending | null = null
  #againMs = 0
  /** The coordinator's word, before it was asked to begin anew. */
  #decision: Decision | null = null

  constructor(options: EndsOptions) {
    this.#options = options
  }

  /** Notes where a transaction writes. Gives those that are to be looked at before: `visit`. */
  touch(by: Ending, places: ReadonlyArray<TopicPartition>, now: number): ReadonlyArray<TopicPartition> {
    const unseen: Array<TopicPartition> = []
    for (const { partition, topic } of places) {
      const at = { topic, partition }
      const key = nameOfPlace(at)
      const touched = this.#touched.get(key)
      if (touched?.by === by) continue
      const isUnseen = touched === undefined
        ? !this.#known.has(key)
        : now - touched.by.begunMs > CALM_MS
      this.#touched.set(key, {
        ...at,
        by,
        before: touched?.by ?? null,
        writer: touched?.by.first.has(key) === true ? touched.by : touched?.writer ?? null,
        suspect: isUnseen || touched?.suspect === true
      })
      if (isUnseen) unseen.push(at)
    }
    return unseen
  }

  /** A transaction begins. */
  begin(own: Producing, version: 1 | 2): Effect.Effect<Ending> {
    return Effect.map(nowMs, (begunMs) => {
      this.#last = { own, version, begunMs, entry: false, outcome: "open", first: new Map() }
      return this.#last
    })
  }

  /** Whether a partition may have been without a leader since the last transaction began. */
  get mayHang(): Effect.Effect<boolean> {
    return Effect.map(
      nowMs,
      (now) => this.#touched.size > 0 && now - (this.#last?.begunMs ?? now) > CALM_MS && now >= this.#againMs
    )
  }

  /** R8, first: what the coordinator has decided, as long as it knows. */
  get ask(): Effect.Effect<void> {
    return Effect.gen({ self: this }, function*() {
      const last = this.#last
      const isKnown = last !== null && (!last.entry || last.outcome === "committed" || last.outcome === "aborted")
      if (isKnown) return
      const { cluster, purpose, transactionalId } = this.#options
      this.#decision = yield* decisionOf(cluster, purpose, transactionalId)
    })
  }

  /** Transactions of this lane that are open where they should not be; those that could be asked are known afterwards. */
  get find(): Effect.Effect<ReadonlyArray<OpenThere>> {
    return Effect.gen({ self: this }, function*() {
      const { cluster, purpose } = this.#options
      const places = [...this.#touched.values()]
      const { later, open } = yield* openTransactions(cluster, purpose, places.map(asked))
      if (later.length > 0) this.#againMs = (yield* nowMs) + AGAIN_MS
      const [silent, hanging] = [new Set(later.map(nameOfPlace)), new Set(open.map(nameOfPlace))]
      for (const at of places) {
        const key = nameOfPlace(at)
        if (silent.has(key)) {
          this.#touched.set(key, { ...at, suspect: true })
          continue
        }
        this.#known.add(key)
        if (!hanging.has(key)) this.#touched.delete(key)
      }
      return open
    })
  }

  /** R8, last: no transaction is open for the coordinator, and the ledger was read to its end. True: markers were written. */
  get settle(): Effect.Effect<boolean, BindingStopped> {
    return Effect.gen({ self: this }, function*() {
      const open = yield* this.find
      for (const at of open) {
        const { by } = this.#touched.get(nameOfPlace(at)) as Touched
        const writer = by.first.has(nameOfPlace(at)) ? by : this.#startedBy(at) ?? by
        yield* this.#end(at, by.version === 2 ? this.#fateByEpoch(at) : this.#fateOf(writer), by.version)
        this.#touched.delete(nameOfPlace(at))
      }
      return open.length > 0
    })
  }

  #fateOf(by: Ending): Fate {
    if (by.outcome === "committed" || by.outcome === "aborted") return by.outcome
    return by.entry ? this.#recorded(by.own, by.version) : "aborted"
  }

  /** Version 2: of the transaction that has written there last. */
  #fateByEpoch(at: OpenThere): Fate {
    const { before, by, writer } = this.#touched.get(nameOfPlace(at)) as Touched
    const known = [by, before, writer].find((one) =>
      one?.own.producerId === at.producerId && one.own.epoch === at.epoch
    )
    return known === undefined || known === null ? this.#inherited(at, 2) : this.#fateOf(known)
  }

  /** The earlier transaction whose records are the first that are open there, where their offset tells. */
  #startedBy(at: OpenThere): Ending | null {
    const { writer } = this.#touched.get(nameOfPlace(at)) as Touched
    return writer?.first.get(nameOfPlace(at)) === at.start ? writer : null
  }

  /** Of what is open there since before the last transaction. */
  #fateBefore(at: OpenThere): Fate {
    const { before, by } = this.#touched.get(nameOfPlace(at)) as Touched
    if (isEarlier(at, by)) return this.#fateByEpoch(at)
    const earlier = this.#startedBy(at) ?? before
    return earlier === null ? null : this.#fateOf(earlier)
  }

  #recorded(producing: Producing, version: 1 | 2): Fate {
    const said = this.#options.recorded(producing)
    if (said === "committed" || said === "aborted") return said
    const { epoch, fate, producerId } = this.#decision ?? { epoch: -1, fate: null, producerId: -1 }
    const decided = producerId === producing.producerId && epoch === producing.epoch + (version === 2 ? 1 : 0)
    return decided ? fate : null
  }

  /** Before the first write of a transaction to these: ends what the one before it there, or another process, has left hanging. */
  visit(by: Ending, places: ReadonlyArray<TopicPartition>): Effect.Effect<void, BindingStopped> {
    const fateOf = (at: OpenThere): Fate => {
      const before = this.#touched.get(nameOfPlace(at))?.before ?? null
      return before === null ? this.#inherited(at, by.version) : this.#fateBefore(at)
    }
    return Effect.asVoid(this.inherit(by.own.producerId, by.version, places, fateOf))
  }

  /** Ends what the process before this one has left hanging in these. True: there was some. */
  inherit(
    producerId: number,
    version: 1 | 2,
    places: ReadonlyArray<TopicPartition>,
    fateOf = (at: OpenThere): Fate => this.#inherited(at, version)
  ): Effect.Effect<boolean, BindingStopped> {
    return Effect.gen({ self: this }, function*() {
      const { cluster, purpose } = this.#options
      const all = places.map((at) => ({ ...at, producerId }))
      const first = yield* openTransactions(cluster, purpose, all)
      // Two markers for one transaction make the coordinator give up on its others.
      if (first.open.length > 0 && !(yield* this.#isOver)) return false
      const { later, open } = first.open.length === 0 ? first : yield* openTransactions(cluster, purpose, all)
      for (const at of open) yield* this.#end(at, fateOf(at), version)
      for (const at of all) if (!later.includes(at)) this.#seen(at)
      return open.length > 0
    })
  }

  #seen(at: TopicPartition): void {
    const touched = this.#touched.get(nameOfPlace(at))
    this.#known.add(nameOfPlace(at))
    if (touched !== undefined) this.#touched.set(nameOfPlace(at), { ...touched, suspect: false })
  }

  /**
   * A first write waits where `visit` got no answer, and where it is tried again: what it has waited out may be the outage that
   * cost a marker. An aborted transaction that hangs is left to `behind`.
   */
  readonly beforeWrite: BeforeWrite = (partitions, timeoutMs) =>
    Effect.flatMap(nowMs, (now) => {
      const by = this.#last
      if (by?.version !== 2) return NONE_WITHHELD
      const doubtful = () =>
        partitions.filter(({ attempts, key }) => {
          const at = this.#touched.get(key)
          if (at?.by !== by || by.first.has(key)) return false
          return at.suspect || (attempts > 0 && now - (at.before ?? by).begunMs > CALM_MS)
        }).map(({ partition, topic }) => ({ topic, partition, producerId: by.own.producerId }))
      if (doubtful().length === 0) return NONE_WITHHELD
      const isCommitted = (at: OpenThere) => isEarlier(at, by) && this.#fateByEpoch(at) === "committed"
      return this.#oneClearing.withPermit(Effect.suspend(() =>
        clearWay({ ...this.#options, timeoutMs, isCommitted, onClear: (at) => this.#seen(at) }, doubtful())
      ))
    })

  /** Waits until the coordinator has no markers on their way. False: it does not say. */
  get #isOver(): Effect.Effect<boolean> {
    const { cluster, purpose, transactionalId } = this.#options
    return Effect.gen(function*() {
      for (let waitMs = MARKER_MS;; waitMs = Math.min(2 * waitMs, CALM_MS)) {
        const state = yield* standingOf(cluster, purpose, transactionalId)
        if (state === null || !state.transactionState.startsWith("Prepare")) return state !== null
        yield* Effect.sleep(waitMs)
      }
    })
  }

  #inherited({ epoch, producerId }: OpenThere, version: 1 | 2): Fate {
    const { recorded, whole } = this.#options
    const producing = { producerId, epoch }
    if (recorded(producing) === null && whole()) return "aborted"
    // Under version 1 an epoch has many transactions.
    return version === 2 ? this.#recorded(producing, version) : null
  }

  /**
   * Before the commit of a transaction that took long: whether it lies behind a hanging one that its own marker would
   * decide too. Null, or why it must be aborted.
   */
  readonly behind = Effect.fnUntraced(
    { self: this },
    function*(this: Ends, by: Ending): Effect.fn.Return<string | null> {
      const places = (yield* this.#doubtful(by)).filter((at) => by.first.has(nameOfPlace(at)))
      for (const at of yield* this.#hanging(places)) {
        if (this.#fateBefore(at) !== "committed") {
          return `an aborted transaction of this lane is still open in ${nameOfPlace(at)} (KAFKA-20734)`
        }
      }
      return null
    }
  )

  /**
   * Before the last transaction is aborted, or InitProducerId does it: a committed one that hangs before it in a partition
   * gets its marker first, else the abort would decide both, and the committed records would be lost. What the last one
   * wrote behind it cannot be told apart there: readers get that too, and once more with the transaction that repeats it.
   * Not so in the ledger: an entry that was made valid would stand for outputs that are gone.
   */
  get rescue(): Effect.Effect<void> {
    return Effect.gen({ self: this }, function*() {
      const last = this.#last
      if (last === null || last.outcome === "committed" || last.outcome === "aborted") return
      const places = (yield* this.#doubtful(last)).filter(({ topic }) => topic !== this.#options.ledgerTopic)
      for (const at of yield* this.#hanging(places)) {
        if (this.#fateBefore(at) !== "committed") continue
        const { cluster, log, purpose, transactionalId } = this.#options
        const what = `${
          nameOfPlace(at)
        } on "${cluster.name}" has a committed transaction of ${transactionalId} from offset ${at.start} on whose end the broker never wrote (KAFKA-20734), and behind it one that is aborted now`
        const written = yield* Effect.result(writeMarker(cluster, purpose, at, true, last.version))
        log(
          "warn",
          written._tag === "Success"
            ? `${what}: both were made readable there, so that nothing is lost; what the second one had written there comes twice`
            : `${what}: its records are lost to readers, because its end cannot be written: ${written.failure.message}`
        )
      }
    })
  }

  /** Where this transaction has written, and a marker of the one before it may be missing unseen. */
  #doubtful(by: Ending): Effect.Effect<ReadonlyArray<Touched>> {
    return Effect.map(nowMs, (now) => {
      const all = now - by.begunMs > CALM_MS
      return [...this.#touched.values()].filter((at) => at.by === by && (all || at.suspect))
    })
  }

  /** Those where something of this producer is open since before its last transaction. */
  #hanging(places: ReadonlyArray<Touched>): Effect.Effect<ReadonlyArray<OpenThere>> {
    const { cluster, purpose } = this.#options
    return Effect.map(openTransactions(cluster, purpose, places.map(asked)), ({ open }) =>
      open.filter((at) => {
        const { by, writer } = this.#touched.get(nameOfPlace(at)) as Touched
        return isEarlier(at, by) ||
          at.start < (by.first.get(nameOfPlace(at)) ?? (writer?.first.get(nameOfPlace(at)) ?? -1) + 1)
      }))
  }

  #end(at: OpenThere, fate: Fate, version: 1 | 2): Effect.Effect<void, BindingStopped> {
    return Effect.gen({ self: this }, function*() {
      const { cluster, log, purpose, transactionalId } = this.#options
      const what = hangingWords(cluster, at, transactionalId)
      if (fate === null) {
        return yield* new BindingStopped({
          binding: "ledger",
          what: `${what}, ${untold(at, version)}`
        })
      }
      yield* Effect.mapError(
        writeMarker(cluster, purpose, at, fate === "committed", version),
        (error) =>
          new BindingStopped({
            binding: "ledger",
            what: `${what}; ${unwritten(at, version, fate, error.message)}`
          })
      )
      log("warn", `${what}; it was ${fate}, which is written now`)
    })
  }
}

/** Whether the epoch shows that nothing of this transaction is there. */
const isEarlier = (at: OpenThere, by: Ending): boolean => by.version === 2 && at.epoch < by.own.epoch

const asked = ({ by, partition, topic }: Touched): Asked => ({ topic, partition, producerId: by.own.producerId })
