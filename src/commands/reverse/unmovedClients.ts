/**
 * Finds the promoted topics whose applications have stayed on the old primary, as after a `promote --force` by mistake. A reversal
 * would make a standby of the topic that they use. Changes nothing.
 */
import { Effect } from "effect"
import { type ListedGroup, listTopicsOf } from "../../checks/failover/groupInventory.ts"
import { makeCommand } from "../../flow/findings/commandText.ts"
import { aboutFlow, aboutTopic, type Finding, makeFinding } from "../../flow/findings/finding.ts"
import { knownOr, observe } from "../../flow/findings/observed.ts"
import { listTopics } from "../../util/plural.ts"
import { listFirst } from "../../util/text.ts"
import { readGroups } from "../session/read/flowParts.ts"
import { findWrittenOnTarget } from "../session/read/reversalInventory.ts"
import type { PlannedReversal } from "./reversal.ts"

/** By topic: the groups that have offsets in it. */
const indexByTopic = (groups: ReadonlyArray<ListedGroup>) => {
  const readers = groups.flatMap((group) => [...listTopicsOf(group)].map((topic) => ({ topic, id: group.id })))
  return Map.groupBy(readers, ({ topic }) => topic)
}

const reportUnmoved = ({ config, flow }: PlannedReversal, topic: string, groups: ReadonlyArray<string>): Finding => {
  const { source, target } = flow
  const message = `the applications of ${topic} seem to be still on "${source}", which would become the standby. ` +
    `Its consumers run only there (${listFirst(groups)}), and "${target}" has no new record since the promotion`
  const remedies = [{
    text: `If the applications are to move, stop them on "${source}", start them on "${target}", and run reverse again`
  }, {
    text: `If they stay on "${source}", to call the move off`,
    command: makeCommand("resume", config.path, { flow: flow.name, topic })
  }]
  return makeFinding("clients-not-moved", aboutTopic(topic), message, { remedies })
}

/** The synced groups that have members. `problem`: why some may be missing, or null. */
const readRunningGroups = Effect.fnUntraced(function*({ flow, session }: PlannedReversal, side: "source" | "target") {
  const listed = yield* observe(readGroups(session, side, { skipsUnreadable: true }))
  const running = knownOr(listed, []).filter(({ empty, exclusion }) => empty === false && exclusion === null)
  const byTopic = indexByTopic(running)
  if (!listed.isKnown) return { byTopic, problem: `the groups on "${flow[side]}" cannot be read: ${listed.reason}` }
  const unread = running.filter(({ positions }) => positions === null).map(({ id }) => id)
  if (unread.length === 0) return { byTopic, problem: null }
  return { byTopic, problem: `the offsets of running groups on "${flow[side]}" cannot be read: ${listFirst(unread)}` }
})

/** It is only a note, because an old primary that cannot list its groups yet must not keep the new one without a standby. */
const reportUnchecked = ({ flow }: PlannedReversal, topics: ReadonlyArray<string>, problem: string): Finding => {
  const message = `could not check whether the applications of ${listTopics(topics)} have moved, because ${problem}`
  const text = `If any still run on "${flow.source}", stop them, and start them on "${flow.target}"`
  return makeFinding("clients-not-checked", aboutFlow(flow.name), message, { remedies: [{ text }] })
}

/** A consumer that has come back with the old primary is no reason to leave a topic unprotected, if the new primary's is in use. */
export const findUnmovedClients = Effect.fnUntraced(function*(reversal: PlannedReversal) {
  const { clusters, plan: { continued, inventory } } = reversal
  if (continued.length === 0) return []
  const onOld = yield* readRunningGroups(reversal, "source")
  const mayBeRead = continued.filter(({ source }) => onOld.problem !== null || onOld.byTopic.has(source))
  if (mayBeRead.length === 0) return []
  const onNew = yield* readRunningGroups(reversal, "target")
  const unread = mayBeRead.filter(({ target }) => !onNew.byTopic.has(target))
  const written = yield* findWrittenOnTarget(clusters.target, inventory, unread)
  const unused = unread.map(({ source }) => source).filter((topic) => !written.has(topic))
  if (unused.length === 0) return []
  const unmoved = unused.flatMap((topic) => {
    const groups = onOld.byTopic.get(topic)?.map(({ id }) => id)
    return groups === undefined ? [] : [reportUnmoved(reversal, topic, groups)]
  })
  const problems = [onOld.problem, onNew.problem].filter((problem) => problem !== null)
  return [...unmoved, ...problems.map((problem) => reportUnchecked(reversal, unused, problem))]
})
