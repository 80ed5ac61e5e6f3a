/** What an operator does rightly in the theme `neighbors`. */
import { Effect } from "effect"
import { settingOf } from "../../kit/embedded/model/settings.ts"
import { SIDES } from "../clusters.ts"
import type { FlowReport } from "../invocation.ts"
import { FILE } from "../setup.ts"
import {
  type Application,
  listGrants,
  listMirrored,
  readValues,
  removeTopic,
  start,
  stop,
  work
} from "./applications.ts"
import { describeClusters, isRight, opposite, readConfig, RIGHT_FILE } from "./files.ts"
import type { Site } from "./site.ts"
import type { ClusterName, NeighborStepOf } from "./steps.ts"

const CATCH_UP_MS = 120_000
const MESSAGE_BYTES = 3_000_000

const toScope = (topic?: string): ReadonlyArray<string> => topic === undefined ? [] : ["--topic", topic]

const hasCopies = (site: Site, { cluster, topic }: Application): boolean => {
  const [originals = [], copies] = [cluster, opposite(cluster)].map((side) =>
    site.embedded[side].state.topics.get(topic)?.partitions.flatMap(({ log }) => readValues(log).slice(-1))
  )
  return copies !== undefined && originals.every((value) => copies.includes(value))
}

/** Waits until the standby has the last record of each partition. */
export const awaitCopies = (site: Site, applications: ReadonlyArray<Application>): Effect.Effect<boolean> =>
  site.until(() => applications.every((application) => hasCopies(site, application)), CATCH_UP_MS)

export const launch = Effect.fnUntraced(function*(site: Site) {
  if (site.hosts.has("p1")) return
  for (const host of site.scene.hasTwoProcesses ? ["p1", "p2"] : ["p1"]) site.hosts.set(host, FILE)
  yield* site.startServices
  if (site.isOrdinary && !(yield* awaitCopies(site, listMirrored(site)))) {
    site.fail({ invariant: 6, rule: "a flow among neighbors does not start", detail: "its topics have no copies" })
  }
})

/** A runbook's command in a wrong file would be a second mistake. */
export const canFollowRunbook = (site: Site): boolean =>
  site.hosts.has("p1") && site.hosts.values().every((file) => isRight(site, file))

/** An owner has lowered the retention since the move. Only the operator knows whether the old primary's records may expire. */
const hasShorterRetention = (site: Site, topic: string): boolean =>
  listMirrored(site, topic).some(({ cluster }) => {
    const read = (side: ClusterName): number => {
      const ms = Number(settingOf(site.embedded[side].state, "topic", topic, "retention.ms"))
      return ms < 0 ? Infinity : ms
    }
    return read(cluster) < read(opposite(cluster))
  })

const listStops = (flows: ReadonlyArray<FlowReport>) =>
  flows.flatMap(({ findingDetails = [] }) => findingDetails).filter(({ outcome }) => outcome === "stops")

const isRetentionHeld = (site: Site, flows: ReadonlyArray<FlowReport>): boolean => {
  const stops = listStops(flows)
  return stops.length > 0 &&
    stops.every(({ code, subject }) => code === "config-deletes-records" && hasShorterRetention(site, subject.name))
}

/** By consumer group: the topic's id on that cluster, and the group's offsets. The share group reads nothing. */
const describeProgress = (site: Site, cluster: ClusterName, topic: string): ReadonlyMap<string, string> => {
  const { groups, topics } = site.embedded[cluster].state
  return new Map([`${topic}-live`, `${topic}-batch`].map((group) => {
    const offsets = [...groups.get(group)?.offsets ?? []].map(([key, { offset }]) => `${key}@${offset}`)
    return [group, `${topics.get(topic)?.id} ${offsets.sort()}`]
  }))
}

/** docs/guides/recovery.md allows `group-ahead` for a group that had read that far before the outage. */
const areOnlyIdleGroupsAhead = (site: Site, flows: ReadonlyArray<FlowReport>): boolean => {
  const idle = listMirrored(site).flatMap(({ cluster, readBeforeOutage, topic }) =>
    [...describeProgress(site, opposite(cluster), topic)]
      .filter(([group, progress]) => readBeforeOutage?.get(group) === progress)
      .map(([group]) => group)
  )
  const stops = listStops(flows)
  return stops.length > 0 && stops.every(({ code, subject }) => code === "group-ahead" && idle.includes(subject.name))
}

/** Without `sync.acls: all`, `promote` rightly stops until the owners have granted the other ACLs. Returns whether they lacked any. */
const grantUncopiedAcls = (site: Site, flows: ReadonlyArray<FlowReport>): boolean => {
  const copiesAll = readConfig(site, FILE).flows[0]["sync.acls"] === "all"
  if (copiesAll || !listStops(flows).some(({ code }) => code === "access-lost")) return false
  const countAcls = (): number => SIDES.flatMap((side) => site.embedded[side].acls.list()).length
  const before = countAcls()
  site.note("the owners grant their applications access to the standby")
  site.change(() => {
    for (const one of listMirrored(site)) {
      // The flow must copy this one itself.
      const copied = `ALLOW ${one.principal} READ topic ${one.topic}`
      site.embedded[opposite(one.cluster)].acls.add(...listGrants(site, one).filter((grant) => grant !== copied))
    }
  })
  return countAcls() > before
}

