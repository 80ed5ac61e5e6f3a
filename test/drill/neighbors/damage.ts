/** Invariant 19. It compares a live topic with its last image in the brokers' own state, and reads no finding. */
import { AclIndex } from "../../../src/sync/acls/authorizer.ts"
import { type Acl, describeAcl, LITERAL, TOPIC_RESOURCE } from "../../../src/sync/acls/acl.ts"
import { parseAcl } from "../../kit/embedded/acls.ts"
import type { ClusterState, Topic } from "../../kit/embedded/model/state.ts"
import { listValues } from "../oracle/violation.ts"
import { type Application, listRequests, readValues } from "./applications.ts"
import type { Site } from "./site.ts"

/** Each aspect is a list of facts, so that a difference can be printed. */
const ASPECTS = ["partitions", "configs", "ACLs", "access", "group offsets"] as const

export interface Image {
  readonly topic: Topic
  readonly endOffsets: ReadonlyArray<number>
  readonly facts: Readonly<Record<typeof ASPECTS[number], ReadonlySet<string>>>
}

const listOffsets = ({ groups, shareGroups }: ClusterState, { id, name }: Topic): ReadonlyArray<string> => [
  ...groups.values().flatMap((group) =>
    group.offsets.values().filter(({ topic }) => topic === name)
      .map(({ offset, partition }) => `${group.id} at ${offset} in partition ${partition}`)
  ),
  ...shareGroups.values().flatMap((group) =>
    group.partitions.entries().filter(([key]) => key.startsWith(id))
      .map(([key, { start }]) => `${group.id} at ${start} in partition ${key.slice(id.length + 1)}`)
  )
]

/** A flow within one cluster reads its source through a group of its own. */
const isMirrorGroup = (fact: string): boolean => fact.startsWith("onceover")

const covers = ({ patternType, resourceName, resourceType }: Acl, topic: string): boolean =>
  resourceType === TOPIC_RESOURCE &&
  (patternType === LITERAL ? [topic, "*"].includes(resourceName) : topic.startsWith(resourceName))

/** Null if the topic does not exist. */
export const takeImage = (site: Site, application: Application): Image | null => {
  const { acls, state } = site.embedded[application.cluster]
  const topic = state.topics.get(application.topic)
  if (topic === undefined) return null
  const index = new AclIndex(acls.list())
  const configs = [...state.settings.get(`topic:${topic.name}`) ?? []]
  return {
    topic,
    endOffsets: topic.partitions.map(({ log }) => log.endOffset),
    facts: {
      partitions: new Set(topic.partitions.map(({ index, log }) => `partition ${index} from ${log.startOffset}`)),
      configs: new Set(configs.map(([name, value]) => `${name}=${value}`)),
      ACLs: new Set(acls.list().filter((acl) => covers(acl, topic.name)).map(describeAcl)),
      access: new Set(listRequests(application).filter((request) => index.allows(parseAcl(`ALLOW ${request}`), false))),
      "group offsets": new Set(listOffsets(state, topic).filter((fact) => !isMirrorGroup(fact)))
    }
  }
}

/** `on.target.in.use: continue` lets a flow add records that a topic has never had, unless the topic was promoted. */
const findAppends = (site: Site, { isPromoted, values }: Application, before: Image): ReadonlyArray<string> => {
  const forbidden: Array<{ readonly value: string }> = []
  for (const value of before.topic.partitions.flatMap(({ index, log }) => readValues(log, before.endOffsets[index]))) {
    if (isPromoted || values.has(value) || !site.mayMerge) forbidden.push({ value })
    values.add(value)
  }
  return forbidden.length === 0 ? [] : [`records: gained ${listValues(forbidden)}`]
}

/** Describes each change to the application's topic since its last image. */
export const findDamage = (site: Site, application: Application): ReadonlyArray<string> => {
  const before = application.image
  if (before === null) return []
  const after = takeImage(site, application)
  if (after?.topic !== before.topic) return ["deleted"]
  const changes = ASPECTS.flatMap((aspect) => {
    const [old, now] = [before.facts[aspect], after.facts[aspect]]
    const difference = [
      ...[...old.difference(now)].map((fact) => `lost ${fact}`),
      ...[...now.difference(old)].map((fact) => `gained ${fact}`)
    ]
    return difference.length === 0 ? [] : [`${aspect}: ${difference.join(", ")}`]
  })
  return [...findAppends(site, application, before), ...changes]
}
