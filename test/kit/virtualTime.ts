/**
 * Runs whole commands and services against embedded clusters in virtual time, so a test costs only its CPU time.
 *
 * The clock does not wait for the operating system. testSetup.ts replaces the few functions of src that do, for as long as such a
 * test runs. A test that needs a real socket, process or timer, or librdkafka, runs in real time instead (`it.live`).
 */
import { Clock, Effect, Metric, Random, Scheduler, type Scope } from "effect"
import { it, vi } from "vitest"
import { MemoryBudget, ProcessBudget } from "../../src/util/memoryBudget.ts"
import { Dice } from "../simulation/dice.ts"
import { Gate, Loop } from "../simulation/loop.ts"
import { virtualNetwork } from "./embedded/virtualNetwork.ts"

type Test = Effect.Effect<unknown, unknown, Scope.Scope>

const LIMIT_MS = 900_000

/** `vi.dynamicImportSettled` takes a real millisecond even if no module is loading, which is too long for every step. */
const isImporting = (): boolean => globalThis.__vitest_worker__.resolvingModules.size > 0

/** Fails the test if it has not ended after `limitMs` of virtual time. */
export const inVirtualTime = async (test: Test, limitMs = LIMIT_MS): Promise<void> => {
  const loop = new Loop()
  const deadlineMs = loop.nowMs + limitMs
  const clusters = new Map()
  virtualNetwork.clusters = clusters
  const fiber = Effect.scoped(test).pipe(
    Effect.asVoid,
    Effect.provideService(Clock.Clock, loop.clock(new Gate())),
    Effect.provideService(Random.Random, new Dice(1, "test").service),
    Effect.provideService(Scheduler.Scheduler, loop.scheduler),
    Effect.provideService(Metric.MetricRegistry, new Map()),
    Effect.provideService(ProcessBudget, new MemoryBudget()),
    Effect.runFork
  )
  try {
    await loop.settle()
    while (virtualNetwork.clusters === clusters) {
      const exit = fiber.pollUnsafe()
      if (exit !== undefined) return Effect.runSync(exit)
      if (isImporting()) await vi.dynamicImportSettled().then(() => loop.settle())
      else if (!await loop.step(deadlineMs)) throw new Error("the test makes no progress")
    }
    throw new Error("another test in virtual time has started; such tests cannot run concurrently")
  } finally {
    if (virtualNetwork.clusters === clusters) virtualNetwork.clusters = null
  }
}

/** Like `it.live`, in virtual time. */
export const itVirtual = (name: string, test: () => Test): void => it(name, () => inVirtualTime(test()))

itVirtual.each = <Case>(cases: ReadonlyArray<Case>) => (name: string, test: (one: Case) => Test): void =>
  it.for(cases)(name, (one) => inVirtualTime(test(one)))
