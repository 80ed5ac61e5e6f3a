/**
 * Finds the groups whose client library hands transaction markers to the application, by the default client ids of their members.
 * A group has no members when it moves, so the flow's leader stores what it has seen. `npm test -- clients` checks the libraries.
 */
import { Effect, Schema } from "effect"
import { offsetModeOf } from "../../config/offsetMode.ts"
import type { ResolvedFlow } from "../../config/types.ts"
import { json, OnePart, Text } from "../../flow/control/fields.ts"
import { type ControlRecord, type ControlRecords, defineKind, untilDeleted } from "../../flow/control/recordKind.ts"
import { aboutGroup, type Finding, makeFinding } from "../../flow/findings/finding.ts"
import { knownOr } from "../../flow/findings/observed.ts"
import { listGroupMembers } from "../../kafka/admin/groupMembers.ts"
import type { Group } from "../../kafka/admin/groups.ts"
import type { Cluster } from "../../kafka/wire/cluster.ts"
import { listAffectedGroups } from "./groupFindings.ts"
import type { FailoverSnapshot } from "./snapshot.ts"

/** [group id]: the library that mishandles markers, as of the last time that the group had members on the source. */
export const MarkerClientRecord = defineKind(
  "marker-client",
  OnePart,
  json(Schema.Struct({ library: Text })),
  untilDeleted("group")
)

/** Versions before 2.2 have no read_committed. */
const UPGRADE_PYTHON = "Move the application to kafka-python 2.2.4 or later"

interface MishandlingLibrary {
  readonly library: string
  readonly clientId: RegExp
  /** The way out that the application's owner can take. */
  readonly remedy: string
  /** If a sound library has the same client id: the message's words up to the one that mishandles markers. */
  readonly doubt?: string
}

const MISHANDLING: ReadonlyArray<MishandlingLibrary> = [
  {
    library: "kafka-go",
    clientId: /\(github\.com\/segmentio\/kafka-go\)$/,
    remedy: "Move the application to franz-go or sarama"
  },
  {
    library: "kafka-python before 2.0.6",
    clientId: /^kafka-python-([01]\.|2\.0\.[0-5](?!\d))/,
    remedy: UPGRADE_PYTHON
  },
  {
    // This fork of kafka-python 2.0.2 kept the default client id, and its version numbers were later used by the original too.
    library: "kafka-python-ng or an early kafka-python 2.1 or 2.2",
    clientId: /^kafka-python-2\.(1\.0|2\.[0-3])(?!\d)/,
    remedy: UPGRADE_PYTHON,
    doubt: "Their client ids are the same. The former"
  }
]

/** The default ids of the libraries that skip markers. The first is Java's. */
const SKIPPING = /^(consumer-.+-\d+$|rdkafka$|kgo$|sarama$|kafkajs$|aiokafka-\d|kafka-python-\d)/

export const MARKER_RISK =
  "kafka-go, kafka-python-ng, and kafka-python before 2.0.6 hand transaction markers to the application as records"

export interface GroupClients {
  /** By group id: the library that mishandles markers. */
  readonly mishandling: ReadonlyMap<string, string>
  /** The other groups that have members. */
  readonly others: ReadonlySet<string>
  /** A group has no members, or one whose client id does not show its library. */
  readonly hasUnknown: boolean
}

/** Share groups are left out: their clients are recent. */
export const readGroupClients = Effect.fnUntraced(function*(source: Cluster, all: ReadonlyArray<Group>) {
  const groups = all.filter(({ kind }) => kind === "consumer")
  const members = yield* listGroupMembers(source, groups)
  const mishandling = new Map<string, string>()
  const others = new Set<string>()
  let hasUnknown = false
  for (const { id } of groups) {
    const ids = (members.get(id) ?? []).map(({ clientId }) => clientId)
    const found = MISHANDLING.find(({ clientId }) => ids.some((one) => clientId.test(one)))
    if (found !== undefined) mishandling.set(id, found.library)
    else if (ids.length > 0) others.add(id)
    hasUnknown ||= found === undefined && (ids.length === 0 || !ids.every((one) => SKIPPING.test(one)))
  }
  return { mishandling, others, hasUnknown } satisfies GroupClients
})

/** By group id: what `seen` shows or, for a group that has no members now, what was stored. */
const recallMishandling = (records: ControlRecords, seen?: GroupClients): ReadonlyMap<string, string> =>
  new Map([
    ...MarkerClientRecord.list(records).flatMap(([[id], { library }]) =>
      seen?.others.has(id) === true ? [] : [[id, library] as const]
    ),
    ...seen?.mishandling ?? []
  ])

/** The changes that bring the stored libraries up to date. `exists` is false for a group that the source no longer has. */
export const planClientRecords = (
  records: ControlRecords,
  { mishandling, others }: GroupClients,
  exists: (group: string) => boolean
): ReadonlyArray<ControlRecord> => {
  const stored = recallMishandling(records)
  return [
    ...[...mishandling].filter(([id, library]) => stored.get(id) !== library)
      .map(([id, library]) => MarkerClientRecord.make([id], { library })),
    ...[...stored.keys()].filter((id) => others.has(id) || !exists(id)).map((id) => MarkerClientRecord.tombstone([id]))
  ]
}

/** A flow keeps its markers once it has written them, so another mode helps only before its first run. */
const reportMishandling = ({ target }: ResolvedFlow, group: string, library: string): Finding => {
  const known = MISHANDLING.find((one) => one.library === library)
  const which = known?.doubt === undefined ? ", which" : `. ${known.doubt}`
  const message = `group ${group} reads with ${library}${which} hands each transaction marker on "${target}" to the ` +
    "application as a record of six zero bytes"
  const remedies = [
    ...known === undefined ? [] : [{ text: known.remedy }],
    { text: "Or let the application skip those records" },
    { text: "Or, before its topics are first mirrored, choose offsets: equal or delivery.guarantee: at-least-once" }
  ]
  return makeFinding("client-reads-markers", aboutGroup(group), message, { remedies })
}

/** One finding for each of the groups whose library mishandles markers, as `seen` shows or as was stored. */
export const findMishandling = (
  flow: ResolvedFlow,
  groups: ReadonlyArray<{ readonly id: string }>,
  records: ControlRecords,
  seen?: GroupClients
): ReadonlyArray<Finding> => {
  const ids = new Set(groups.map(({ id }) => id))
  return [...recallMishandling(records, seen)].filter(([id]) => ids.has(id))
    .map(([id, library]) => reportMishandling(flow, id, library))
}

/** The findings that `promote` would report from what the leader has stored. */
export const recallMishandlingIn = (snapshot: FailoverSnapshot): ReadonlyArray<Finding> => {
  const { flow, groups, records } = snapshot
  if (!offsetModeOf(flow).isTransactional) return []
  const affected = listAffectedGroups(snapshot, knownOr(groups, null)?.groups ?? [])
  return findMishandling(flow, affected.filter(({ exclusion }) => exclusion === null), records)
}
