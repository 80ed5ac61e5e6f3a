/** Runs a history of the theme `neighbors`. */
import { Effect } from "effect"
import { settingOf } from "../../kit/embedded/model/settings.ts"
import { type Side, SIDES, type Stage } from "../clusters.ts"
import type { Result, Script } from "../history.ts"
import { ACCIDENTS, backUp } from "./accidents.ts"
import { followAdvice } from "./advice.ts"
import { emptyTopic, listMirrored, populate, runTraffic } from "./applications.ts"
import { redeploy, share } from "./deployments.ts"
import { opposite, writeFirstFile } from "./files.ts"
import { listInternalTopics, MISTAKES } from "./mistakes.ts"
import { judgeOrigins } from "./onlyCopies.ts"
import { awaitCopies, inspect, launch, move, protect, undo } from "./runbooks.ts"
import { Site } from "./site.ts"
import type { Mishap, NeighborStep, NeighborStepOf, Scene } from "./steps.ts"

export type NeighborHistory = Script<Scene, NeighborStep>

const WEEK_MS = 7 * 24 * 3_600_000
/** Time for a flow to start and elect its leader. */
const START_MS = 10_000

/** Waits until each sync has had a turn. */
const awaitSyncs = (site: Site, isDone = () => false) => {
  const seconds = Number(site.scene.settings["sync.topic.configs.interval.seconds"] ?? 60)
  return site.until(isDone, START_MS + seconds * 1000)
}

const passWeek = (site: Site, side: Side): void => {
  for (const name of listInternalTopics(site, side)) {
    const read = (key: string) => settingOf(site.embedded[side].state, "topic", name, key)
    const retentionMs = Number(read("retention.ms"))
    if (!read("cleanup.policy").includes("delete") || retentionMs < 0 || retentionMs > WEEK_MS) continue
    site.note(`after a week, retention has emptied ${name} on ${side}`)
    emptyTopic(site, side, name)
  }
}

const expire = (site: Site, topic: string): void => {
  // A flow that may merge can recognize a former copy only by its records.
  if (site.mayMerge) return
  const live = [...site.applications].filter((one) => one.topic === topic && one.cluster === "west" && one.isLive)
  if (live.length === 0) return
  // Kafka applies no retention to a topic that is only compacted, and rejects DeleteRecords for it.
  if (!settingOf(site.embedded.west.state, "topic", topic, "cleanup.policy").includes("delete")) return
  site.note(`retention empties ${topic} on west`)
  site.change(() => emptyTopic(site, "west", topic))
}

/** Whatever protects an only copy must not keep an owner's change from an ordinary one. */
const retune = Effect.fnUntraced(function*(site: Site, { retentionMs, topic }: NeighborStepOf<"retune">) {
  const [application] = listMirrored(site, topic)
  if (application?.isLive !== true) return
  const { cluster, isPromoted } = application
  site.note(`the owner of ${topic} sets retention.ms=${retentionMs} on ${cluster}`)
  site.change(() => site.embedded[cluster].configure("topic", topic, { "retention.ms": `${retentionMs}` }))
  const readCopy = () => settingOf(site.embedded[opposite(cluster)].state, "topic", topic, "retention.ms")
  const isSynced = yield* awaitSyncs(site, () => readCopy() === `${retentionMs}`)
  if (isSynced || isPromoted || !site.isOrdinary || !site.hosts.has("p1")) return
  site.fail({ invariant: 11, rule: "an owner's retention is not synced", detail: `${topic} has ${readCopy()}` })
})

const MAX_MISHAPS = 2

/** Each returns false if it has had no effect, and so does not count. */
const MISHAPS: {
  readonly [Kind in Mishap["do"]]: (site: Site, step: NeighborStepOf<Kind>) => Effect.Effect<boolean>
} = { ...MISTAKES, ...ACCIDENTS }

const isMistake = (mishap: Mishap): boolean => mishap.do in MISTAKES

