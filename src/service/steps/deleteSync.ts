/** With `sync.topic.deletes`, deletes a copy after its source topic was deleted (sync/configs/deletions.ts). */
import { Effect } from "effect"
import type { Change } from "../../kafka/admin/changes.ts"
import { orIfDenied } from "../../kafka/wire/denied.ts"
import { listUnpredictable } from "../../mirror/transforms/routed.ts"
import { makeDeleteSync, previewDeletions } from "../../sync/configs/deletions.ts"
import type { ConnectedFlow } from "../../topics/connectedFlow.ts"
import type { FlowStep } from "./step.ts"

const toOptions = ({ clusters, controlLog, flow, naming }: ConnectedFlow) => (
  { ...clusters, controlLog, naming, flow: flow.name, unpredictable: listUnpredictable(flow) }
)

export const deleteSync: FlowStep = {
  plan: Effect.fnUntraced(function*(previewed) {
    const { flow, mapping } = previewed
    if (!flow.control.syncTopicDeletes) return {}
    // The running flow also checks the source's logs first, which can only keep a topic.
    const options = { ...toOptions(previewed), topics: () => mapping.topics, selectIntact: Effect.succeed }
    const names = yield* orIfDenied(previewDeletions(options), [])
    return { changes: names.map((topic): Change => ({ kind: "delete-topic", cluster: flow.target, topic })) }
  }),
  makeTask: (leading) => {
    const { flow, follower, log, selectIntact, topics } = leading
    if (!flow.control.syncTopicDeletes) return null
    const pass = makeDeleteSync({
      ...toOptions(leading),
      withCommands: follower.withCommands,
      selectIntact,
      topics: () => topics.list,
      onDeleted: (target, message) => {
        topics.targets.forget(target)
        log("info", message, { kind: "a target topic was deleted with its source topic", subject: target })
      }
    })
    return { name: "deletes", intervalMs: flow.refreshTopicsIntervalMs, pass }
  }
}
