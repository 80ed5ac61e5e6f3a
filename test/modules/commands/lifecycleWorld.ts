/** A flow that keeps topic names, with the operator's commands and a view of what a group would read on the target. */
import { Effect, Logger } from "effect"
import { alterGroupOffsets } from "../../../src/kafka/admin/groups.ts"
import { renderPromote } from "../../../src/cli/promoteCommand.ts"
import { offsetsOf } from "../../../src/commands/offsets.ts"
import { setPaused } from "../../../src/commands/operate/pause.ts"
import { decodeRecords } from "../../../src/kafka/wire/batch/records.ts"
import type { Plain } from "../../kit/configFile.ts"
import { makeFlowWorld } from "../service/flowWorld.ts"
import { hasRead, onTarget } from "../service/worldGroups.ts"
import { promoteService } from "../../kit/reports.ts"

/** For `others`. It mirrors "clicks", which the test creates. */
export const SECOND_FLOW = {
  name: "second",
  source: "east",
  target: "west",
  topics: ["clicks"],
  "group.id": "second",
  "tasks.max": 1,
  "replication.factor": 1
}

/** "orders" has a, b and c, which group "app" has read. Nothing runs yet. */
export const makeLifecycleWorld = (flow: Plain = {}, others: ReadonlyArray<Plain> = []) =>
  Effect.gen(function*() {
    const world = yield* makeFlowWorld({
      "replication.policy": "identity",
      "sync.group.offsets.interval.seconds": 1,
      "refresh.groups.interval.seconds": 1,
      ...flow
    })
    world.east.createTopic("orders")
    world.append("orders", 0, "a", "b", "c")
    yield* hasRead(world, "app", "orders", 3)
    const config = yield* world.config({}, others)
    return {
      ...world,
      loaded: config,
      catchUp: world.runAs({}, { untilCaughtUp: true, others }),
      promote: (request = {}) =>
        promoteService(config, { flow: null, topics: null, force: false, dryRun: false, ...request }).pipe(
          Effect.map((report) => ({ ...report, text: renderPromote(report) })),
          Effect.provide(Logger.layer([]))
        ),
      command: (command: "pause" | "resume", request = {}) =>
        setPaused(config, command, { flow: null, topics: null, ...request }),
      translate: (group: string, commit = true) =>
        offsetsOf(config, { flow: "flow", question: { kind: "group", group, reverse: false, commit } }),
      produceOnTarget: (...values: ReadonlyArray<string>) =>
        world.west.append("orders", 0, values.map((value) => ({ value }))),
      commitOnTarget: (group: string, offset: number) =>
        Effect.flatMap(
          world.west.cluster("app"),
          (west) =>
            alterGroupOffsets(west, group, "consumer", [{ topic: "orders", partition: 0, offset, metadata: "" }])
        ),
      /** The values of a topic on the target from the group's offset there on. */
      unread: (group: string, topic = "orders") =>
        world.west.state.topics.get(topic)!.partitions[0]!.log.batches.filter(({ view }) => !view.isControl)
          .flatMap(({ view }) => decodeRecords(view))
          .filter(({ offset }) => offset >= (onTarget(world, group, topic) ?? 0))
          .map(({ value }) => String(value))
    }
  })
