/** Warns of the topics that are mirrored both ways, and in which group offsets cannot be synced. */
import { Effect } from "effect"
import { type PairObstacle, readPairs } from "../../topics/twoWayPairs.ts"
import { findMirroredBack, findTwoWayTopics } from "../../topics/twoWayTopics.ts"
import { listTopics } from "../../util/plural.ts"
import { ADVISORY, type Guard, NO_FINDINGS } from "./guard.ts"
import { makeCommand } from "../../flow/findings/commandText.ts"
import { aboutFlow, makeFinding } from "../../flow/findings/finding.ts"

const NO_PARTNER: PairObstacle = { reason: "no flow mirrors them in the opposite direction under the same name" }

export const twoWayGroups: Guard = {
  ...ADVISORY,
  task: "two-way-topics",
  subject: "for topics that are mirrored both ways",
  run: Effect.fnUntraced(function*({ clusters, config, controlLog, flow, topics }) {
    if (!flow.offsets.syncGroups) return NO_FINDINGS
    const isTwoWay = yield* findTwoWayTopics(config, flow, clusters, topics)
    const twoWay = topics.filter(({ source }) => isTwoWay(source))
    const pairs = yield* readPairs({ clusters, config, flow }, twoWay, controlLog.cached())
    const unsynced = twoWay.flatMap(({ source }) => {
      const obstacle = (pairs.get(source) ?? { obstacle: NO_PARTNER }).obstacle
      return obstacle === null ? [] : [{ source, ...obstacle }]
    })
    if (unsynced.length === 0) return NO_FINDINGS
    // The groups of the flow's other topics need the sync.
    const silence = unsynced.length < topics.length
      ? ""
      : ". Set sync.group.offsets.enabled: false to silence this warning"
    const mirroredBack = yield* findMirroredBack(config, flow, clusters, topics)
    const findings = [...Map.groupBy(unsynced, ({ reason }) => reason)].map(([reason, found]) => {
      const names = found.map(({ source }) => source)
      const message = `group offsets are not synced for topics that are mirrored both ways: ${
        listTopics(names)
      }, because ${reason}`
      const others = new Set(names.flatMap((name) => mirroredBack.get(name) ?? []))
      const remedies = [
        found.some(({ isDenial }) => isDenial)
          ? {
            text: "Grant that ACL. To list the grants",
            command: makeCommand("check", config.path, { "print-acls": true })
          }
          : { text: `After a failover, reset their groups by timestamp${silence}` },
        ...[...others].map((name) => ({
          text: `If flow ${name} will not run again, run onceover retire with its file`
        }))
      ]
      return makeFinding("two-way-groups", aboutFlow(flow.name), message, { remedies })
    })
    return { findings }
  })
}
