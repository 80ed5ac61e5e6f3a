/** Runs a history of the theme `healthy`. */
import { Clock, Effect } from "effect"
import { GROUP_RESOURCE, openClient } from "../client.ts"
import { type Side, SIDES, type Stage } from "../clusters.ts"
import type { Result, Script } from "../history.ts"
import { armRace, changeLogs } from "./logChanges.ts"
import { awaitCopies, converge, scrape, SCRAPE_INTERVAL_MS } from "./monitor.ts"
import { editTransforms, move, OTHER_TOPIC, restart, startServices, stopServices, writeFirstFile } from "./operator.ts"
import { noteInterruption } from "./records.ts"
import { HealthySite } from "./site.ts"
import { type HealthyScene, type HealthyStep, type HealthyStepOf, HOUR_MS, type Role } from "./steps.ts"
import * as Teams from "./teams.ts"
import { storeAsRelease } from "./upgrade.ts"

export type HealthyHistory = Script<HealthyScene, HealthyStep>

const REPLICATED = { "default.replication.factor": "3", "min.insync.replicas": "2" }

/** Also those of the flow's internal topics. */
const moveLeaders = (site: HealthySite, role: Role, by: "moveLeader" | "reassign"): void => {
  const cluster = site.cluster(role)
  noteInterruption(site)
  for (const { name, partitions } of cluster.state.topics.values()) {
    for (const { index } of partitions) cluster[by](name, index)
  }
}

const rollBrokers = Effect.fnUntraced(function*(site: HealthySite, { downMs = 0, on }: HealthyStepOf<"rollBrokers">) {
  const cluster = site.cluster(on)
  for (const id of cluster.state.brokers.keys()) {
    noteInterruption(site)
    if (cluster.state.brokers.size === 1) site.offlineUntilMs = site.nowMs + downMs
    cluster.stopBroker(id)
    if (downMs > 0) Teams.produce(site)
    yield* Effect.sleep(downMs)
    noteInterruption(site)
    cluster.startBroker(id)
    yield* Effect.sleep(2000)
  }
})

const purgeByRetention = Effect.fnUntraced(function*(site: HealthySite, step: HealthyStepOf<"purgeByRetention">) {
  const { holdMs, topic } = step
  const usualMs = Number(site.readConfig("primary", topic, "retention.ms"))
  yield* awaitCopies(site)
  Teams.setRetention(site, topic, 1000)
  yield* Effect.sleep(holdMs)
  changeLogs(site, "expire", "primary", topic)
  site.note(`${topic} gets retention.ms=${usualMs} again`)
  Teams.setRetention(site, topic, usualMs)
  if (step.staysEmpty !== true) changeLogs(site, "write", "primary", topic)
})

const passNight = Effect.fnUntraced(function*(site: HealthySite) {
  yield* Teams.stopApplications(site)
  yield* converge(site, 0)
  yield* stopServices(site)
  yield* Effect.sleep(2 * HOUR_MS)
  yield* startServices(site)
  yield* Teams.startApplications(site)
})

const runStep = Effect.fnUntraced(function*(site: HealthySite, step: Exclude<HealthyStep, { do: "move" }>) {
  switch (step.do) {
    case "changeSite":
      return yield* site.shared.change(step)
    case "traffic":
      Teams.produce(site)
      return yield* Teams.consume(site)
    case "wait":
      return yield* Effect.sleep(step.ms)
    case "converge":
      return yield* converge(site, site.nowMs)
    case "restart":
      return yield* restart(site, step.isKilled)
    case "night":
      return yield* passNight(site)
    case "upgrade":
      yield* stopServices(site)
      storeAsRelease(site, step.from)
      return yield* startServices(site)
    case "transform":
      return yield* editTransforms(site, step)
    case "rollBrokers":
      return yield* rollBrokers(site, step)
    case "elect":
      return moveLeaders(site, step.on, "moveLeader")
    case "reassign":
      return moveLeaders(site, step.on, "reassign")
    case "resetConnections":
      noteInterruption(site)
      return site.services.forEach((process) => process.disconnect(site[step.on]))
    case "expire":
    case "compact":
      return changeLogs(site, step.do, step.on)
    case "race":
      return armRace(site, step)
    case "createTopic":
      return Teams.createTopic(site, step.shape)
    case "addPartition":
      return Teams.addPartition(site, step.topic)
    case "evolveSchema":
      return Teams.evolveSchema(site, step.topic)
    case "deleteRecords":
      yield* awaitCopies(site)
      return changeLogs(site, "purge", "primary", step.topic)
    case "retune":
      return Teams.setRetention(site, step.topic, step.retentionMs)
    case "purgeByRetention":
      return yield* purgeByRetention(site, step)
    case "abandonGroup":
      return yield* Teams.abandonGroup(site, step.topic)
  }
})

