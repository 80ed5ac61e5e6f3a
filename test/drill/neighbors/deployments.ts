/** The deployments that are no mistake: the operator's later files, to which `rollBack` returns, and another team's flow or group. */
import { Effect } from "effect"
import { DENY } from "../../../src/sync/acls/acl.ts"
import { FILE } from "../setup.ts"
import { findPurpose } from "../site/table.ts"
import { type Application, listGrants, listMirrored, removeTopic } from "./applications.ts"
import {
  acceptFile,
  changeFlow,
  excludeTopic,
  opposite,
  renewLogins,
  RIGHT_FILE,
  runInit,
  selectIntervals,
  toCluster
} from "./files.ts"
import { canFollowRunbook } from "./runbooks.ts"
import type { Site } from "./site.ts"
import { MIRRORED, type NeighborStepOf } from "./steps.ts"

const OTHER_TEAMS_FILE = "/etc/onceover/returns.yaml"

type Step = NeighborStepOf<"redeploy">

interface Redeployment {
  readonly isDue: (site: Site) => boolean
  /** Runs while the service is stopped. */
  readonly prepare: (site: Site) => Effect.Effect<void>
}

const hasMoved = ({ cluster, isPromoted, isProtected }: Application): boolean =>
  cluster === "west" && isPromoted && !isProtected

const deleteStandbyTopics = (site: Site): void => {
  for (const { cluster, topic } of listMirrored(site)) {
    const standby = opposite(cluster)
    const { acls } = site.embedded[standby]
    site.note(`delete ${topic} and its write blocks on ${standby}`)
    site.change(() => {
      removeTopic(site, standby, topic)
      for (const acl of acls.list()) {
        if (acl.permissionType === DENY && acl.resourceName === topic) acls.change("remove", acl)
      }
    })
  }
}

const REDEPLOYMENTS: Readonly<Record<Step["what"], Redeployment>> = {
  // The first flow was a pilot. Its copies are deleted, and a flow with another name makes new ones.
  afresh: {
    isDue: (site) => site.isOrdinary && listMirrored(site).every(({ isPromoted }) => !isPromoted),
    prepare: (site) =>
      Effect.sync(() => {
        deleteStandbyTopics(site)
        changeFlow(site, FILE, { name: "production", "group.id": "onceover-production" })
      })
  },
  // After a move, a new file protects west in place of `reverse`.
  backward: {
    isDue: (site) => !site.hasReversed && listMirrored(site).filter(hasMoved).length === MIRRORED.length,
    prepare: Effect.fnUntraced(function*(site) {
      deleteStandbyTopics(site)
      // By default a flow copies no ALLOW WRITE, so the owners have granted it on west themselves.
      site.change(() => site.embedded.west.acls.add(...listMirrored(site).flatMap((one) => listGrants(site, one))))
      // Without `init`, the first flow has written the provenance header. This is the first remedy of `origin-deleted`.
      const header = findPurpose(site.shared.values) === undefined ? { "provenance.header.enabled": false } : {}
      if (!(yield* runInit(site, FILE, "west", MIRRORED, { ...selectIntervals(site), ...header }))) return
      for (const application of listMirrored(site)) application.isProtected = true
    })
  },
  // The moved topics leave the flow.
  excludeMoved: {
    isDue: (site) => listMirrored(site).some(hasMoved),
    prepare: (site) =>
      Effect.sync(() => {
        for (const application of listMirrored(site).filter(hasMoved)) {
          excludeTopic(site, FILE, application.topic)
          application.role = "bystander"
        }
      })
  }
}

/** Returns false if it is not the day for it. */
export const redeploy = Effect.fnUntraced(function*(site: Site, step: Step) {
  const { isDue, prepare } = REDEPLOYMENTS[step.what]
  if (!canFollowRunbook(site) || !isDue(site)) return false
  yield* site.stopServices
  site.note(`deploy a new file: ${step.what}`)
  if (step.retires) yield* site.runCommand(["retire", "--yes", "--force", FILE])
  yield* prepare(site)
  acceptFile(site)
  yield* site.startServices
  return true
})

/** The earlier login stays valid, so a file that is wrong keeps it. */
export const deployLogins = Effect.fnUntraced(function*(site: Site) {
  if (!canFollowRunbook(site)) return
  yield* site.stopServices
  renewLogins(site)
  site.files.set(RIGHT_FILE, site.files.get(FILE)!)
  yield* site.startServices
})

/** The other flow is a nightly job, so it costs no time after its first run. */
export const share = Effect.fnUntraced(function*(site: Site, { by, topic }: NeighborStepOf<"share">) {
  const [application] = listMirrored(site, topic)
  const copy = site.embedded.west.state.topics.get(topic)
  if (application?.isPromoted !== false || copy === undefined || site.sharers.size > 0) return
  if (by === "group") {
    site.note(`group audit reads ${topic} on west`)
    const member = yield* site.clients.west.join("audit", [topic])
    const { endOffset } = site.embedded.west.log(topic, 0)
    yield* site.clients.west.commit({ kind: "consumer", name: "audit" }, member, { topic, partition: 0 }, endOffset)
    site.sharers.set(copy.id, { kind: by, name: "audit", topic })
    return
  }
  site.embedded.north.createTopic("returns")
  site.embedded.north.append("returns", 0, [{ key: "returns", value: "north-returns" }])
  const flow = {
    name: "returns-to-west",
    source: "north",
    target: "west",
    topics: ["returns"],
    "topic.mapping": { returns: topic },
    "on.target.in.use": "continue"
  }
  const clusters = { north: toCluster(site, "north"), west: toCluster(site, "west") }
  site.files.set(OTHER_TEAMS_FILE, JSON.stringify({ clusters, flows: [flow] }))
  const { code } = yield* site.runCommand(["run", OTHER_TEAMS_FILE, "--until-caught-up"])
  if (code === 0) site.sharers.set(copy.id, { kind: by, name: flow.name, topic })
})
