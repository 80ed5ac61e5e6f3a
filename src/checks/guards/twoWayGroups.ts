/** Warns that group offsets are not synced for topics that are mirrored both ways. */
import { Effect } from "effect"
import { findMirroredBack, findTwoWayTopics } from "../../topics/twoWayTopics.ts"
import { listTopics } from "../../util/plural.ts"
import { ADVISORY, type Guard, NO_FINDINGS } from "./guard.ts"
import { aboutFlow, makeFinding } from "../../flow/findings/finding.ts"

export const twoWayGroups: Guard = {
  ...ADVISORY,
  task: "two-way-topics",
  subject: "for topics that are mirrored both ways",
  run: Effect.fnUntraced(function*({ clusters, config, flow, topics }) {
    if (!flow.offsets.syncGroups) return NO_FINDINGS
    const isTwoWay = yield* findTwoWayTopics(config, flow, clusters, topics)
    const names = topics.map(({ source }) => source).filter(isTwoWay)
    if (names.length === 0) return NO_FINDINGS
    // The groups of the flow's other topics need the sync.
    const silence = names.length < topics.length
      ? ""
      : ". Set sync.group.offsets.enabled: false to silence this warning"
    const message = `group offsets are not synced for topics that are mirrored both ways: ${listTopics(names)}`
    const others = new Set((yield* findMirroredBack(config, flow, clusters, topics)).values())
    const remedies = [
      { text: `After a failover, reset their groups by timestamp${silence}` },
      ...[...others].map((name) => ({ text: `If flow ${name} will not run again, run onceover retire with its file` }))
    ]
    return { findings: [makeFinding("two-way-groups", aboutFlow(flow.name), message, { remedies })] }
  })
}
