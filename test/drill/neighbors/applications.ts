/** The applications of the theme `neighbors`. Each has one topic, three groups and a transactional id, all named after the topic. */
import { Effect } from "effect"
import { decodeRecords } from "../../../src/kafka/wire/batch/records.ts"
import { groupOf } from "../../kit/embedded/model/group.ts"
import { commitOffset } from "../../kit/embedded/model/groupOffsets.ts"
import type { Log } from "../../kit/embedded/model/partitionLog.ts"
import { deleteTopic } from "../../kit/embedded/model/topics.ts"
import type { Member } from "../client.ts"
import { findWorkersKind } from "../setup.ts"
import type { Image } from "./damage.ts"
import type { Site } from "./site.ts"
import {
  type BystanderTopic,
  BYSTANDERS,
  type ClusterName,
  MIRRORED,
  type MirroredTopic,
  type NewShape
} from "./steps.ts"

export interface Application {
  readonly topic: string
  readonly principal: string
  /** `mirrored`: the operator moves it with the flow. `stray`: its topic is a mistake, and is not judged. */
  role: "mirrored" | "bystander" | "stray"
  cluster: ClusterName
  /** It uses its topic now, so onceover must not change that. */
  isLive: boolean
  /** `promote` has brought it to its cluster. */
  isPromoted: boolean
  /** `reverse` has followed that. */
  isProtected: boolean
  /** It has written to its topic since it came to its cluster. */
  hasWritten: boolean
  /** By consumer group: how far it had read before a forced failover, if the application has not run since. */
  readBeforeOutage?: ReadonlyMap<string, string>
  /** Its running consumer. */
  member: Member | null
  /** Every value that its topic has had. */
  readonly values: Set<string>
  image: Image | null
}

interface TopicShape {
  readonly partitions: number
  readonly settings: Readonly<Record<string, string>>
}

const UNLIMITED = { "retention.ms": "-1" }

/** Retention has emptied `drafts`. `inbox` has never had a record, but a consumer waits there. */
const SHAPES: Readonly<Record<BystanderTopic | MirroredTopic, TopicShape>> = {
  orders: { partitions: 1, settings: UNLIMITED },
  payments: { partitions: 2, settings: { "retention.ms": "2592000000", "max.message.bytes": "2000000" } },
  invoices: { partitions: 1, settings: UNLIMITED },
  profiles: { partitions: 2, settings: { "cleanup.policy": "compact" } },
  drafts: { partitions: 1, settings: { "retention.ms": "60000" } },
  inbox: { partitions: 1, settings: UNLIMITED }
}

/** Differs from every shape above, so that a sync of its configs or partitions shows. */
export const OTHER_SHAPE: TopicShape = {
  partitions: 3,
  settings: { "retention.ms": "3600000", "cleanup.policy": "delete" }
}

const COMPACTED: TopicShape = { partitions: 1, settings: { "cleanup.policy": "compact" } }

/** `defaults` is what a broker creates for a producer. */
export const NEW_TOPICS: Readonly<Record<NewShape, TopicShape>> = {
  defaults: { partitions: 1, settings: {} },
  brief: OTHER_SHAPE,
  compacted: COMPACTED
}

export const STRANGER = "stranger"
const SHARED_PRINCIPAL = "shop"

const listGroups = (topic: string): ReadonlyArray<string> => ["live", "batch", "jobs"].map((kind) => `${topic}-${kind}`)

/** What the application may do, and what others must not gain. */
export const listRequests = ({ principal, topic }: Application): ReadonlyArray<string> =>
  [principal, STRANGER].flatMap((user) => [
    `${user} READ topic ${topic}`,
    `${user} WRITE topic ${topic}`,
    `${user} WRITE transactional-id ${topic}-tx`,
    ...listGroups(topic).map((group) => `${user} READ group ${group}`)
  ])

export const listGrants = ({ scene }: Site, { principal, topic }: Application): ReadonlyArray<string> => {
  const names = scene.grantsPrefixes
    ? { topic: `${topic.slice(0, -1)}*`, groups: [`${topic}-*`], id: `${topic}-*` }
    : { topic, groups: listGroups(topic), id: `${topic}-tx` }
  return [
    `READ topic ${names.topic}`,
    `WRITE topic ${names.topic}`,
    `WRITE transactional-id ${names.id}`,
    ...names.groups.map((group) => `READ group ${group}`)
  ].map((grant) => `ALLOW ${principal} ${grant}`)
}

export const listMirrored = (site: Site, topic?: string): ReadonlyArray<Application> =>
  [...site.applications].filter((one) => one.role === "mirrored" && (topic ?? one.topic) === one.topic)

/** Includes the records of aborted transactions, which a consumer with Kafka's defaults reads. */
export const readValues = ({ batches }: Log, from = 0): ReadonlyArray<string> =>
  batches.filter(({ base, view }) => base >= from && !view.isControl)
    .flatMap(({ view }) => decodeRecords(view).map(({ value }) => `${value}`))

/** The first word of a value names the cluster that it was written to. */
export const toLabel = (clusterId: string): string => clusterId.split("-")[0]!

export const removeTopic = (site: Site, cluster: ClusterName, name: string): void => {
  const { state, wake } = site.embedded[cluster]
  const topic = state.topics.get(name)
  if (topic !== undefined) deleteTopic(state, topic)
  wake()
}

