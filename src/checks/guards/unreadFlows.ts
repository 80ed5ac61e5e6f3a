/** Says once, at a flow's start, what it cannot check without READ on the control topics of other flows. */
import { Effect } from "effect"
import { controlTopicName } from "../../flow/control/controlLog.ts"
import { mayReadControlTopics } from "../../flow/control/otherControlTopics.ts"
import { aboutFlow, makeFinding } from "../../flow/findings/finding.ts"
import { type Guard, NO_FINDINGS } from "./guard.ts"

export const unreadFlows: Guard = {
  task: "other flows",
  subject: "whether the control topics of other flows can be read",
  when: "start",
  isOnlyLogged: true,
  run: Effect.fnUntraced(function*({ clusters: { source, target }, flow, onSource }) {
    const onTarget = (yield* target.retrying(target.allTopics)).map(({ name }) => name)
    const denying = [
      ...(yield* mayReadControlTopics(source, [...onSource])) ? [] : [flow.source],
      ...(yield* mayReadControlTopics(target, onTarget.filter((name) => name !== controlTopicName(flow.name))))
        ? []
        : [flow.target]
    ]
    if (denying.length === 0) return NO_FINDINGS
    const message = `the flow may not read the control topics of other flows on "${denying.join("\" and \"")}", ` +
      "so it cannot check whether one of them writes its topics, has moved their clients, or mirrors them back"
    const grant = `grant READ on ${controlTopicName("")}*`
    const text = flow.control.syncTopicDeletes && denying.includes(flow.target)
      ? `sync.topic.deletes deletes nothing until you ${grant}`
      : `If flows of other files use these clusters, ${grant}`
    const remedies = [{ text }]
    return { findings: [makeFinding("other-flows-not-checked", aboutFlow(flow.name), message, { remedies })] }
  })
}
