/** What users and brokers do to a topic on the primary. */
import { Effect } from "effect"
import { type Client, GROUP_RESOURCE, NO_VALUE } from "../client.ts"
import type { StepOf } from "../steps.ts"
import type { World } from "../world.ts"
import { LIVE_TOPICS, type LiveTopic } from "./life.ts"
import { listEntries, readImage, toGroup, type TopicImage } from "./topicImage.ts"

const DAY_MS = 86_400_000
const DELETE_RETENTION_MS = 20_000
const COMPACTED = { "cleanup.policy": "compact", "delete.retention.ms": `${DELETE_RETENTION_MS}` }
const KEYS = ["a", "b", "c", "d"]
const CONFIGS = [
  ["retention.ms", `${365 * DAY_MS}`],
  ["retention.ms", `${30 * DAY_MS}`],
  ["retention.ms", `${DAY_MS}`],
  ["max.message.bytes", "5000000"]
] as const

export const GROUP_CONFIG = "share.record.lock.duration.ms"
export const GROUP_VALUES = ["40000", "45000", "50000", "55000"]

export const CHANGE_NAMES = [
  "write",
  "deleteKey",
  "configure",
  "grow",
  "expire",
  "compact",
  "commit",
  "deleteGroup",
  "configureGroup",
  "stray",
  "delete"
] as const
export type ChangeName = typeof CHANGE_NAMES[number]

interface Subject {
  readonly world: World
  readonly client: Client
  readonly topic: LiveTopic
  readonly image: TopicImage
  /** From 0 to 3: which key or config, or how many thirds of the log. */
  readonly choice: number
}

const toOffset = ({ choice, image }: Subject): number => {
  const { end, entries } = image.partitions[0]!
  return entries[Math.round(entries.length * choice / 3)]?.offset ?? end
}

const toFirstPartition = ({ name }: LiveTopic) => ({ topic: name, partition: 0 })

/** Writes one record to the primary, and returns its value. */
export const writeRecord = (world: World, topic: LiveTopic, key: string, partition = 0): Effect.Effect<string> => {
  const { primary } = world.life
  const value = `${primary[0]}${world.next()}`
  topic.values.add(value)
  topic.deletedKeys.delete(key)
  return Effect.as(
    world.clients[primary].produce({ topic: topic.name, partition }, [{ key, value, headers: [] }], null),
    value
  )
}

