/** Blocks writes on the standby, and allows them on the primary. Every step can be repeated. */
import { Effect } from "effect"
import { fetchAcls } from "../../../sync/acls/aclRequests.ts"
import type { AclLog } from "../../../sync/acls/aclState.ts"
import { addBlocks, removeBlocks } from "../../../sync/acls/changeBlocks.ts"
import { storeRevokedCopies } from "../../../sync/acls/revokedCopies.ts"
import type { AclRoute } from "../../../sync/acls/topicCopies.ts"
import { blocksWrites, forgetBlock, listBlocks, recordBlock } from "../../../sync/acls/writeBlocks.ts"
import type { CommandSender } from "../../../flow/commands/sender.ts"
import { connectFlow } from "../../../flow/connect.ts"
import { reportWrittenStandby } from "../../../checks/failover/blockFindings.ts"
import { findWrittenTopics } from "../read/writtenTopics.ts"
import { orIfDenied } from "../../../kafka/wire/denied.ts"
import type { ProbingSite } from "../../../sync/acls/proveIdentity.ts"
import type { FlowSide } from "../../../sync/acls/identity.ts"
import type { SendContext } from "../context.ts"
import { assertSameSource } from "../../../topics/sourceCluster.ts"
import { LAST_REFRESH, makePermission } from "../../../topics/permission.ts"
import { ACL_APIS, listUnanswered, recordUnanswered } from "../../../flow/control/unansweredRequests.ts"
import { makeWaitReporter } from "./lateRequests.ts"
import { planStandbyAccess, readStoredAcls } from "../../../flow/state/acls.ts"
import { listStoredTopics } from "../../../flow/state/identities.ts"

/** A command's reads and writes fail if the control topic is unusable, so there is no problem left to ask for. */
export const toAclLog = ({ read, write }: CommandSender): AclLog => ({ read, write, problem: () => null })

/** Connects to the source if the session has not. */
const openSite = Effect.fnUntraced(function*({ config, flow, reader, sender }: SendContext, side: FlowSide) {
  const both = reader.clusters.isKnown
    ? Effect.succeed(reader.clusters.value)
    : Effect.tap(connectFlow(config, flow), (clusters) => assertSameSource({ config, flow, clusters }, sender.records))
  const cluster = side === "target" ? reader.targetAdmin : (yield* both).source
  const client = side === "target" ? reader.target : cluster
  return { config, flow, cluster, client, side, controlLog: toAclLog(sender) } satisfies ProbingSite
})

export const blockSourceWrites = Effect.fnUntraced(function*(context: SendContext, topics: ReadonlyArray<AclRoute>) {
  context.onStep(`blocking writes on "${context.flow.source}"`)
  yield* addBlocks(yield* openSite(context, "source"), topics)
})

/** Needs that cluster only if it has blocks. `isSelected` takes the topic's name there. */
export const allowWrites = Effect.fnUntraced(
  function*(context: SendContext, side: FlowSide, isSelected: (topic: string) => boolean) {
    const { flow, onStep, sender } = context
    if (!listBlocks(sender.records, side).some(({ resourceName }) => isSelected(resourceName))) return
    onStep(`allowing writes on "${flow[side]}"${side === "source" ? " again" : ""}`)
    yield* removeBlocks(yield* openSite(context, side), isSelected, makeWaitReporter(context, side))
  },
  Effect.scoped
)

const blockTopics = Effect.fnUntraced(function*(direction: SendContext, topics: ReadonlyArray<AclRoute>) {
  const { sender } = direction
  yield* addBlocks(yield* openSite(direction, "target"), topics)
  const marked = topics.filter(({ target }) => readStoredAcls(sender.records).isLeftWritable(target))
  yield* sender.write(marked.map(({ target }) => planStandbyAccess(target, "blocked")))
}, Effect.scoped)

/**
 * Call it before the flow writes to these topics again. A topic that an application still writes to gets no blocks, because
 * the application might drop its records. Returns a finding for each of those.
 */
const prepareStandby = Effect.fnUntraced(
  function*(direction: SendContext, topics: ReadonlyArray<AclRoute>) {
    const { flow, reader: { target, targetAdmin }, sender } = direction
    if (topics.length === 0) return []
    yield* storeRevokedCopies(flow, targetAdmin, toAclLog(sender))
    if (!blocksWrites(flow) || (yield* orIfDenied(fetchAcls(targetAdmin), null)) === null) return []
    const blocked = new Set(listBlocks(sender.records, "target").map(({ resourceName }) => resourceName))
    const written = yield* findWrittenTopics(
      target,
      flow,
      sender.records,
      topics.map((topic) => topic.target).filter((name) => !blocked.has(name))
    )
    yield* sender.write([...written].map((name) => planStandbyAccess(name, "left writable")))
    yield* blockTopics(direction, topics.filter((topic) => !written.has(topic.target)))
    return topics.filter((topic) => written.has(topic.target)).map(({ source }) =>
      reportWrittenStandby(direction, source)
    )
  }
)

/**
 * Moves the records of the blocks that `promote` has put on the old primary into that cluster's own control topic, where a
 * forced failback finds them. The topics that `resume` can still take back keep their records.
 */
const transferBlocks = Effect.fnUntraced(
  function*(closed: Pick<SendContext, "flow" | "sender">, opening: CommandSender) {
    const { flow, sender } = closed
    const resumable = new Set(listStoredTopics(flow, sender.records).map(({ source }) => source))
    const blocks = listBlocks(sender.records, "source").filter(({ resourceName }) => !resumable.has(resourceName))
    const unanswered = listUnanswered(sender.records, "source", ACL_APIS)
    yield* opening.write([
      ...unanswered.map((request) => recordUnanswered({ ...request, side: "target" })),
      ...blocks.map((block) => recordBlock("target", block))
    ])
    yield* sender.write(blocks.map((block) => forgetBlock("source", block)))
  }
)

/** For `resume`. It also blocks the topics that an earlier command has left writable. */
export const blockResumed = Effect.fnUntraced(
  function*(direction: SendContext, isSelected: (topic: string) => boolean) {
    const { flow, sender: { records } } = direction
    const may = makePermission(records)
    const topics = listStoredTopics(flow, records).flatMap(({ source, target }) =>
      target !== null && isSelected(source) && may("management", { source, target }, LAST_REFRESH)
        ? [{ source, target }]
        : []
    )
    const isWritable = (route: AclRoute): boolean =>
      may("acls", route, LAST_REFRESH) && readStoredAcls(records).isLeftWritable(route.target)
    yield* blockTopics(direction, topics.filter(isWritable))
    return yield* prepareStandby(direction, topics.filter((route) => !may("acls", route, LAST_REFRESH)))
  }
)

/** For `reverse`, in the direction that opens. */
export const blockReversed = Effect.fnUntraced(
  function*(opening: SendContext, closed: Pick<SendContext, "flow" | "sender">, topics: ReadonlyArray<string>) {
    yield* transferBlocks(closed, opening.sender)
    return yield* prepareStandby(opening, topics.map((name) => ({ source: name, target: name })))
  }
)