export const emptyTopic = (site: Site, cluster: ClusterName, name: string): void => {
  const { deleteRecords, state } = site.embedded[cluster]
  for (const { index, log } of state.topics.get(name)?.partitions ?? []) deleteRecords(name, index, log.endOffset)
}

/** Creates the topic and the ACLs. The application does not run yet. */
export const install = (
  site: Site,
  fields: Pick<Application, "cluster" | "principal" | "role" | "topic">,
  shape: TopicShape
): Application => {
  const state = { isLive: false, isPromoted: false, isProtected: false, hasWritten: false, member: null, image: null }
  const application = { ...fields, ...state, values: new Set<string>() }
  const { acls, createTopic } = site.embedded[fields.cluster]
  createTopic(fields.topic, shape)
  acls.add(...listGrants(site, application))
  site.applications.add(application)
  return application
}

/** Writes to each partition. The running consumer reads everything, and the stopped one stays behind, except in a stray topic. */
export const work = (site: Site, application: Application, count: number): void => {
  const { cluster, role, topic } = application
  const { append, state } = site.embedded[cluster]
  for (const { index: partition, log } of state.topics.get(topic)?.partitions ?? []) {
    const values = Array.from({ length: count }, () => `${toLabel(state.clusterId)}-${topic}-${site.next()}`)
    if (count > 0) append(topic, partition, values.map((value) => ({ key: value, value })))
    for (const value of values) application.values.add(value)
    const commit = (group: string, offset: number) =>
      commitOffset(groupOf(state, `${topic}-${group}`), { topic, partition, offset, leaderEpoch: -1, metadata: "" })
    commit("live", log.endOffset)
    commit("batch", role === "stray" ? log.endOffset : Math.max(log.startOffset, log.endOffset - count))
  }
  application.hasWritten ||= count > 0
  delete application.readBeforeOutage
}

/** From now on, the topic is judged. */
export const start = Effect.fnUntraced(function*(site: Site, application: Application) {
  const { cluster, topic } = application
  const { createTopic, state } = site.embedded[cluster]
  site.change(() => {
    application.isLive = true
    if (!state.topics.has(topic)) site.note(`the producer of ${topic} creates it on ${cluster}`)
    const { partitions } = state.topics.get(topic) ?? createTopic(topic, NEW_TOPICS.defaults)
    for (const value of partitions.flatMap(({ log }) => readValues(log))) application.values.add(value)
  })
  application.member = yield* site.clients[cluster].join(`${topic}-live`, [topic])
})

export const stop = Effect.fnUntraced(function*(site: Site, application: Application) {
  const { cluster, member, topic } = application
  site.change(() => Object.assign(application, { isLive: false, member: null }))
  if (member !== null) yield* site.clients[cluster].leave(`${topic}-live`, member)
})

/** Gives the share group its start offset. Call it before the topic is judged, because it takes time. */
export const addShareGroup = ({ clients, scene }: Site, { cluster, topic }: Application, offset: number) =>
  clients[cluster].commit(
    { kind: findWorkersKind(scene), name: `${topic}-jobs` },
    undefined,
    { topic, partition: 0 },
    offset
  )

const open = Effect.fnUntraced(function*(site: Site, application: Application, count: number) {
  work(site, application, count)
  if (application.topic === "drafts") emptyTopic(site, application.cluster, application.topic)
  else yield* addShareGroup(site, application, 0)
  // The consumers of `drafts` and `invoices` run only now and then.
  if (["drafts", "invoices"].includes(application.topic)) site.change(() => void (application.isLive = true))
  else yield* start(site, application)
})

export const populate = Effect.fnUntraced(function*(site: Site) {
  const { compactsOrders, hasEmptyTargets, sharesPrincipal, startsLate } = site.scene
  for (const topic of MIRRORED) {
    const principal = sharesPrincipal ? SHARED_PRINCIPAL : `${topic}-app`
    const shape = topic === "orders" && compactsOrders ? COMPACTED : SHAPES[topic]
    const application = install(site, { topic, principal, role: "mirrored", cluster: "east" }, shape)
    if (topic !== "payments" || !startsLate) yield* open(site, application, 4)
    if (hasEmptyTargets) site.embedded.west.createTopic(topic, { partitions: SHAPES[topic].partitions })
    yield* open(
      site,
      install(site, { topic, principal: "tester", role: "bystander", cluster: "north" }, OTHER_SHAPE),
      9
    )
  }
  for (const topic of BYSTANDERS) {
    const fields = { topic, principal: `${topic}-app`, role: "bystander", cluster: "west" } as const
    yield* open(site, install(site, fields, SHAPES[topic]), topic === "inbox" ? 0 : 3)
  }
})

export const runTraffic = Effect.fnUntraced(function*(site: Site, quiet?: string) {
  site.note(`the applications write and read${quiet === undefined ? "" : `, except in ${quiet}`}`)
  const busy = [...site.applications].filter(({ topic }) => topic !== quiet)
  for (const application of busy) {
    if (application.role === "mirrored" && !application.isLive) yield* start(site, application)
  }
  site.change(() => {
    for (const application of busy) {
      const isIdle = application.role === "bystander" && ["drafts", "inbox"].includes(application.topic)
      if (!isIdle) work(site, application, 2)
    }
  })
})
