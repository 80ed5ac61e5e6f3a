/** Gathers the partitions that need a check. The checks overlap, so that a silent broker delays few partitions. */
import { Effect, type Scope } from "effect"
import { Signal } from "../../util/signal.ts"

/** One election moves many partitions, and one check serves them all. */
const GATHER_MS = 10
export const RETRY_MS = 500

export class CheckQueue<P> {
  readonly #due = new Set<P>()
  /** For each partition, all those of its running check. */
  readonly #running = new Map<P, ReadonlyArray<P>>()
  readonly #hasWork = new Signal()

  has(partition: P): boolean {
    return this.#due.has(partition) || this.#running.has(partition)
  }

  /** Does nothing during the partition's check, and shortly after one that has failed. The caller repeats its request. */
  request(partition: P): void {
    if (this.has(partition)) return
    this.#due.add(partition)
    this.#hasWork.notify()
  }

  /** A partition that has passed may need its next check before the slowest one has its verdict. */
  release(partition: P): void {
    this.#running.delete(partition)
  }

  run(check: (partitions: ReadonlyArray<P>) => Effect.Effect<unknown>): Effect.Effect<never, never, Scope.Scope> {
    return Effect.gen({ self: this }, function*() {
      if (this.#due.size === 0) yield* this.#hasWork.next
      yield* Effect.sleep(GATHER_MS)
      const partitions = [...this.#due]
      this.#due.clear()
      for (const partition of partitions) this.#running.set(partition, partitions)
      const finish = Effect.sync(() => {
        for (const partition of partitions) if (this.#running.get(partition) === partitions) this.release(partition)
      })
      yield* Effect.forkScoped(Effect.andThen(check(partitions), Effect.delay(finish, RETRY_MS)))
    }).pipe(Effect.forever)
  }
}
