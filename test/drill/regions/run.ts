/** Runs a history of the theme `regions`. */
import { Effect, Fiber } from "effect"
import { type Side, SIDES, type Stage } from "../clusters.ts"
import type { Result } from "../history.ts"
import type { Invocation } from "../invocation.ts"
import { readSite } from "../site/table.ts"
import { Application } from "./application.ts"
import type { RegionHistory, RegionStep } from "./steps.ts"
import { otherSide, PARTITIONS, RegionWorld, TOPIC } from "./world.ts"

const PRODUCE_EVERY_MS = 900
const CONVERGENCE_MS = 180_000
/** The first attempt may meet a fault, and the second the remains of one, such as a killed process's transaction. */
const MOVE_ATTEMPTS = 3

interface Scenario {
  readonly world: RegionWorld
  readonly applications: ReadonlyArray<Application>
  readonly transactions: Array<Fiber.Fiber<void>>
}

/** Judges the applications meanwhile. Returns false if the condition does not hold in time. */
const until = Effect.fnUntraced(
  function*({ applications }: Scenario, condition: Effect.Effect<boolean>, timeoutMs: number) {
    for (let leftMs = timeoutMs;; leftMs -= 2000) {
      for (const application of applications) yield* application.judge
      if (yield* condition) return true
      if (leftMs <= 0) return false
      yield* Effect.sleep(Math.min(leftMs, 2000))
    }
  }
)

const heal = Effect.fnUntraced(function*({ world }: Scenario) {
  const { lost } = world
  if (world.down.size > 0) world.note("both regions are up")
  world.down.clear()
  world.lost = null
  yield* world.startServices
  if (lost === null) return
  // The flow from the other region meets the promoted one first.
  yield* Effect.sleep("8 seconds")
  const { code } = yield* world.run(lost, `resume --flow from-${lost}`)
  if (code !== 0) world.fail({ invariant: 6, rule: "resume does not restore both directions", detail: lost })
})

/** A finding without a count allows any number, because it says so. */
const countRereads = (command: Invocation): number =>
  command.findings().filter(({ code }) => code === "group-rereads").reduce(
    (sum, { records }) => sum + (records ?? Infinity),
    0
  )

const move = Effect.fnUntraced(function*(scenario: Scenario, application: Application, killedAt: number) {
  const { world } = scenario
  if (world.lost !== null || world.down.size > 0) yield* heal(scenario)
  yield* application.stop
  const { group: { name }, home } = application
  const before = yield* application.readPassed(home)
  const line = `promote --group ${name} --to ${otherSide(home)} --allow group-rereads`
  for (let attempt = 1; attempt <= MOVE_ATTEMPTS; attempt++) {
    const command = yield* world.run(home, line, attempt === 1 ? killedAt : 0)
    if (command.code === 0) {
      yield* application.changeHome
      return yield* application.judgeMove(before, countRereads(command))
    }
    yield* heal(scenario)
    yield* Effect.sleep(attempt === 1 ? "1 second" : "70 seconds")
  }
  world.fail({ invariant: 6, rule: "a group cannot be moved", detail: name })
})

const lose = Effect.fnUntraced(function*(scenario: Scenario, side: Side) {
  const { applications, world } = scenario
  if (world.lost !== null || world.down.has(otherSide(side))) yield* heal(scenario)
  world.startOutage(side)
  world.lost = side
  const moving = applications.filter(({ home }) => home === side)
  for (const application of moving) yield* application.stop
  const { code } = yield* world.run(side, `promote --to ${otherSide(side)} --force`)
  if (code !== 0) world.fail({ invariant: 12, rule: "promote --force fails", detail: side })
  for (const application of moving) yield* application.changeHome
})

const transact = Effect.fnUntraced(function*(world: RegionWorld, side: Side, ms: number, commits: boolean) {
  const [client, at, value] = [world.clients[side], { topic: TOPIC, partition: 0 }, `${side}-${world.next()}`]
  const transaction = yield* client.beginTransaction(value, at)
  yield* client.produce(at, [{ value, headers: [] }], transaction)
  world.note(`${value} is written in a transaction that ${commits ? "commits" : "aborts"} after ${ms} ms`)
  yield* Effect.delay(client.endTransaction(transaction, commits), ms)
  if (commits) world.produced.add(value)
})

const runStep = Effect.fnUntraced(function*(scenario: Scenario, step: RegionStep) {
  const { applications, transactions, world } = scenario
  const application = applications[("group" in step ? step.group ?? 0 : 0) % applications.length]!
  switch (step.do) {
    case "wait":
      return void (yield* until(scenario, Effect.succeed(false), step.ms))
    case "traffic":
      world.producing = step.sides
      return world.note(`the producers run on ${step.sides.join(" and ") || "neither region"}`)
    case "transact":
      return void transactions.push(
        yield* Effect.forkDetach(transact(world, step.side, step.ms, step.commits === true))
      )
    case "consume":
      return yield* application.consume(step.count || Infinity)
    case "reset":
      return yield* application.reset(step.count)
    case "move":
      return yield* move(scenario, application, step.killedAt ?? 0)
    case "kill":
    case "stop": {
      const process = [...world.services.values()][(step.process ?? 0) % world.services.size]!
      world.note(`${step.do} ${process.name}`)
      return process.signal(step.do === "kill" ? "SIGKILL" : "SIGTERM")
    }
    case "start":
      return yield* world.startServices
    case "down":
      return world.startOutage(step.side)
    case "lose":
      return yield* lose(scenario, step.side)
    case "heal":
      return yield* heal(scenario)
  }
})

