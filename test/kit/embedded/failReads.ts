/** Lists what clients read from an embedded cluster, and makes the brokers respond to chosen reads with an error and no data. */
import * as Code from "../../../src/kafka/wire/protocol/errorCodes.ts"
import type { Embedded } from "./embedded.ts"
import type { Call } from "./handlers/handler.ts"
import { mapResult } from "./intercept.ts"

/** One topic, group or transactional id in one response, or the whole of a response that lists no such entries. */
export interface Read {
  readonly api: string
  /** "" for the whole response. */
  readonly resource: string
  /** The request was for all topics. */
  readonly isListing: boolean
}

/** "unavailable" is an error that clients retry, and "broken" one that they do not know. */
export type ReadFailure = "denied" | "unavailable" | "broken"

export type DecideRead = (read: Read) => ReadFailure | null

type Struct = Readonly<Record<string, unknown>>

interface ReadingApi {
  /** The response's field with an entry for each resource. */
  readonly entries?: string
  /** Undefined: the API has no such error. */
  readonly denied?: number
  readonly unavailable: number
}

const OF_TOPIC = { denied: Code.TOPIC_AUTHORIZATION_FAILED, unavailable: Code.LEADER_NOT_AVAILABLE }
const OF_GROUP = { denied: Code.GROUP_AUTHORIZATION_FAILED, unavailable: Code.COORDINATOR_LOAD_IN_PROGRESS }
const OF_CLUSTER = { denied: Code.CLUSTER_AUTHORIZATION_FAILED, unavailable: Code.REQUEST_TIMED_OUT }

const READING_APIS: Readonly<Record<string, ReadingApi>> = {
  ConsumerGroupDescribe: { ...OF_GROUP, entries: "groups" },
  DescribeAcls: OF_CLUSTER,
  DescribeCluster: { unavailable: Code.REQUEST_TIMED_OUT },
  DescribeConfigs: { ...OF_TOPIC, unavailable: Code.REQUEST_TIMED_OUT, entries: "results" },
  DescribeGroups: { ...OF_GROUP, entries: "groups" },
  DescribeLogDirs: OF_CLUSTER,
  DescribeProducers: { ...OF_TOPIC, entries: "topics" },
  DescribeShareGroupOffsets: { ...OF_GROUP, entries: "groups" },
  DescribeTransactions: {
    ...OF_GROUP,
    denied: Code.TRANSACTIONAL_ID_AUTHORIZATION_FAILED,
    entries: "transactionStates"
  },
  Fetch: { ...OF_TOPIC, entries: "responses" },
  ListGroups: { unavailable: Code.COORDINATOR_LOAD_IN_PROGRESS },
  ListOffsets: { ...OF_TOPIC, entries: "topics" },
  ListTransactions: { unavailable: Code.COORDINATOR_LOAD_IN_PROGRESS },
  Metadata: { ...OF_TOPIC, entries: "topics" },
  OffsetFetch: { ...OF_GROUP, entries: "groups" },
  OffsetForLeaderEpoch: { ...OF_TOPIC, entries: "topics" },
  ShareGroupDescribe: { ...OF_GROUP, entries: "groups" }
}

const NAME_FIELDS = ["name", "topic", "resourceName", "groupId", "transactionalId"]
const OFFSET_FIELDS = new Set(["offset", "endOffset", "highWatermark", "lastStableOffset", "logStartOffset"])

const nameEntry = ({ state }: Call<unknown>, entry: Struct): string =>
  state.topicsById.get(String(entry.topicId))?.name ?? String(NAME_FIELDS.map((field) => entry[field]).find(Boolean))

const clearField = (key: string, value: unknown): unknown => {
  if (Array.isArray(value)) return []
  if (key === "records") return Buffer.alloc(0)
  return OFFSET_FIELDS.has(key) ? -1 : value
}

/** A topic's entry has the error itself, or in each of its partitions. */
const failEntry = (entry: Struct, errorCode: number): Struct => {
  if ("partitions" in entry && !("errorCode" in entry)) {
    return { ...entry, partitions: (entry.partitions as ReadonlyArray<Struct>).map((one) => failEntry(one, errorCode)) }
  }
  const fields = Object.entries(entry).map(([key, value]) => [key, clearField(key, value)])
  return { ...Object.fromEntries(fields), errorCode }
}

/** Install it after all other changes of the handlers. `decide` is called once for each read. */
export const failReads = ({ driver: { engine } }: Embedded, decide: DecideRead): void => {
  for (const { api, handle } of [...engine.handlers]) {
    const reading = READING_APIS[api.name]
    if (reading === undefined) continue
    const codes = { ...reading, broken: Code.UNKNOWN_SERVER_ERROR }
    const serve = (entry: Struct, resource: string, isListing = false): ReadonlyArray<Struct> => {
      const failure = decide({ api: api.name, resource, isListing })
      // A listing omits what the principal may not describe.
      if (failure === "denied" && isListing) return []
      const code = failure === null ? undefined : codes[failure]
      return [code === undefined ? entry : failEntry(entry, code)]
    }
    const edit = (response: Struct, call: Call<unknown>): Struct => {
      if (reading.entries === undefined) return serve(response, "")[0]!
      const isListing = api.name === "Metadata" && (call.request as Struct).topics === null
      const entries = (response[reading.entries] ?? []) as ReadonlyArray<Struct>
      return { ...response, [reading.entries]: entries.flatMap((one) => serve(one, nameEntry(call, one), isListing)) }
    }
    engine.setHandler({ api, handle: (call) => mapResult(handle(call) as Struct, (response) => edit(response, call)) })
  }
}
