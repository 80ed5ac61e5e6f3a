/** An application that runs in one region at a time, and the oracle for its offsets. It knows only the two logs and the group's offsets. */
import { Effect } from "effect"
import type { Group, Member } from "../client.ts"
import type { Side } from "../clusters.ts"
import { otherSide, PARTITIONS, type RegionWorld, TOPIC } from "./world.ts"

const listFirst = (values: ReadonlySet<string>): string => [...values].slice(0, 5).join(", ")

export class Application {
  readonly group: Group
  readonly #world: RegionWorld
  readonly #joins: boolean
  #member: Member | undefined
  home: Side
  /** What it has processed in either region, at any time. */
  readonly processed = new Set<string>()
  /** By partition: the offsets at its home, as it has left or found them. */
  #offsets: ReadonlyArray<number> = PARTITIONS.map(() => 0)

  constructor(world: RegionWorld, group: Group, home: Side, joins: boolean) {
    this.#world = world
    this.group = group
    this.home = home
    this.#joins = joins
  }

  /** -1 where it has none. */
  readOffsets(side: Side): Effect.Effect<ReadonlyArray<number>> {
    return Effect.map(
      this.#world.clients[side].committed(this.group),
      (all) => PARTITIONS.map((partition) => all.find((at) => at.partition === partition)?.offset ?? -1)
    )
  }

  /** The records that precede its offsets in a region. */
  readPassed(side: Side): Effect.Effect<ReadonlySet<string>> {
    return Effect.gen({ self: this }, function*() {
      const offsets = yield* this.readOffsets(side)
      const logs = yield* Effect.forEach(PARTITIONS, (partition) => this.#world.readLog(side, partition))
      return new Set(
        logs.flatMap((log, n) => log.filter(({ offset }) => offset < offsets[n]!).map(({ value }) => value))
      )
    })
  }

  #commit(offsets: ReadonlyArray<number>): Effect.Effect<void> {
    const client = this.#world.clients[this.home]
    this.#offsets = offsets
    const epoch = this.#member === undefined ? -1 : 0
    const commit = (partition: number) =>
      client.commit(this.group, this.#member, { topic: TOPIC, partition }, offsets[partition]!, epoch)
    return Effect.forEach(PARTITIONS, commit, { discard: true })
  }

  consume(count: number): Effect.Effect<void> {
    return Effect.gen({ self: this }, function*() {
      if (this.#joins) this.#member ??= yield* this.#world.clients[this.home].join(this.group.name, [TOPIC])
      const next = [...this.#offsets]
      for (const partition of PARTITIONS) {
        const log = yield* this.#world.readLog(this.home, partition)
        for (const { offset, value } of log.filter((one) => one.offset >= this.#offsets[partition]!).slice(0, count)) {
          this.processed.add(value)
          next[partition] = offset + 1
        }
      }
      this.#world.note(`${this.group.name} reads on ${this.home} up to ${next.join(", ")}`)
      yield* this.#commit(next)
    })
  }

  readonly stop = Effect.suspend(() => {
    const member = this.#member
    this.#member = undefined
    return member === undefined ? Effect.void : this.#world.clients[this.home].leave(this.group.name, member)
  })

  reset(count: number): Effect.Effect<void> {
    return Effect.gen({ self: this }, function*() {
      yield* this.stop
      const logs = yield* Effect.forEach(PARTITIONS, (partition) => this.#world.readLog(this.home, partition))
      const offsets = logs.map((log, n) =>
        log.filter(({ offset }) => offset < this.#offsets[n]!).at(-count)?.offset ?? 0
      )
      this.#world.note(`${this.group.name} is reset on ${this.home} to ${offsets.join(", ")}`)
      yield* this.#commit(offsets)
    })
  }

  /** It starts in the other region, at the offsets that it finds there. */
  readonly changeHome = Effect.gen({ self: this }, function*() {
    this.home = otherSide(this.home)
    this.#offsets = yield* this.readOffsets(this.home)
    this.#world.note(`${this.group.name} starts on ${this.home} at ${this.#offsets.join(", ")}`)
    if (!this.#offsets.includes(-1)) return
    this.#world.fail({ invariant: 1, rule: "a moved group has no offset", detail: this.group.name })
  })

  /** After a planned move. `before` are the records that it had passed in the old region, so a reset there counts. */
  judgeMove(before: ReadonlySet<string>, counted: number): Effect.Effect<void> {
    return Effect.map(this.readPassed(this.home), (now) => {
      const [skipped, reread] = [now.difference(before), before.difference(now)]
      if (skipped.size > 0) {
        this.#world.fail({
          invariant: 1,
          rule: "a move skips a record",
          detail: `${this.group.name}: ${listFirst(skipped)}`
        })
      }
      if (reread.size <= counted) return
      const detail = `${this.group.name} rereads ${reread.size}, and promote has counted ${counted}`
      this.#world.fail({ invariant: 2, rule: "a reread was not counted", detail })
    })
  }

  /** Holds at any time, because its region may fail at any time. */
  readonly judge = Effect.gen({ self: this }, function*() {
    const { name } = this.group
    const found = yield* this.readOffsets(this.home)
    if (String(found) !== String(this.#offsets)) {
      const detail = `${name} had ${this.#offsets.join(", ")} on ${this.home}, and has ${found.join(", ")}`
      this.#world.fail({ invariant: 3, rule: "the offsets changed where the application runs", detail })
    }
    const skipped = (yield* this.readPassed(otherSide(this.home))).difference(this.processed)
    if (skipped.size === 0) return
    this.#world.fail({ invariant: 1, rule: "a synced offset skips a record", detail: `${name}: ${listFirst(skipped)}` })
  })
}
