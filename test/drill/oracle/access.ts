/** Tells the site's oracle for access when a command has given a topic's applications a primary. */
import type { Invocation } from "../invocation.ts"
import type { Route } from "../setup.ts"
import type { SiteTopic } from "../site/access.ts"
import type { World } from "../world.ts"
import type { Oracle } from "./oracle.ts"

export const toSiteTopic = ({ source, target, targetTopic, topic, turns }: Route): SiteTopic => ({
  home: turns % 2 === 0 ? source : target,
  name: topic,
  copy: targetTopic
})

/** Call it after a command. */
export const judgeWriteAccess = (world: World, oracle: Oracle, command: Invocation): void => {
  const { route, sources, targets } = oracle
  const isDone = command.code === 0 && command.isUndisturbed && !command.has("--dry-run") && !command.has("--group")
  if (!isDone || sources.length === 0 || targets.length === 0) return
  const isResumed = ["resume", "reverse"].includes(command.name) && oracle.is("mirroring")
  const isPromoted = command.name === "promote" && oracle.is("promoted")
  if (!isResumed && !isPromoted) return
  const primary = isPromoted ? route.target : route.source
  world.site.access.judgeMove(toSiteTopic(route), primary, command.name, isPromoted && oracle.isSettled)
}
