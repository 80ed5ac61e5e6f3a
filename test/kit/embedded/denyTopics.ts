/** Serves a client as a broker serves a principal that has no ACL for a topic: listings omit it, and requests for it are denied. */
import { TOPIC_AUTHORIZATION_FAILED } from "../../../src/kafka/wire/protocol/errorCodes.ts"
import { ZERO_UUID } from "../../../src/kafka/wire/protocol/schema.ts"
import type { Embedded } from "./embedded.ts"
import type { Call, Handler } from "./handlers/handler.ts"
import { mapResult } from "./intercept.ts"
import type { ClusterState, Topic } from "./model/state.ts"

/** The APIs that a consumer of the topic uses. Writes to the topic are not denied. */
const READING_APIS = new Set([
  "DescribeConfigs",
  "DescribeProducers",
  "DescribeShareGroupOffsets",
  "Fetch",
  "ListOffsets",
  "Metadata",
  "OffsetCommit",
  "OffsetFetch",
  "OffsetForLeaderEpoch",
  "ShareAcknowledge",
  "ShareFetch"
])
const HEARTBEAT_APIS = new Set(["ConsumerGroupHeartbeat", "ShareGroupHeartbeat"])
const TOPIC_FIELDS = ["name", "resourceName", "topic", "topicId", "topicName"]
/** The resource type in DescribeConfigs. A topic's ACLs do not cover a group or a broker of the same name. */
const TOPIC_CONFIGS = 2

/** A set of names, or a rule that also covers names that do not exist. */
export type DeniedNames = Pick<ReadonlySet<string>, "has" | "size">

/** A lookup asks only about its own topic, because a long poll repeats it at every change of the cluster. */
const filterTopics = (topics: Map<string, Topic>, denied: DeniedNames): Map<string, Topic> =>
  new Proxy(topics, {
    get: (_, member) => {
      if (member === "get") return (key: string) => [topics.get(key)].find((one) => one && !denied.has(one.name))
      const visible = new Map(topics.entries().filter(([, { name }]) => !denied.has(name)))
      const value: unknown = Reflect.get(visible, member)
      return typeof value === "function" ? value.bind(visible) : value
    }
  })

/** `denied` is read at each access, because a long poll may outlast a grant. */
const hideTopics = (state: ClusterState, denied: DeniedNames): ClusterState =>
  new Proxy(state, {
    get: (_, key: keyof ClusterState) =>
      (key === "topics" || key === "topicsById") && denied.size > 0 ? filterTopics(state[key], denied) : state[key]
  })

const isStruct = (value: unknown): value is Readonly<Record<string, unknown>> =>
  typeof value === "object" && value !== null && !Buffer.isBuffer(value)

/** Whether the request, or one of its groups, asks for all topics. */
const isListing = (request: unknown): boolean => {
  const { groups = [], topics } = request as { readonly groups?: ReadonlyArray<unknown>; readonly topics?: unknown }
  return groups.length > 0 ? groups.some(isListing) : topics === null
}

/** Drops the entries of the denied topics from a listing, and gives them the error code in any other response. */
const editEntries = (response: object, isDeniedKey: (nameOrId: string) => boolean, drops: boolean): object => {
  const isDenied = (entry: unknown) =>
    isStruct(entry) && (entry.resourceType ?? TOPIC_CONFIGS) === TOPIC_CONFIGS &&
    TOPIC_FIELDS.some((field) => typeof entry[field] === "string" && isDeniedKey(entry[field]))
  const edit = (value: unknown, isInEntry: boolean): unknown => {
    if (Array.isArray(value)) {
      return value.filter((one) => !drops || !isDenied(one)).map((one) => edit(one, isInEntry || isDenied(one)))
    }
    if (!isStruct(value)) return value
    const fields = Object.entries(value).map(([key, inner]) => {
      if (isInEntry && key === "errorMessage") return [key, null]
      const isCode = key === "errorCode" || (key === "acknowledgeErrorCode" && inner !== 0)
      return [key, isInEntry && isCode ? TOPIC_AUTHORIZATION_FAILED : edit(inner, isInEntry)]
    })
    return Object.fromEntries(fields)
  }
  return edit(response, false) as object
}

const serveRead = ({ handle }: Handler, call: Call<unknown>, denied: DeniedNames): unknown =>
  mapResult(handle({ ...call, state: hideTopics(call.state, denied) }) as object, (response) => {
    // An entry has a topic's name or its id, and a blank in place of the other.
    const isDeniedKey = (key: string): boolean =>
      key !== "" && key !== ZERO_UUID && denied.has(call.state.topicsById.get(key)?.name ?? key)
    return denied.size === 0 ? response : editEntries(response, isDeniedKey, isListing(call.request))
  })

/** The broker checks a subscription only in the heartbeats that carry it. */
const serveHeartbeat: typeof serveRead = ({ handle }, call, denied) => {
  const { subscribedTopicNames } = call.request as { readonly subscribedTopicNames: ReadonlyArray<string> | null }
  return subscribedTopicNames?.some((name) => denied.has(name)) === true
    ? { errorCode: TOPIC_AUTHORIZATION_FAILED, memberEpoch: 0, heartbeatIntervalMs: 0 }
    : handle(call)
}

/** `findDenied` gets each request with the name of its API, and returns null if nothing is denied to that client. */
export const enforceByRequest = (
  { driver: { engine } }: Embedded,
  findDenied: (call: Call<unknown>, api: string) => DeniedNames | null
): void => {
  for (const handler of [...engine.handlers]) {
    const { api, handle } = handler
    if (!READING_APIS.has(api.name) && !HEARTBEAT_APIS.has(api.name)) continue
    const serve = READING_APIS.has(api.name) ? serveRead : serveHeartbeat
    engine.setHandler({
      api,
      handle: (call) => {
        const denied = findDenied(call, api.name)
        return denied === null ? handle(call) : serve(handler, call, denied)
      }
    })
  }
}

/** By default, the topics are denied to every client. */
export const enforceDeniedTopics = (
  embedded: Embedded,
  denied: DeniedNames,
  appliesTo: (clientId: string) => boolean = () => true
): void => enforceByRequest(embedded, ({ connection }) => appliesTo(connection.clientId) ? denied : null)

/** Returns the names of the denied topics, for the test to change. */
export const denyTopics = (embedded: Embedded, appliesTo?: (clientId: string) => boolean): Set<string> => {
  const denied = new Set<string>()
  enforceDeniedTopics(embedded, denied, appliesTo)
  return denied
}