const readValues = (world: RegionWorld, side: Side) =>
  Effect.map(
    Effect.forEach(PARTITIONS, (partition) => world.readLog(side, partition)),
    (logs) => logs.flat().map(({ value }) => value)
  )

const listCauses = Effect.fnUntraced(function*({ services }: RegionWorld) {
  const causes: Array<string> = []
  for (const { name, status } of services.values()) {
    if (status === null) causes.push(`${name} serves no status`)
    const flows = status === null ? [] : (yield* status).flows
    causes.push(...flows.flatMap(({ summary }) => summary.causes.map((one) => one.evidence?.message ?? one.headline)))
  }
  return causes
})

/** Once the faults and the producers stop, both regions get every record once, and a group that has caught up would reread nothing. */
const finish = Effect.fnUntraced(function*(scenario: Scenario) {
  const { applications, transactions, world } = scenario
  world.producing = []
  yield* Effect.forEach(transactions, Fiber.join)
  // A process that was stopped may still be shutting down.
  const converge = (rule: string, findFault: Effect.Effect<string | undefined>) =>
    Effect.gen(function*() {
      const isSound = Effect.andThen(world.startServices, Effect.map(findFault, (fault) => fault === undefined))
      if (!(yield* until(scenario, isSound, CONVERGENCE_MS))) {
        world.fail({ invariant: 11, rule, detail: `${yield* findFault}` })
      }
    })
  yield* heal(scenario)
  yield* converge(
    "a region lacks a record, or has one twice",
    Effect.map(
      Effect.forEach(SIDES, (side) => readValues(world, side)),
      (all) =>
        SIDES.find((_, n) => all[n]!.length !== world.produced.size || !world.produced.isSubsetOf(new Set(all[n])))
    )
  )
  for (const application of applications) {
    yield* application.consume(Infinity)
    const [missed] = world.produced.difference(application.processed)
    if (missed !== undefined) world.fail({ invariant: 1, rule: "an application never gets a record", detail: missed })
  }
  yield* converge(
    "a group that has caught up would reread",
    Effect.map(
      Effect.forEach(applications, (one) => one.readPassed(otherSide(one.home))),
      (passed) => applications.find((_, n) => passed[n]!.size < world.produced.size)?.group.name
    )
  )
  yield* converge("the status asks for attention", Effect.map(listCauses(world), ([first]) => first))
})

const launch = Effect.fnUntraced(function*(world: RegionWorld) {
  const applications = [
    new Application(world, { name: "ledger", kind: "consumer" }, "east", true),
    new Application(world, { name: "report", kind: "consumer" }, "west", false),
    ...readSite(world.scene).applications.includes("share")
      ? [new Application(world, { name: "queue", kind: "share" }, "east", false)]
      : []
  ]
  const scenario: Scenario = { world, applications, transactions: [] }
  world.produce()
  for (const application of applications) yield* application.consume(1)
  yield* Effect.forkDetach(Effect.forever(Effect.delay(Effect.sync(() => world.produce()), PRODUCE_EVERY_MS)))
  yield* world.startServices
  const hasOffsets = Effect.map(
    Effect.forEach(applications, (one) => one.readOffsets(otherSide(one.home))),
    (offsets) => !offsets.flat().includes(-1)
  )
  if (!(yield* until(scenario, hasOffsets, CONVERGENCE_MS))) {
    world.fail({ invariant: 11, rule: "a group is never synced", detail: `${yield* listCauses(world)}` })
  }
  return scenario
})

export const runRegions = ({ seed, setup, steps }: RegionHistory, stage: Stage): Promise<Result> =>
  stage({ ...setup, seed }, (clusters) =>
    Effect.gen(function*() {
      if (clusters.embedded === undefined) {
        return { violations: [], lines: [{ text: "needs embedded clusters", isLog: false }] }
      }
      const world = yield* RegionWorld.open(setup, clusters)
      yield* Effect.gen(function*() {
        const scenario = yield* launch(world)
        for (const step of steps) {
          if (world.violations.size > 0) return
          yield* runStep(scenario, step)
          for (const application of scenario.applications) yield* application.judge
        }
        if (world.violations.size === 0) yield* finish(scenario)
      }).pipe(
        Effect.catchDefect((defect) =>
          Effect.sync(() =>
            world.fail({ invariant: 6, rule: "the drill failed", detail: `${(defect as Error).stack}` })
          )
        )
      )
      world.killAll()
      return { violations: [...world.violations.values()], lines: world.lines }
    }))