/** Returns false if the history cannot go on. */
export const runHealthyStep = (site: HealthySite, step: HealthyStep): Effect.Effect<boolean> =>
  step.do === "move" ? move(site, step) : Effect.as(runStep(site, step), true)

const startSite = Effect.fnUntraced(function*(site: HealthySite) {
  const [, workers] = site.groups
  for (const client of workers.kind === "share" ? Object.values(site.clients) : []) {
    yield* client.startAtEarliest(workers.name)
    yield* client.setConfig(workers.name, "share.isolation.level", "read_committed", GROUP_RESOURCE)
  }
  if (site.scene.brokers === 3) {
    for (const side of SIDES) site.embedded[side].configure("broker", "", REPLICATED)
  }
  if (site.scene.settings["schemas.mode"] === "translate-ids") site.registries.west.nextId = 100
  yield* Teams.startApplications(site)
  for (const shape of site.scene.topics) Teams.createTopic(site, shape)
  for (const { name } of site.scene.topics.filter((shape) => shape.hasAbandonedGroup)) {
    yield* Teams.abandonGroup(site, name)
  }
  if (site.scene.hasOtherFlow) site.cluster("primary").createTopic(OTHER_TOPIC)
  yield* writeFirstFile(site)
  site.shared.open()
  yield* startServices(site)
  yield* Effect.sleep(SCRAPE_INTERVAL_MS)
  yield* awaitCopies(site)
})

const runSteps = Effect.fnUntraced(function*<Step extends object>(
  site: HealthySite,
  steps: ReadonlyArray<Step>,
  run: (site: HealthySite, step: Step) => Effect.Effect<boolean>
) {
  yield* startSite(site)
  for (const step of steps) {
    if ("topic" in step && !site.topics.has(String(step.topic))) continue
    site.note(JSON.stringify(step))
    if (!(yield* run(site, step))) return
  }
})

/** Rests at night, when it would only cost CPU time. */
const applyRetention = (site: HealthySite, side: Side): Effect.Effect<never> =>
  Effect.sync(() => {
    if (site.services.size > 0) changeLogs(site, "expire", side === site.primary ? "primary" : "standby")
  }).pipe(Effect.delay(site.scene.storage[side].checkIntervalMs), Effect.forever)

const watch = Effect.fnUntraced(function*(site: HealthySite) {
  while (site.violations.size === 0 || site.isInjured) {
    yield* Effect.sleep(SCRAPE_INTERVAL_MS)
    if (site.services.size > 0) yield* scrape(site)
  }
})

/** A healthy history ends at its first violation, after which the site is no longer healthy. */
export const runSite = <Step extends object>(
  { seed, setup, steps }: Script<HealthyScene, Step>,
  stage: Stage,
  run: (site: HealthySite, step: Step) => Effect.Effect<boolean>
): Promise<Result> =>
  stage({ ...setup, seed }, (clusters) =>
    Effect.gen(function*() {
      if (clusters.isReal) return { violations: [], lines: [{ text: "needs embedded clusters", isLog: false }] }
      const clients = { east: yield* openClient(clusters, "east"), west: yield* openClient(clusters, "west") }
      const site = new HealthySite(setup, seed, clusters, clients, yield* Clock.Clock)
      const work = [runSteps(site, steps, run), watch(site), ...SIDES.map((side) => applyRetention(site, side))]
      yield* Effect.catchDefect(
        Effect.raceAllFirst(work),
        (defect) =>
          Effect.sync(() =>
            site.fail({ invariant: 24, rule: "the drill failed", detail: `${(defect as Error).stack}` })
          )
      )
      for (const process of site.services.values()) process.signal("SIGKILL")
      return { violations: [...site.violations.values()], lines: [...site.lines] }
    }))

export const runHealthy = (history: HealthyHistory, stage: Stage): Promise<Result> =>
  runSite({ ...history, steps: [...history.steps, { do: "converge" }] }, stage, runHealthyStep)
