/** Requests that the network holds. The client loses its connection at once, and the broker gets the request later (invariant 27). */
import { Clock, Effect } from "effect"
import { produce } from "../../src/kafka/wire/messages/produce.ts"
import type { ConnectionPort, RawRequest } from "../../src/kafka/wire/client/connection.ts"
import { PROBE_PREFIX } from "../../src/sync/acls/principalProbe.ts"
import { EmbeddedLink } from "../kit/embedded/link.ts"
import type { Dice } from "../simulation/dice.ts"
import type { Side } from "./clusters.ts"
import type { Step, StepOf } from "./steps.ts"
import type { World } from "./world.ts"

const MAX_DELAY_MS = 60_000
/** A lane gives up on a broker that has refused connections for about this long. */
const GIVE_UP_MS = 18_000

const ANY = "any"
/** A lane's Produce. Most others go to the control topic. */
const TRANSACTIONAL_PRODUCE = "transactional Produce"

/** The requests that are most likely to do harm. */
const REQUESTS: Readonly<Record<Side, ReadonlyArray<string>>> = {
  east: [ANY, ANY, "ShareFetch", "ShareAcknowledge", "ShareGroupHeartbeat", "ConsumerGroupHeartbeat", "OffsetCommit"],
  west: [
    ...Array<string>(8).fill(TRANSACTIONAL_PRODUCE),
    ...[ANY, ANY, "Produce", "AddPartitionsToTxn", "EndTxn", "InitProducerId"]
  ]
}

const listKinds = ({ body, name, version }: RawRequest): ReadonlyArray<string> => {
  const isTransactional = name === produce.name &&
    produce.request.decode(version, Buffer.concat(body)).transactionalId !== null
  // A step that names an ACL request means one that changes access.
  if (name.endsWith("Acls") && Buffer.concat(body).includes(PROBE_PREFIX)) return [ANY]
  return isTransactional ? [ANY, name, TRANSACTIONAL_PRODUCE] : [ANY, name]
}

export class LateRequests {
  /** The steps whose request has not been sent yet, with the number of matching requests that have passed. */
  readonly #awaited = new Map<StepOf<"late">, number>()
  readonly #world: World
  /** A process's own clock stops when it is frozen or killed. */
  readonly #clock: Clock.Clock
  #lastArrivalMs = 0

  constructor(world: World, clock: Clock.Clock) {
    this.#world = world
    this.#clock = clock
  }

  expect(step: StepOf<"late">): void {
    this.#awaited.set(step, 0)
  }

  /** Holds no further request. Those that are on their way still arrive. */
  stop(): void {
    this.#awaited.clear()
  }

  get awaitArrivals(): Effect.Effect<void> {
    return Effect.suspend(() => {
      const leftMs = this.#lastArrivalMs - this.#clock.currentTimeMillisUnsafe()
      return leftMs > 0 ? Effect.sleep(leftMs) : Effect.void
    })
  }

  #takeStep(side: string, request: RawRequest): StepOf<"late"> | undefined {
    for (const [step, passed] of this.#awaited) {
      if (step.side !== side || !listKinds(request).includes(step.request)) continue
      if (passed < (step.passes ?? 0)) this.#awaited.set(step, passed + 1)
      else if (this.#awaited.delete(step)) return step
    }
    return undefined
  }

  /** Sends the request with `send`, and makes it late if a step waits for it. Real brokers get every request in time. */
  carry(host: string, side: string, link: ConnectionPort, request: RawRequest, send: ConnectionPort["sendRaw"]) {
    if (!(link instanceof EmbeddedLink) || !link.isOpen) return send(request)
    const step = this.#takeStep(side, request)
    if (step === undefined) return send(request)
    const world = this.#world
    world.note(`the ${request.name} of ${host} to ${link.address} will arrive ${step.ms / 1000} s late`)
    this.#lastArrivalMs = Math.max(this.#lastArrivalMs, this.#clock.currentTimeMillisUnsafe() + step.ms)
    link.fault = { kind: "late", byMs: step.ms }
    const refusal = { kind: "refusal", side: step.side, addresses: [link.address] } as const
    const refuse = Effect.suspend(() => step.refusesMs ? world.startStall(refusal, step.refusesMs) : Effect.void)
    return Effect.ensuring(send(request), Effect.provideService(refuse, Clock.Clock, this.#clock))
  }
}

export const drawLate = (dice: Dice): StepOf<"late"> => {
  const side = dice.pick(["east", "west", "west", "west", "west"] as const)
  const request = dice.pick(REQUESTS[side])
  const passes = request === ANY ? dice.int(0, 40) : dice.pick([0, 0, 0, 1, 2])
  const refusesMs = dice.pick([0, dice.int(1, GIVE_UP_MS), ...Array<number>(3).fill(GIVE_UP_MS + dice.int(1, 10_000))])
  // A request usually arrives once its broker can be reached again.
  return {
    do: "late",
    side,
    request,
    passes,
    refusesMs,
    ms: dice.int(dice.pick([1, refusesMs, refusesMs]), MAX_DELAY_MS)
  }
}

/** The next request of this kind to the standby is late, whether a sync or a command sends it. */
export const drawLateAdmin = (dice: Dice): StepOf<"late"> => ({
  do: "late",
  side: "west",
  request: dice.pick(["CreateAcls", "DeleteAcls", "IncrementalAlterConfigs"]),
  passes: dice.pick([0, 0, 1]),
  ms: dice.int(1, MAX_DELAY_MS)
})

/** A record is being mirrored when a request is held. Only another topic gets records until that has arrived. */
export const drawWholeDelay = (dice: Dice): ReadonlyArray<Step> => {
  const late = drawLate(dice)
  const topic = dice.int(0, 1)
  const rounds = dice.int(1, 8)
  const roundMs = Math.round((Math.max(late.ms, late.refusesMs ?? 0) + 2000) / rounds)
  const round = (): ReadonlyArray<Step> => [
    { do: "watch", ms: roundMs },
    { do: "produce", topic: 1 - topic, partition: dice.int(0, 1), count: 1 }
  ]
  return [
    { do: "wait", ms: 1000 },
    late,
    { do: "produce", topic, partition: dice.int(0, 1), count: dice.int(1, 3) },
    ...Array.from({ length: rounds }, round).flat()
  ]
}