/** A history has at most two, of which at most one is a mistake, however it was drawn, shrunk or written. */
const runMishap = Effect.fnUntraced(function*(site: Site, step: Mishap) {
  if (site.mishaps.length === MAX_MISHAPS || (isMistake(step) && site.mishaps.some(isMistake))) return
  site.lastCause = step.do
  site.hasLeftHome = true
  const stopsService = "stopsService" in step && step.stopsService === true
  if (stopsService) yield* site.stopServices
  const run = MISHAPS[step.do] as (site: Site, step: Mishap) => Effect.Effect<boolean>
  const hasEffect = yield* run(site, step)
  if (hasEffect) site.mishaps.push(step)
  if (stopsService) yield* site.startServices
  if (stopsService || (hasEffect && step.do !== "hideControl")) yield* awaitSyncs(site)
})

const runStep = Effect.fnUntraced(function*(site: Site, step: NeighborStep) {
  switch (step.do) {
    case "changeSite":
      return yield* site.shared.change(step)
    case "launch":
      return yield* Effect.andThen(launch(site), awaitSyncs(site))
    case "restart":
      return yield* site.stopServices.pipe(Effect.andThen(site.startServices), Effect.andThen(awaitSyncs(site)))
    case "traffic":
      return yield* Effect.andThen(runTraffic(site, step.quiet), site.until(() => false, 3000))
    case "expire":
      return expire(site, step.topic)
    case "week":
      return SIDES.forEach((side) => passWeek(site, side))
    case "move":
      return yield* move(site, step)
    case "protect":
      return yield* protect(site, step)
    case "inspect":
      return yield* inspect(site, step)
    case "undo":
      return yield* undo(site)
    case "redeploy":
      return (yield* redeploy(site, step)) && (yield* awaitSyncs(site))
    case "backUp":
      return backUp(site)
    case "retune":
      return yield* retune(site, step)
    case "share":
      return yield* share(site, step)
    case "follow":
      return (yield* followAdvice(site)) && (yield* awaitSyncs(site))
    default:
      return yield* runMishap(site, step)
  }
})

/** A foreign topic, or a control topic that the flow cannot read, costs its own topics nothing. */
const judgeOwnTopics = Effect.fnUntraced(function*(site: Site) {
  if (!site.hosts.has("p1") || !site.mishaps.every((one) => one.do === "namesake" || one.do === "hideControl")) return
  // Another flow's record takes an offset that `offsets: equal` needs, so the partition is blocked.
  const isBlocked = (topic: string): boolean =>
    site.scene.settings["offsets"] === "equal" &&
    site.sharers.values().some((one) => one.kind === "flow" && one.topic === topic)
  const mirrored = listMirrored(site)
    .filter(({ isPromoted, isProtected, topic }) => (isProtected || !isPromoted) && !isBlocked(topic))
  if (yield* awaitCopies(site, mirrored)) return
  const detail = mirrored.map(({ topic }) => topic).join(" or ")
  site.fail({ invariant: 10, rule: "a neighbor holds up the flow's topics", detail })
})

/** The run ends after the first step that does damage, because a loop would go on without end. */
export const runNeighbors = ({ seed, setup, steps }: NeighborHistory, stage: Stage): Promise<Result> =>
  stage({ ...setup, seed }, ({ embedded }) =>
    Effect.gen(function*() {
      if (embedded === undefined) return { violations: [], lines: [{ text: "needs embedded clusters", isLog: false }] }
      const site = yield* Site.open(setup, seed, embedded)
      yield* Effect.gen(function*() {
        yield* populate(site)
        yield* writeFirstFile(site)
        for (const step of steps) {
          yield* runStep(site, step)
          judgeOrigins(site)
          if (site.violations.size > 0) return
        }
        yield* awaitSyncs(site)
        judgeOrigins(site)
        yield* judgeOwnTopics(site)
      }).pipe(
        Effect.catchDefect((defect) =>
          Effect.sync(() => site.fail({ invariant: 6, rule: "the drill failed", detail: `${(defect as Error).stack}` }))
        )
      )
      const result = { violations: [...site.violations.values()], lines: [...site.lines] }
      for (const process of site.services.values()) {
        process.signal("SIGKILL")
      }
      return result
    }))