/** Each returns its line of the transcript. */
const CHANGES: Readonly<Record<ChangeName, (subject: Subject) => Effect.Effect<string>>> = {
  write: ({ choice, image, topic, world }) => {
    const partition = topic.isCompacted ? 0 : choice % image.partitions.length
    const written = Effect.forEach(KEYS.slice(choice), (key) => writeRecord(world, topic, key, partition))
    return Effect.map(written, (values) => `produce ${values.join(", ")} to partition ${partition}`)
  },
  deleteKey: ({ choice, client, topic }) => {
    const key = KEYS[choice]!
    if (topic.isCompacted) topic.deletedKeys.add(key)
    topic.hazards.add("deleted-key")
    return Effect.as(
      client.produce(toFirstPartition(topic), [{ key, value: NO_VALUE, headers: [] }], null),
      `delete key ${key}`
    )
  },
  configure: ({ choice, client, topic }) => {
    const [name, value] = CONFIGS[choice]!
    topic.configs?.set(name, value)
    topic.changedConfigs.add(name)
    topic.hazards.add("config")
    return Effect.as(client.setConfig(topic.name, name, value), `set ${name} to ${value}`)
  },
  grow: ({ client, image, topic }) => {
    topic.hazards.add("grown")
    return Effect.as(client.growTopic(topic.name, image.partitions.length + 1), "add a partition")
  },
  expire: (subject) => {
    const { client, topic } = subject
    if (topic.isCompacted) return Effect.succeed("nothing expires")
    topic.hazards.add("expired")
    const offset = toOffset(subject)
    return Effect.as(client.deleteRecords(toFirstPartition(topic), offset), `delete the records before ${offset}`)
  },
  compact: Effect.fnUntraced(function*({ topic, world }) {
    if (!topic.isCompacted) return "nothing is compacted"
    yield* Effect.sleep(DELETE_RETENTION_MS + 1000)
    world.clusters.compact?.(world.life.primary, topic.name)
    return "delete.retention.ms passes, and the log cleaner may run"
  }),
  // A lower offset than before is a reset.
  commit: (subject) => {
    const { client, topic } = subject
    topic.hasCommitted = true
    const offset = toOffset(subject)
    return Effect.as(
      client.commit(toGroup(topic.name), undefined, toFirstPartition(topic), offset),
      `its group commits ${offset}`
    )
  },
  deleteGroup: ({ client, topic }) => {
    topic.hasCommitted = false
    topic.hazards.add("deleted-group")
    return Effect.as(client.deleteGroup(toGroup(topic.name).name), "delete its group")
  },
  configureGroup: ({ choice, client, world }) => {
    const name = world.groups.find(({ kind }) => kind === "share")?.name
    if (name === undefined) return Effect.succeed("no share group can be configured")
    const value = GROUP_VALUES[choice]!
    world.life.hasConfiguredGroup = true
    return Effect.as(
      client.setConfig(name, GROUP_CONFIG, value, GROUP_RESOURCE),
      `set ${GROUP_CONFIG} of ${name} to ${value}`
    )
  },
  stray: Effect.fnUntraced(function*({ topic, world }) {
    const client = world.clients[world.life.standby]
    if ((yield* client.describeTopics([topic.name])).length === 0) return "a stray client finds no topic on the standby"
    topic.hazards.add("stray-write")
    const value = `stray${world.next()}`
    yield* client.produce(toFirstPartition(topic), [{ key: value, value, headers: [] }], null)
    return `a stray client writes ${value} to the standby`
  }),
  delete: ({ client, image, topic }) => {
    topic.hazards.add("deleted")
    for (const { value } of listEntries(image)) if (value !== NO_VALUE) topic.deletedValues.add(value)
    topic.startOver(undefined)
    return Effect.as(client.deleteTopic(topic.name, image.topicId), "delete the topic")
  }
}

const createTopic = Effect.fnUntraced(function*(world: World, client: Client, topic: LiveTopic) {
  const configs = topic.isCompacted ? COMPACTED : {}
  world.note(`create ${topic.name} on ${world.life.primary}`)
  world.site.addTopic(topic.name, world.life.primary)
  yield* world.clusters.exchangeAcls
  yield* client.createTopic(topic.name, 1, configs)
  while ((yield* client.describeTopics([topic.name])).length === 0) yield* Effect.sleep(50)
  topic.startOver(yield* client.describeConfigs(topic.name))
  topic.wasRecreated = topic.hazards.has("deleted")
  for (const name of Object.keys(configs)) topic.changedConfigs.add(name)
})

/** A topic that a forced failover left behind is paused, and the flow creates a paused topic's target without records. */
export const noticeEmptyCopy = Effect.fnUntraced(function*(world: World, topic: LiveTopic) {
  if (topic.configs !== null || !topic.hazards.has("stranded")) return
  const image = yield* readImage(world.clients[world.life.primary], topic.name)
  if (image?.partitions.every(({ end }) => end === 0) === true) topic.startOver(image.configs)
})

/** Creates the topic first if the primary lacks it. */
export const changeTopic = Effect.fnUntraced(function*(world: World, { choice = 0, name, what }: StepOf<"change">) {
  const { primary, topics } = world.life
  const [client, topic] = [world.clients[primary], topics[LIVE_TOPICS.indexOf(name)]!]
  yield* noticeEmptyCopy(world, topic)
  if (topic.configs === null) yield* createTopic(world, client, topic)
  const image = yield* readImage(client, topic.name)
  if (image === null) return world.fail({ invariant: 4, rule: "deleted a topic on the primary", detail: topic.name })
  world.note(`${topic.name} on ${primary}: ${yield* CHANGES[what]({ world, client, topic, image, choice })}`)
})
