/** The guides to moving and to disaster recovery, there and back, on the site. Each returns its screens. */
import { Effect, Fiber } from "effect"
import type { FlowStatus, StatusDocument } from "../../../../src/metrics/status.ts"
import { append, BUSY, startConsumers, startSite, WRITTEN } from "./site.ts"
import { openTerminal } from "./terminal.ts"

const from = (source: string, condition: (flow: FlowStatus) => boolean) => ({ flows }: StatusDocument): boolean =>
  flows.some((flow) => flow.source === source && condition(flow))

const isReady = ({ failover, groups = [], partitions }: FlowStatus): boolean =>
  failover?.ready === true && groups.length > 0 &&
  groups.every(({ behindRecords, ready }) => ready && behindRecords === 0) &&
  partitions.every(({ lag, rate }) => lag === 0 && rate === 0)

/** No direction has a problem, and the one to this cluster is ready. */
const isStandby = (cluster: string) => ({ flows }: StatusDocument): boolean =>
  flows.every(({ summary }) => summary?.causes.length === 0) &&
  flows.some((flow) => flow.target === cluster && isReady(flow))

const hasMoved = ({ failover, partitions }: FlowStatus): boolean =>
  failover?.topics.every(({ moved }) => moved) === true && partitions.every(({ rate }) => rate === 0)

const hasOnlyCause = (code: string) => ({ partitions, summary }: FlowStatus): boolean =>
  summary?.causes.map(({ evidence }) => evidence?.code).join() === code && partitions.every(({ lag }) => lag !== null)

/** Long enough for every periodic task to have missed east. */
const outage = Effect.sleep("70 seconds")

export const move = Effect.gen(function*() {
  const { consumers, east, west } = yield* startSite
  const { follow, run, screens, type } = yield* openTerminal("docs/guides/move.md#Move all applications at once")
  yield* follow("init", "init")
  yield* follow("check", "check")
  const { status } = yield* run
  yield* status("starting", () => true)
  yield* status("first-seconds", from("east", ({ state }) => state === "running"), 10)
  yield* status("caught-up", from("east", ({ partitions }) => partitions.every(({ lag }) => lag === 0)), 100)
  yield* status("ready", isStandby("west"))
  yield* follow("verify", "verify")
  yield* follow("offsets", "offsets list")
  yield* type("rehearsal", "onceover promote onceover.yaml --to west --dry-run", 1)

  const promote = yield* Effect.forkScoped(follow("promote", "promote --wait"))
  yield* append(east, BUSY, 5)
  yield* Effect.sleep("10 seconds")
  yield* consumers.catchUp
  yield* consumers.stop
  yield* Fiber.join(promote)

  const onWest = yield* startConsumers(west)
  yield* append(west, BUSY, 5)
  yield* onWest.catchUp
  yield* status("promoted", from("east", hasMoved))
  yield* type("plan", "onceover plan onceover.yaml")
  yield* follow("reverse", "reverse")
  yield* status("reversed", isStandby("east"))
  yield* onWest.stop
  yield* follow("promote-back", "promote --to east")
  return screens
})

export const recovery = Effect.gen(function*() {
  const { consumers, east, west } = yield* startSite
  const { follow, paste, run, screens, type } = yield* openTerminal("docs/guides/recovery.md")
  yield* type(
    "init",
    "onceover init --source east-1:9092 --target west-1:9092 --for recovery --source-alias east --target-alias west"
  )
  yield* type("check", "onceover check onceover.yaml")
  const { status } = yield* run
  yield* append(east, WRITTEN, 5)
  yield* consumers.catchUp
  yield* status("ready", isStandby("west"))

  // The mirror loses east first, so that the consumers read records that it never fetches.
  east.faults(({ client }) => client.startsWith("onceover") ? { kind: "refuse" } : null)
  yield* Effect.sleep("1 second")
  yield* append(east, BUSY, 4)
  yield* consumers.catchUp
  yield* append(east, BUSY, 2)
  yield* consumers.stop
  east.stopBroker(1)
  east.faults(() => null)
  yield* outage
  yield* status("east-down", () => true)
  yield* follow("assess", "promote --force --dry-run")
  yield* follow("promote", "promote --force")

  const onWest = yield* startConsumers(west)
  yield* append(west, BUSY, 5)
  yield* onWest.catchUp
  yield* outage
  yield* status("promoted", () => true)

  east.startBroker(1)
  yield* status("east-back", from("east", hasOnlyCause("records-past-cut")))
  yield* follow("stranded", "reverse --dry-run", 1)
  yield* paste("leave", "--stranded leave")
  yield* follow("reverse", "reverse --stranded mirror")
  yield* Effect.sleep("10 seconds")
  yield* onWest.catchUp
  yield* status("reversed", isStandby("east"))

  yield* onWest.stop
  yield* follow("promote-back", "promote --to east")
  const onEast = yield* startConsumers(east)
  yield* follow("reverse-back", "reverse")
  yield* onEast.catchUp
  yield* status("recovered", isStandby("west"))
  return screens
})
