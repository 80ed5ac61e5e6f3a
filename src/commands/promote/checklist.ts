/** What the operator has to do before the clients start on the target. Pure. */
import type { ResolvedFlow } from "../../config/types.ts"
import { describeIsolation } from "../session/preview/isolation.ts"
import { MARKER_RISK } from "../../checks/failover/markerClients.ts"
import { listUnpredictable } from "../../mirror/transforms/routed.ts"
import { listFirst } from "../../util/text.ts"
import type { PromotedFlow } from "./report.ts"
import { offsetModeOf } from "../../config/offsetMode.ts"

const CLEAR_STREAMS_STATE =
  "Kafka Streams: empty each instance's state.dir. It holds offsets of the other cluster, and the results would be wrong"

const LISTED_NAMES = 3

/** It does not refer to `check`, which needs the source. */
const describeNames = ({ renamed, target }: PromotedFlow): string => {
  const pairs = renamed.map(({ targets, topic }) => `${targets.join(" and ")} for ${topic}`)
  const rest = pairs.length > LISTED_NAMES ? " (--json lists them under renamed)" : ""
  return `topics have other names on "${target}": subscribe to ${listFirst(pairs, LISTED_NAMES)}${rest}`
}

const describeNoAborted = ({ findingDetails, target }: PromotedFlow, dryRun: boolean): string => {
  const areSomeNamed = findingDetails.some(({ code }) => code === "group-reads-aborted")
  const all = dryRun ? "the groups that would move" : "the moved groups"
  const groups = areSomeNamed ? "the groups that no finding names" : all
  if (dryRun) {
    return `no aborted record lies ahead of ${groups} now, but the flow may still abort a transaction. ` +
      `A consumer that has not caught up when it moves to "${target}" needs isolation.level=read_committed`
  }
  return `no aborted record lies ahead of ${groups}, so they can keep their isolation level. ` +
    `A consumer that starts at an earlier offset on "${target}" needs isolation.level=read_committed`
}

interface ChecklistFacts {
  readonly dryRun: boolean
  readonly force: boolean
  readonly hasStreamsGroup: boolean
  /** The applications may log in with SCRAM. */
  readonly mayUsePasswords: boolean
  /** The findings name every group that has aborted records ahead of it. */
  readonly isAbortedKnown: boolean
  /** The groups read topics that are mirrored both ways. */
  readonly isTwoWay: boolean
}

export const listChecklist = (
  flow: ResolvedFlow,
  promoted: PromotedFlow,
  { dryRun, force, hasStreamsGroup, isAbortedKnown, isTwoWay, mayUsePasswords }: ChecklistFacts
): ReadonlyArray<string> => {
  const { groupMove, groups, renamed, source, target, topics } = promoted
  const outputs = `if the application writes to a ${
    isTwoWay ? "topic that is mirrored only one way" : "mirrored topic"
  }, that topic must move with it (promote --topic), or its producer must stay on "${
    groupMove?.isBack === true ? target : source
  }"`
  if (groupMove?.isBack === true) return [outputs]
  const { isTransactional, keepsOffsets } = offsetModeOf(flow)
  const hasStreams = hasStreamsGroup || topics.some((topic) => /-(changelog|repartition)$/.test(topic))
  const unpredictable = listUnpredictable(flow)
  const expiring = promoted.findingDetails.flatMap(({ code, subject }) =>
    code === "offsets-may-expire" ? [subject.name] : []
  )
  const items: ReadonlyArray<readonly [boolean, string]> = [
    [groupMove !== null, outputs],
    [
      mayUsePasswords,
      `SCRAM passwords are not mirrored, and Kafka cannot show whether they differ: if one was changed only on "${source}", set it on "${target}" too`
    ],
    [
      expiring.length > 0,
      `start the consumers of ${listFirst(expiring, LISTED_NAMES)} soon: their offsets on "${target}" may expire`
    ],
    [
      isTransactional,
      isAbortedKnown && groups.length > 0 ? describeNoAborted(promoted, dryRun) : describeIsolation(target)
    ],
    [
      isTransactional && (dryRun || !isAbortedKnown) && groups.some(({ kind }) => kind === "share"),
      `share groups need the group config share.isolation.level=read_committed on "${target}"`
    ],
    // On the way back, the clients have run on a cluster with markers already.
    [
      isTransactional && flow.reverses === undefined,
      `${MARKER_RISK}. onceover recognizes them only by their default client.id`
    ],
    [renamed.length > 0, describeNames(promoted)],
    [
      unpredictable.length > 0,
      `if your code in transform ${
        unpredictable.join(" or ")
      } chooses other topics on "${target}", subscribe to those too`
    ],
    [hasStreams, CLEAR_STREAMS_STATE],
    [hasStreams && force, "Kafka Streams: check the results. They may lack the last input, or count it twice"],
    [
      groups.some(({ id }) => id.startsWith("connect-")),
      "Kafka Connect: keep the connectors' names, and set consumer.isolation.level=read_committed on the workers. A source connector starts over unless the workers' offset.storage.topic is promoted too"
    ],
    [force, `a group that is not listed above starts at its auto.offset.reset on "${target}"`],
    // Records may have arrived there already, so no order of starting helps. The clusters do not show such a subscription.
    [
      force || groupMove !== null,
      "a consumer that has never committed in one of its topics needs auto.offset.reset=earliest, or it skips records there"
    ],
    // A hosted registry has no topic that would show it, and ACLs may hide the topic of any other.
    [
      flow.schemas === null && flow.reverses === undefined,
      "schemas are not mirrored: a client that uses a schema registry needs the same one, or one with the same ids"
    ],
    [
      !keepsOffsets,
      "offsets in checkpoints or databases (Flink, Spark) are not moved: convert them with offsets translate"
    ]
  ]
  return items.flatMap(([applies, item]) => applies ? [item] : [])
}
