/**
 * Fails each read of an action in turn, in a state in which the action must not go ahead. A refusal must stay a refusal, and the
 * action must make no lasting change that it does not make when every read succeeds.
 */
import { assert, describe, it } from "@effect/vitest"
import { Effect, Exit, Scope } from "effect"
import { controlTopicName } from "../../../../src/flow/control/controlLog.ts"
import { decodeRecords } from "../../../../src/kafka/wire/batch/records.ts"
import type { Embedded } from "../../../kit/embedded/embedded.ts"
import { failReads, type Read, type ReadFailure } from "../../../kit/embedded/failReads.ts"
import { inVirtualTime } from "../../../kit/virtualTime.ts"
import type { World } from "../recoveryWorld.ts"

export interface Outcome {
  readonly isRefused: boolean
  readonly output: string
}

export interface Situation {
  readonly world: World
  readonly act: Effect.Effect<Outcome, unknown, Scope.Scope>
  /** What the output says when every read succeeds, which shows that the state is the intended one. */
  readonly expected: RegExp
  /** The action stores its decision, and reads nothing the next time. */
  readonly decidesOnce?: boolean
  /** The changes that are not the action's own. */
  readonly ignored?: RegExp
}

export type MakeSituation = Effect.Effect<Situation, unknown, Scope.Scope>

interface Fault {
  readonly read: string
  readonly failure: ReadFailure
  /** Counted from 1. Null: every time. */
  readonly occurrence: number | null
}

const CONTROL_PREFIX = controlTopicName("")

/** Requests for confirmation and old versions of commands. Any later command removes them, and their effects have records of their own. */
const BOOKKEEPING = /^\["(command|version)"/

const isMirrorState = (name: string): boolean => name.startsWith("__onceover_")

/** All that outlasts a command, by a name for each part. */
const listState = (alias: string, { state }: Embedded): ReadonlyArray<readonly [string, string]> =>
  [
    ...state.topics.values().flatMap(({ id, name, partitions }) => {
      const ends = isMirrorState(name) ? [] : partitions.map(({ log }) => [log.startOffset, log.endOffset])
      const batches = name.startsWith(CONTROL_PREFIX) ? partitions[0]!.log.batches : []
      const records = batches.filter(({ view }) => !view.isControl).flatMap(({ view }) => decodeRecords(view))
      const stored = new Map(
        records.filter(({ key }) => !BOOKKEEPING.test(String(key))).map(({ key, value }) => [`${name} ${key}`, value])
      )
      return [
        [`topic ${name}`, JSON.stringify([id, ends])],
        ...stored.entries().flatMap(([key, value]) => value === null ? [] : [[key, String(value)]])
      ]
    }),
    ...state.settings.entries().flatMap(([resource, configs]) =>
      configs.entries().map(([name, value]) => [`${resource} ${name}`, value])
    ),
    ...state.groups.values().flatMap(({ id, offsets }) =>
      offsets.entries().map(([at, { offset }]) => [`group ${id} ${at}`, String(offset)])
    )
  ].map(([name, value]) => [`${alias}: ${name}`, value!])

const readState = ({ east, west }: World) => new Map([...listState("east", east), ...listState("west", west)])

/** An ACL for the control topics of other flows is on their prefix, so they fail together. */
const nameRead = (alias: string, own: string, { api, resource }: Read): string => {
  const isOfOtherFlow = resource.startsWith(CONTROL_PREFIX) && !resource.startsWith(controlTopicName(own))
  return `${alias} ${api} ${isOfOtherFlow ? `${CONTROL_PREFIX}*` : resource}`
}

const openSituation = Effect.fnUntraced(function*(make: MakeSituation) {
  const scope = yield* Scope.fork(yield* Effect.scope)
  const { act, decidesOnce = false, expected, ignored, world } = yield* Scope.provide(make, scope)
  let counts = new Map<string, number>()
  let active: Fault | null = null
  for (const alias of ["east", "west"] as const) {
    failReads(world[alias], (one) => {
      const read = nameRead(alias, world.config().flows[0]!.name, one)
      // A listing treats its topics alike, so single failures of the applications' topics cover it.
      const isCounted = !(one.isListing && one.resource.startsWith("__"))
      const count = (counts.get(read) ?? 0) + Number(isCounted)
      counts.set(read, count)
      if (active?.read !== read) return null
      return active.occurrence === null || (isCounted && active.occurrence === count) ? active.failure : null
    })
  }
  const run = Effect.fnUntraced(function*(fault: Fault | null) {
    const before = readState(world)
    counts = new Map()
    active = fault
    const outcome = yield* Effect.scoped(act)
    active = null
    const after = readState(world)
    const changes = [...new Set([...before.keys(), ...after.keys()])].filter((key) =>
      before.get(key) !== after.get(key) && ignored?.test(key) !== true
    )
    return { ...outcome, counts, changes }
  })
  return { decidesOnce, expected, run, close: Scope.close(scope, Exit.void) }
})

/** An ACL or an outage fails a read every time. A single failure shows what the later reads would hide. */
const listFaults = (counts: ReadonlyMap<string, number>): ReadonlyArray<Fault> =>
  [...counts].flatMap(([read, count]): ReadonlyArray<Fault> => [
    { read, failure: "denied", occurrence: null },
    { read, failure: "unavailable", occurrence: null },
    ...Array.from({ length: count }, (_, n): Fault => ({ read, failure: "broken", occurrence: n + 1 }))
  ])

const sweepReads = Effect.fnUntraced(function*(make: MakeSituation) {
  let situation = yield* openSituation(make)
  const clean = yield* situation.run(null)
  assert.match(clean.output, situation.expected)
  let isSpent = situation.decidesOnce
  /** New clusters cost more than a run, so they serve until a run has changed what the action does. */
  const run = Effect.fnUntraced(function*(fault: Fault | null) {
    if (isSpent) situation = yield* Effect.andThen(situation.close, openSituation(make))
    const result = yield* situation.run(fault)
    const changes = result.changes.filter((change) => !clean.changes.includes(change))
    isSpent = (situation.decidesOnce ? result.changes : changes).length > 0
    return { ...result, changes }
  })
  const faults = listFaults(clean.counts)
  assert.isNotEmpty(faults)
  const violations: Array<string> = []
  for (const fault of faults) {
    const { changes, isRefused } = yield* run(fault)
    const harm = [
      ...clean.isRefused && !isRefused ? ["it did not refuse"] : [],
      ...changes.map((change) => `it changed ${change}`)
    ]
    const when = fault.occurrence === null ? "every time" : `in read ${fault.occurrence}`
    if (harm.length > 0) violations.push(`${fault.read} ${fault.failure} ${when}: ${harm.slice(0, 3).join(", ")}`)
  }
  assert.isEmpty(violations, violations.join("\n"))
  assert.match((yield* run(null)).output, situation.expected, "the state has not lasted through the runs")
})

/** A run can retry an unavailable read for minutes. */
const LIMIT_MS = 24 * 3_600_000

export const describeSweep = (action: string, situations: Readonly<Record<string, MakeSituation>>): void =>
  void describe(`no failed read lets ${action} go ahead`, () => {
    for (const [name, make] of Object.entries(situations)) it(name, () => inVirtualTime(sweepReads(make), LIMIT_MS))
  })
