/** Makes the accidents of the theme `neighbors`. Each function returns false if it has had no effect, and so does not count. */
import { Effect } from "effect"
import { flowOfControlTopic } from "../../../src/flow/control/controlLog.ts"
import { fetch } from "../../../src/kafka/wire/messages/fetch.ts"
import { TOPIC_AUTHORIZATION_FAILED } from "../../../src/kafka/wire/protocol/errorCodes.ts"
import { editResponses } from "../../kit/embedded/intercept.ts"
import { code } from "../../kit/embedded/model/codes.ts"
import { SIDES } from "../clusters.ts"
import * as apps from "./applications.ts"
import { nameFlow, opposite, readConfig, rollOut } from "./files.ts"
import { loseRecords, REBUILT } from "./onlyCopies.ts"
import type { Site } from "./site.ts"
import type { ClusterName, NeighborStepOf } from "./steps.ts"

/** Longer than the timeouts of a flow's start and of most commands. */
const SLOW_MS = 70_000

const loseTopic = Effect.fnUntraced(function*(site: Site, { shape, topic }: NeighborStepOf<"loseTopic">) {
  const [application] = apps.listMirrored(site, topic)
  if (application?.isLive !== true) return false
  const { cluster } = application
  site.note(`delete ${topic} on ${cluster}${shape === undefined ? "" : `, and create it again (${shape})`}`)
  yield* apps.stop(site, application)
  loseRecords(site, () => {
    apps.removeTopic(site, cluster, topic)
    application.hasWritten = false
    if (shape === undefined) return
    site.embedded[cluster].createTopic(topic, apps.NEW_TOPICS[shape])
    apps.work(site, application, 2)
  })
  if (shape !== undefined) yield* apps.start(site, application)
  return true
})

/** Undefined while the flow's applications run on both clusters. */
const findPrimary = (site: Site): ClusterName | undefined => {
  const [primary, other] = new Set(apps.listMirrored(site).map(({ cluster }) => cluster))
  return other === undefined ? primary : undefined
}

export const backUp = (site: Site): void => {
  const primary = findPrimary(site)
  if (primary === undefined) return
  site.note(`back up ${primary}`)
  site.backups.set(primary, site.embedded[primary].backUp())
}

const rebuild = (site: Site, cluster: ClusterName, keepsId: boolean): void => {
  const { acls, rebuild: startEmpty, security, state } = site.embedded[cluster]
  startEmpty(keepsId ? state.clusterId : `${REBUILT}-cluster-${site.next()}`)
  site.backups.delete(cluster)
  acls.stored.clear()
  security.grantMirror()
  for (const application of site.applications.values().filter((one) => one.cluster === cluster)) {
    if (application.role === "mirrored") acls.add(...apps.listGrants(site, application))
    else site.applications.delete(application)
  }
}

const loseCluster = Effect.fnUntraced(function*(site: Site, { how, staysIdle }: NeighborStepOf<"loseCluster">) {
  const primary = findPrimary(site)
  const backup = primary && site.backups.get(primary)
  if (primary === undefined || (how === "restore" && backup === undefined)) return false
  site.note(`${how} ${primary}`)
  const running = [...site.applications].filter(({ cluster, member }) => cluster === primary && member !== null)
  for (const application of running) yield* apps.stop(site, application)
  const { createTopic, restore, state } = site.embedded[primary]
  // A flow cannot know that a moved application will come back to a topic that its target no longer has.
  const writers = apps.listMirrored(site).filter(({ isPromoted }) => isPromoted || staysIdle !== true)
  loseRecords(site, () => {
    if (how === "restore") restore(backup!)
    else rebuild(site, primary, how === "rebuildWithId")
    for (const application of writers) {
      if (!state.topics.has(application.topic)) createTopic(application.topic, apps.NEW_TOPICS.defaults)
      apps.work(site, application, 2)
    }
  })
  const returning = running.filter((one) => site.applications.has(one) && state.topics.has(one.topic))
  for (const application of returning) yield* apps.start(site, application)
  return true
})

const emptyCopy = (site: Site, { topic }: NeighborStepOf<"emptyCopy">) =>
  Effect.sync(() => {
    const [application] = apps.listMirrored(site, topic)
    if (application === undefined) return false
    const standby = opposite(application.cluster)
    site.note(`delete the records of ${topic} on ${standby}`)
    site.change(() => apps.emptyTopic(site, standby, topic))
    return true
  })

const rollBack = Effect.fnUntraced(function*(site: Site, { by, files }: NeighborStepOf<"rollBack">) {
  const earlier = site.earlierFiles.at(-files) ?? site.earlierFiles[0]
  if (earlier === undefined) return false
  yield* rollOut(site, by, (path) => {
    site.note("roll back to an earlier file")
    site.files.set(path, earlier)
  })
  return true
})

/** The topics are still listed. Without DESCRIBE, no flow could know of them. */
const hideControl = Effect.fnUntraced(function*(site: Site, { how }: NeighborStepOf<"hideControl">) {
  if (site.mishaps.some((one) => one.do === "hideControl")) return false
  site.note(`the control topics of other flows are ${how}`)
  site.hidesControl = true
  const errorCode = how === "denied" ? TOPIC_AUTHORIZATION_FAILED : code.NOT_LEADER_OR_FOLLOWER
  const isOwner = (connectionId: string, flow: string): boolean =>
    site.files.keys().filter((path) => connectionId.startsWith(path))
      .some((path) => readConfig(site, path).flows.map(nameFlow).includes(flow.replace(/\.reverse$/, "")))
  for (const side of SIDES) {
    editResponses(site.embedded[side], fetch, (response, { connection, state }) => ({
      ...response,
      responses: response.responses.map((entry) => {
        const flow = flowOfControlTopic(state.topicsById.get(entry.topicId ?? "")?.name ?? "")
        if (!site.hidesControl || flow === null || isOwner(connection.id, flow)) return entry
        return { ...entry, partitions: entry.partitions.map((one) => ({ ...one, errorCode, records: null })) }
      })
    }))
  }
  const recover = Effect.sync(() => {
    site.note("the control topics can be read again")
    site.hidesControl = false
  })
  if (how === "slow") yield* Effect.forkDetach(Effect.delay(recover, SLOW_MS))
  return true
})

export const ACCIDENTS = { loseTopic, loseCluster, emptyCopy, rollBack, hideControl }
