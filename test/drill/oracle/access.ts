/** Under `sync.acls: all`, the application may write where it runs, and a user whom east denies is denied everywhere. */
import { SIDES } from "../clusters.ts"
import type { Invocation } from "../invocation.ts"
import type { World } from "../world.ts"
import type { Oracle } from "./oracle.ts"

const USER_ACLS = [
  "ALLOW app ALL topic *",
  "ALLOW app READ group billing",
  "ALLOW intern READ topic *",
  "DENY intern READ topic ord*"
]

const findAcls = ({ clusters, setup }: World) => setup.settings["sync.acls"] === "all" ? clusters.acls : undefined

export const grantAccess = (world: World): void => findAcls(world)?.east.add(...USER_ACLS)

/** Holds at every moment. */
export const judgeAcls = (world: World): void => {
  const acls = findAcls(world)
  if (acls === undefined) return
  const open = SIDES.find((side) => acls[side].allows("intern READ topic orders"))
  if (open !== undefined) world.fail({ invariant: 7, rule: "allowed what the source denies", detail: open })
  const removed = USER_ACLS.find((acl) => !acls.east.has(acl))
  if (removed !== undefined) world.fail({ invariant: 8, rule: "removed a user's ACL", detail: removed })
}

/** Call it after a command. One that moves the applications must let them write, and a planned one blocks the old primary. */
export const judgeWriteAccess = (world: World, oracle: Oracle, command: Invocation): void => {
  const acls = findAcls(world)
  const { route, sources, targets } = oracle
  const isDone = command.code === 0 && command.isUndisturbed && !command.has("--dry-run") && !command.has("--group")
  if (acls === undefined || !isDone || sources.length === 0 || targets.length === 0) return
  const request = `app WRITE topic ${route.topic}`
  const isResumed = ["resume", "reverse"].includes(command.name) && oracle.is("mirroring")
  const isPromoted = command.name === "promote" && oracle.is("promoted")
  if (!isResumed && !isPromoted) return
  const primary = isPromoted ? route.target : route.source
  // `--force` cannot copy an ALLOW that the service had not copied yet.
  const isPlanned = isPromoted && oracle.isSettled
  if (isPlanned ? !acls[primary].allows(request) : acls[primary].has(`DENY ${request}`)) {
    oracle.fail(7, `${command.name} left the application locked out`, `${route.topic} on ${primary}`)
  }
  if (isPlanned && world.settings["standby.read.only"] === true && acls[route.source].allows(request)) {
    oracle.fail(7, "promote left the old primary writable", `${route.topic} on ${route.source}`)
  }
}
