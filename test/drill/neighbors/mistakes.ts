/** Makes the mistakes of the theme `neighbors`. Each function returns false if it has had no effect, and so does not count. */
import { Effect } from "effect"
import { flowTopicName } from "../../../src/txn/ledger/ledgerTopic.ts"
import type { Side } from "../clusters.ts"
import { FILE } from "../setup.ts"
import * as apps from "./applications.ts"
import { editFile, nameFlow, opposite, readConfig, rollOut, runInit, SECOND_FILE, selectIntervals } from "./files.ts"
import { runOrder } from "./runbooks.ts"
import type { Site } from "./site.ts"
import { INTERNAL_TOPICS, type NeighborStepOf } from "./steps.ts"

const INTERNAL_PREFIX = "__onceover_"

export const listInternalTopics = (site: Site, side: Side): ReadonlyArray<string> =>
  [...site.embedded[side].state.topics.keys()].filter((name) => name.startsWith(INTERNAL_PREFIX))

const edit = Effect.fnUntraced(function*(site: Site, { by, what }: NeighborStepOf<"edit">) {
  yield* rollOut(site, by, (path) => {
    site.note(`edit the file: ${what}`)
    editFile(site, what, path)
  })
  return true
})

const initAgain = Effect.fnUntraced(function*(site: Site, { from, topic }: NeighborStepOf<"initAgain">) {
  const topics = topic === undefined ? [] : [topic]
  if (!(yield* runInit(site, SECOND_FILE, from, topics, selectIntervals(site)))) return false
  site.hosts.set("p3", SECOND_FILE)
  yield* site.startServices
  return true
})

const breakInternal = (site: Site, { how, side, topic }: NeighborStepOf<"breakInternal">): boolean => {
  const flow = nameFlow(readConfig(site, FILE).flows[0])
  const existing = listInternalTopics(site, side)
  // Before the first run, another team creates the topics for a mirror that may not.
  const planned = INTERNAL_TOPICS.map((kind) => flowTopicName(`${INTERNAL_PREFIX}${kind}_`, flow))
  const chosen = (how === "create" && existing.length === 0 ? planned : existing)
    .filter((name) => name.startsWith(INTERNAL_PREFIX + (topic ?? "")))
  for (const name of chosen) {
    site.note(`${how} ${name} on ${side} by hand`)
    if (how === "empty") apps.emptyTopic(site, side, name)
    else apps.removeTopic(site, side, name)
    if (how === "create") site.embedded[side].createTopic(name)
  }
  return chosen.length > 0
}

const addStray = Effect.fnUntraced(function*(site: Site, cluster: apps.Application["cluster"], topic: string) {
  site.note(`create ${topic} on ${cluster}, with records, groups and ACLs`)
  const stray = apps.install(site, { topic, cluster, principal: apps.STRANGER, role: "stray" }, apps.OTHER_SHAPE)
  apps.work(site, stray, 12)
  yield* apps.addShareGroup(site, stray, 12)
})

const namesake = Effect.fnUntraced(function*(site: Site, { topic }: NeighborStepOf<"namesake">) {
  if (site.embedded.east.state.topics.has(topic)) return false
  yield* addStray(site, "east", topic)
  return true
})

const deleteOld = Effect.fnUntraced(function*(site: Site, { returns, topic }: NeighborStepOf<"deleteOld">) {
  const [application] = apps.listMirrored(site, topic)
  if (application?.isPromoted !== true) return false
  const old = opposite(application.cluster)
  site.note(`delete ${topic} and its ACLs on ${old}`)
  site.change(() => apps.removeTopic(site, old, topic))
  site.embedded[old].acls.remove(...apps.listGrants(site, application))
  if (returns) yield* addStray(site, old, topic)
  return true
})

const takeName = Effect.fnUntraced(function*(site: Site, { topic }: NeighborStepOf<"takeName">) {
  const [previous] = apps.listMirrored(site, topic)
  if (previous === undefined) return false
  const isOwner = previous.cluster === "west"
  if (isOwner) yield* apps.stop(site, previous)
  site.note(`an application on west replaces ${topic} by a topic of its own`)
  site.change(() => {
    // The application on east has nowhere to move to any more.
    if (isOwner) site.applications.delete(previous)
    else {
      previous.role = "bystander"
      // The flow has records and offsets to write before its next topic refresh.
      if (previous.isLive) apps.work(site, previous, 2)
    }
    apps.removeTopic(site, "west", topic)
    const fields = { topic, cluster: "west", principal: "newcomer", role: "bystander" } as const
    const application = apps.install(site, fields, apps.OTHER_SHAPE)
    apps.work(site, application, 3)
    application.isLive = true
  })
  return true
})

const wrongDay = Effect.fnUntraced(function*(site: Site, { lines }: NeighborStepOf<"wrongDay">) {
  let hasSucceeded = false
  for (const line of lines) {
    const { code } = yield* runOrder(site, [...line.split(" "), FILE])
    hasSucceeded ||= code === 0
  }
  return hasSucceeded
})

export const MISTAKES = {
  edit,
  initAgain,
  breakInternal: (site: Site, step: NeighborStepOf<"breakInternal">) => Effect.sync(() => breakInternal(site, step)),
  namesake,
  deleteOld,
  takeName,
  wrongDay
}
