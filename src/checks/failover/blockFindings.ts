/** The findings about `standby.read.only`. Pure. */
import { listTopics } from "../../util/plural.ts"
import type { FlowSide } from "../../sync/acls/identity.ts"
import { blocksWrites, listBlocks, planBlocks, type UnblockableTopic } from "../../sync/acls/writeBlocks.ts"
import { makeCommand } from "../../flow/findings/commandText.ts"
import { aboutFlow, aboutTopic, type Finding, makeFinding } from "../../flow/findings/finding.ts"
import { isRerouted, listOtherRoutes } from "../../mirror/transforms/routed.ts"
import type { AccessSnapshot, ComparedAcls } from "./access.ts"
import { readStoredAcls } from "../../flow/state/acls.ts"

type BlockContext = Pick<AccessSnapshot, "config" | "flow">

const makeResume = ({ config, flow }: BlockContext, topic: string | ReadonlyArray<string>) =>
  makeCommand("resume", config.path, { flow: flow.name, topic })

export const reportWrittenStandby = (context: BlockContext, topic: string): Finding =>
  makeFinding(
    "standby-written",
    aboutTopic(topic),
    `writes to ${topic} are not blocked on "${context.flow.target}", because records were still being written to it there`,
    { remedies: [{ text: "Once no application writes to it there", command: makeResume(context, topic) }] }
  )

/** What the control records alone show. */
export const findLeftoverBlocks = (snapshot: AccessSnapshot): ReadonlyArray<Finding> => {
  const { flow, records, topics } = snapshot
  const writable = topics.filter(({ target }) => blocksWrites(flow) && readStoredAcls(records).isLeftWritable(target))
  const onSource = new Set(listBlocks(records, "source").map(({ resourceName }) => resourceName))
  const blocked = topics.map(({ source }) => source).filter((topic) => onSource.has(topic))
  const message = `applications cannot write to ${listTopics(blocked)} on "${flow.source}": promote has blocked them`
  const remedies = [{ text: `To stay on "${flow.source}"`, command: makeResume(snapshot, blocked) }]
  return [
    ...writable.map(({ source }) => reportWrittenStandby(snapshot, source)),
    ...blocked.length === 0 ? [] : [makeFinding("primary-blocked", aboutFlow(flow.name), message, { remedies })]
  ]
}

/** The source counts too, because a failover makes it the standby. */
export const findUnblockable = (
  { config, flow, records, topics }: AccessSnapshot,
  { facts, mayAlter, maySourceBeOpen, source }: ComparedAcls,
  onTarget: ReadonlyArray<UnblockableTopic>
): ReadonlyArray<Finding> => {
  if (!blocksWrites(flow)) return []
  const assessed = new Set(topics.map((topic) => topic.source))
  const report = (side: FlowSide, hasAuthorizer: boolean, unblockable: ReadonlyArray<UnblockableTopic>) => {
    const general = hasAuthorizer ? "the mirror lacks ALTER on the cluster" : "the cluster has no authorizer"
    const all = mayAlter[side]
      ? unblockable.filter(({ topic }) => assessed.has(topic))
      : [...assessed].map((topic) => ({ topic, reason: general }))
    return [...Map.groupBy(all, ({ reason }) => reason)].map(([reason, same]) => {
      const message = `writes to ${listTopics(same.map(({ topic }) => topic))} cannot be blocked on "${
        flow[side]
      }": ${reason}`
      const remedies = [{ text: "Change that, or remove standby.read.only from the file" }]
      return makeFinding("writes-not-blocked", aboutFlow(flow.name), message, { remedies })
    })
  }
  const onSource = planBlocks({
    config,
    flow,
    side: "source",
    records,
    acls: source?.acls ?? [],
    topics,
    mayBeOpen: maySourceBeOpen
  })
  const routed = [...topics.filter(isRerouted), ...listOtherRoutes(topics)].map(({ source: topic }) => ({
    topic,
    reason: "a transform routes the records, and onceover manages no ACLs of routed topics"
  }))
  return [
    ...report("target", facts !== null, [...onTarget, ...routed]),
    ...report("source", source !== null, onSource.unblockable)
  ]
}