/** Returns the topics that the command reports as done. Without a mistake, a runbook must work as it is written. */
const runRunbookCommand = Effect.fnUntraced(
  function*(site: Site, args: ReadonlyArray<string>): Effect.fn.Return<ReadonlyArray<string>> {
    const { code, out } = yield* site.runCommand([...args, FILE, "--json"])
    site.refusal = code === 0 ? null : { out, clusters: describeClusters(site, FILE) }
    const { flows = [] } = JSON.parse(out || "{}") as { readonly flows?: ReadonlyArray<FlowReport> }
    if (code === 0) return flows.flatMap((one) => one.topics ?? [])
    if (grantUncopiedAcls(site, flows)) return yield* runRunbookCommand(site, args)
    if (!args.includes("--allow") && areOnlyIdleGroupsAhead(site, flows)) {
      return yield* runRunbookCommand(site, [...args, "--allow", "group-ahead"])
    }
    const detail = listStops(flows).map(({ message }) => message).join("; ") || out
    if (args[0] === "reverse" && isRetentionHeld(site, flows)) return []
    if (site.isOrdinary) site.fail({ invariant: 5, rule: `${args[0]} failed among neighbors`, detail })
    return []
  }
)

/** The applications of one cluster stop, and start on the other if `promote` has succeeded for their topic. */
export const move = Effect.fnUntraced(function*(site: Site, { isForced, topic }: NeighborStepOf<"move">) {
  const moving = listMirrored(site, topic)
  const from = moving[0]?.cluster
  const isPossible = moving.every(({ cluster, isLive, isPromoted, isProtected, topic: name }) =>
    cluster === from && (isLive || !site.embedded[cluster].state.topics.has(name)) && (isProtected || !isPromoted)
  )
  if (from === undefined || !isPossible || !canFollowRunbook(site)) return
  const to = opposite(from)
  site.hasLeftHome = true
  if (isForced) {
    site.note(`${from} is down, with records that are not mirrored`)
    site.down.add(from)
    for (const process of site.services.values()) process.disconnect(from)
    site.change(() => moving.forEach((application) => work(site, application, 2)))
  }
  for (const application of moving) yield* stop(site, application)
  const flags = [...toScope(topic), ...isForced ? ["--force"] : [], ...site.hasReversed ? ["--to", to] : []]
  const promoted = yield* runRunbookCommand(site, ["promote", ...flags])
  for (const application of moving) {
    if (promoted.includes(application.topic)) {
      const siteTopic = { home: "east", name: application.topic, copy: application.topic } as const
      if (site.isOrdinary) site.shared.access.judgeMove(siteTopic, to, "promote", isForced !== true)
      site.note(`the application of ${application.topic} moves to ${to}`)
      Object.assign(application, { cluster: to, isPromoted: true, isProtected: false, hasWritten: false })
      application.readBeforeOutage = isForced ? describeProgress(site, from, application.topic) : new Map()
      // The owner tunes the topic, so that a sync of the old primary's configs would show.
      site.embedded[to].configure("topic", application.topic, { "max.message.bytes": `${MESSAGE_BYTES + site.next()}` })
    }
    yield* start(site, application)
  }
  if (site.down.delete(from)) site.note(`${from} is up`)
})

const isReversible = ({ scene: { settings }, shared }: Site): boolean =>
  shared.values.transform === "none" && settings["offsets"] !== "equal" &&
  settings["delivery.guarantee"] !== "at-least-once"

export const protect = Effect.fnUntraced(function*(site: Site, { topic }: NeighborStepOf<"protect">) {
  const moved = listMirrored(site, topic)
  const isDue = moved.length > 0 &&
    moved.every(({ cluster, isPromoted, isProtected }) => isPromoted && !isProtected && cluster === moved[0]!.cluster)
  if (!isDue || !canFollowRunbook(site) || !isReversible(site)) return
  const reversed = yield* runRunbookCommand(site, ["reverse", ...toScope(topic), "--stranded", "leave"])
  for (const application of moved) application.isProtected = reversed.includes(application.topic)
  site.hasReversed ||= reversed.length > 0
})

/** `resume` is the way to call a move off, for as long as the application has written nothing. */
export const runOrder = Effect.fnUntraced(function*(site: Site, args: ReadonlyArray<string>) {
  const topics = args.filter((_, index) => args[index - 1] === "--topic")
  const recalled = listMirrored(site).filter(({ hasWritten, isPromoted, topic }) =>
    args[0] === "resume" && isPromoted && !hasWritten && (topics.length === 0 || topics.includes(topic))
  )
  for (const application of recalled) {
    yield* stop(site, application)
    site.applications.delete(application)
  }
  return yield* site.runCommand(args)
})

export const inspect = Effect.fnUntraced(function*(site: Site, { line }: NeighborStepOf<"inspect">) {
  // Once a topic is promoted, `--commit` is the operator's order to move its groups.
  if (line.includes("--commit") && listMirrored(site).some(({ isPromoted }) => isPromoted)) return
  yield* site.runCommand([...line.split(" "), FILE])
})

/** Does nothing if the service has the right file, and no other runs. */
export const restoreFile = Effect.fnUntraced(function*(site: Site) {
  if (isRight(site, FILE) && site.hosts.values().every((file) => file === FILE)) return
  yield* site.stopServices
  site.note("restore the file")
  site.files.set(FILE, site.files.get(RIGHT_FILE)!)
  for (const [host, file] of site.hosts) if (file !== FILE) site.hosts.delete(host)
  yield* site.startServices
})

export const undo = Effect.fnUntraced(function*(site: Site) {
  for (const application of site.applications.values().filter(({ role }) => role === "stray")) {
    site.note(`delete ${application.topic} on ${application.cluster}`)
    site.applications.delete(application)
    site.change(() => removeTopic(site, application.cluster, application.topic))
  }
  yield* restoreFile(site)
})
