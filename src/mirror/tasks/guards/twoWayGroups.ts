/** Warns that group offsets are not synced for topics that are mirrored both ways. */
import { Effect } from "effect"
import { findTwoWayTopics } from "../../state/topics/twoWayTopics.ts"
import { listTopics } from "../../../util/plural.ts"
import { ADVISORY, type Guard, warnings } from "./guard.ts"

export const twoWayGroups: Guard = {
  ...ADVISORY,
  task: "two-way-topics",
  subject: "for topics that are mirrored both ways",
  run: Effect.fnUntraced(function*({ clusters, config, flow, topics }) {
    if (!flow.offsets.syncGroups) return warnings([])
    const isTwoWay = yield* findTwoWayTopics(config, flow, clusters, topics)
    const names = topics.map(({ source }) => source).filter(isTwoWay)
    if (names.length === 0) return warnings([])
    const remedy =
      "After a failover, reset their groups by timestamp. Set sync.group.offsets.enabled: false to silence this warning"
    return warnings([
      `group offsets are not synced for topics that are mirrored both ways: ${listTopics(names)}. ${remedy}`
    ])
  })
}
