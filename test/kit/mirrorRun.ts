/** What the tests of running mirrors share: records that keep coming, sums of metrics, members of a group, waiting for an outcome. */
import { Admin } from "@platformatic/kafka"
import { Effect } from "effect"
import { shareGroupDescribe } from "../../src/kafka/wire/messages/shareGroupDescribe.ts"
import { makeCluster } from "../../src/kafka/wire/client/clusterClient.ts"
import { endOffsets } from "./admin.ts"
import { readTopics } from "./auditor.ts"
import { compare, type Comparison, describeComparison } from "./compare.ts"
import { type Bootstrap, type LoadRecord, makeRecords, openLoader } from "./loader.ts"
import type { FlowState, Onceover } from "./onceover.ts"
import { until } from "./until.ts"

export interface Feed {
  /** Records confirmed by the source so far. */
  readonly sent: () => number
  /** Waits until this many more records are on the source. */
  readonly more: (count: number) => Promise<void>
  /** Ends it; how many records there are. */
  readonly stop: () => Promise<number>
}

export interface FeedSpec {
  readonly topic: string
  readonly targetTopic: string
  readonly partitions: number
  /** Default 2 000. */
  readonly ahead?: number
  /** Records at once. Default 100. */
  readonly chunk?: number
  /** The most to wait for the mirror, milliseconds. Default 120 000. */
  readonly timeoutMs?: number
  /** The feed closes it. Default: librdkafka's producer. */
  readonly producer?: { send: (records: Iterable<LoadRecord>) => Promise<unknown>; close: () => Promise<void> }
}

/** Records on and on, round robin over the partitions, never more than `ahead` before what the target topic has. */
export const startFeed = async (
  source: Bootstrap,
  target: Bootstrap,
  spec: FeedSpec
): Promise<Feed> => {
  const { ahead = 2_000, chunk = 100, partitions, targetTopic, timeoutMs = 120_000, topic } = spec
  const loader = spec.producer ?? await openLoader(source)
  let sent = 0
  let going = true
  const arrived = async () => (await endOffsets(target, targetTopic)).reduce((sum, end) => sum + end, 0)
  const loop = (async () => {
    while (going) {
      await loader.send(makeRecords({ topic, count: chunk, partitions, from: sent }))
      sent += chunk
      await until(async () => !going || (await arrived()) > sent - ahead, {
        timeoutMs,
        what: `the mirror to come within ${ahead} records`
      })
    }
  })()
  // Told by `stop`, which waits for it.
  loop.catch(() => undefined)
  return {
    sent: () => sent,
    more: async (count) => {
      const wanted = sent + count
      await until(() => sent >= wanted, {
        timeoutMs,
        what: () => `${wanted} records on the source; there are ${sent}`
      })
    },
    stop: async () => {
      going = false
      await loop
      await loader.close()
      return sent
    }
  }
}

/** The sum of a metric over all its series with these labels; 0 when it has none. */
export const metric = async (
  mirror: Onceover,
  name: string,
  labels: Readonly<Record<string, string>> = {}
): Promise<number> => {
  const samples = (await mirror.metrics()).get(name) ?? []
  return samples
    .filter((sample) => Object.entries(labels).every(([label, value]) => sample.labels[label] === value))
    .reduce((sum, { value }) => sum + value, 0)
}

/** How many members the coordinator has in a share group. */
export const shareMembers = (cluster: Bootstrap, groupId: string): Promise<number> =>
  Effect.runPromise(Effect.scoped(Effect.gen(function*() {
    const client = yield* makeCluster("test", { "bootstrap.servers": cluster.bootstrap })
    const answer = yield* client.request({ kind: "group", key: groupId }, shareGroupDescribe, {
      groupIds: [groupId],
      includeAuthorizedOperations: false
    })
    return answer.groups[0]?.members.length ?? 0
  })))

/** How many members of a consumer group have partitions; 0 while it rebalances. */
export const busyMembers = async (cluster: Bootstrap, groupId: string): Promise<number> => {
  const admin = new Admin({ clientId: "test", bootstrapBrokers: cluster.bootstrap.split(",") })
  try {
    const group = (await admin.describeGroups({ groups: [groupId] })).get(groupId)
    if (group?.state.toUpperCase() !== "STABLE") return 0
    return [...group.members.values()].filter(({ assignments }) => (assignments?.size ?? 0) > 0).length
  } finally {
    await admin.close()
  }
}

export const partitionOf = async (
  mirror: Onceover,
  topic: string,
  partition: number
): Promise<FlowState["partitions"][number] | undefined> =>
  (await mirror.status())?.flows.flatMap((flow) => flow.partitions).find((p) =>
    p.topic === topic && p.partition === partition
  )

/**
 * A test that cares for the `reason` waits for it here. The first may be another: a partition also waits for the marker of the
 * transaction that a refusal has aborted.
 */
export const untilBlocked = (
  mirror: Onceover,
  topic: string,
  partition: number,
  { reason, timeoutMs = 60_000 }: { readonly reason?: RegExp; readonly timeoutMs?: number } = {}
): Promise<unknown> =>
  until(async () => {
    const found = await partitionOf(mirror, topic, partition)
    // The status also has the partitions that are blocked in other processes.
    const isBlockedHere = found?.state === "blocked" && found.blockedIn === undefined
    return isBlockedHere && (reason === undefined || reason.test(found.reason ?? ""))
  }, {
    timeoutMs,
    what: () =>
      `${topic}-${partition} to be blocked by ${String(reason ?? "anything")}; the log ends with\n${
        mirror.output().slice(-2_000)
      }`
  })

/** Compares a topic with its mirror as soon as nothing is missing; the rest of the comparison is for the caller to judge. */
export const untilMirrored = async (
  source: Bootstrap,
  target: Bootstrap,
  places: { readonly topic: string; readonly targetTopic: string },
  mirrors: ReadonlyArray<Onceover> = [],
  timeoutMs = 120_000,
  read = readTopics
): Promise<Comparison> => {
  let last: Comparison | undefined
  await until(async () => {
    const wanted = await read(source, [places.topic])
    const got = await read(target, [places.targetTopic])
    last = compare(wanted, got, { topic: () => places.targetTopic })
    return last.lost.length === 0
  }, {
    timeoutMs,
    everyMs: 300,
    what: () =>
      `all of ${places.topic} on the target: ${last === undefined ? "not read yet" : describeComparison(last)}\n${
        mirrors.map((mirror) => mirror.output().slice(-3_000)).join("\n---\n")
      }`
  })
  return last as Comparison
}
