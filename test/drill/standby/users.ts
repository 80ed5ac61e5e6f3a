/** What administrators change on the primary while the service runs unattended. */
import { Effect } from "effect"
import type { Oracle } from "../oracle/oracle.ts"
import type { World } from "../world.ts"
import type { SourceChange } from "./standby.ts"

export const CHANGED_CONFIG = "max.message.bytes"
/** Only east has this SCRAM user. onceover cannot copy a password. */
export const LOCAL_USER = "analyst"

/** Null unless the source topic exists and is mirrored. */
const beginChange = (oracle: Oracle): SourceChange | null => {
  const { route, sources: [log] } = oracle
  return log === undefined || !oracle.is("mirroring") ? null : { route, topicId: log.topicId }
}

export const isCurrent = ({ route, sources }: Oracle, change: SourceChange): boolean =>
  change.route === route && change.topicId === sources[0]?.topicId

export const changeConfig = Effect.fnUntraced(function*(world: World, oracle: Oracle) {
  const change = beginChange(oracle)
  if (change === null) return
  const { source, topic } = oracle.route
  const value = `${2_000_000 + world.next()}`
  world.note(`set ${CHANGED_CONFIG} of ${topic} on ${source} to ${value}`)
  const earlier = world.standby.configs.get(oracle)
  let unsynced = earlier?.unsynced
  if (earlier !== undefined && !isCurrent(oracle, earlier)) {
    const arrived = (yield* world.clients[source].describeConfigs(topic)).get(CHANGED_CONFIG)
    unsynced = arrived === earlier.value ? undefined : earlier.value
  }
  yield* world.clients[source].setConfig(topic, CHANGED_CONFIG, value)
  world.standby.configs.set(oracle, { ...change, value, unsynced })
})

/** Lets a new user read the topic, in place of the previous one. */
export const replaceGrant = (world: World, oracle: Oracle): void => {
  const { source, topic } = oracle.route
  const [security, change] = [world.clusters.security[source], beginChange(oracle)]
  if (change === null || !world.site.access.copiesAcls) return
  const before = world.standby.grants.get(oracle)
  const revoked = before !== undefined && isCurrent(oracle, before) ? [...before.revoked, before.user] : []
  const user = `reader${world.next()}`
  security.acls.remove(...revoked.map((name) => `ALLOW ${name} READ topic ${topic}`))
  security.grant(`ALLOW ${user} READ topic ${topic}`)
  world.note([`allow ${user} to read ${topic} on ${source}`, ...revoked.slice(-1)].join(", and revoke "))
  world.standby.grants.set(oracle, { ...change, user, revoked })
}

export const addLocalUser = (world: World): void => {
  const security = world.clusters.embedded?.east.security
  if (security === undefined) return
  world.note(`create the user ${LOCAL_USER} on east`)
  security.acls.users.add(LOCAL_USER)
  security.grant(`ALLOW ${LOCAL_USER} READ topic ${world.oracles[0]!.route.topic}`)
}
