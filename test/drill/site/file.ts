/** Writes a site's file, as YAML or as MirrorMaker's properties. */
import { type Settings, without } from "../setup.ts"
import { findProfile, isMasked, type StoredSite } from "./table.ts"

/** Any further key is a setting at the top of the file. */
export interface Config {
  readonly clusters: Readonly<Record<string, Settings>>
  readonly flows: ReadonlyArray<Settings>
}

/** Removes the settings that a theme or `init` has chosen without knowing the rest of the site. onceover would reject them. */
export const fitFlow = (flow: Settings, site: StoredSite): Settings =>
  [
    ...flow["replication.policy"] !== "identity" && flow["sync.acls"] === "all" ? ["sync.acls"] : [],
    ...isMasked(site) ? ["errors.deadletterqueue.content"] : [],
    ...findProfile(site, "west")?.topics?.replicationFactors ? ["errors.deadletterqueue.topic.replication.factor"] : []
  ].reduce(without, flow)

/** Adds what the manual asks of a flow that fails over to a hosted service. */
export const fitService = (flow: Settings, site: StoredSite): Settings => {
  const { isReadOnly = false, listedNames } = findProfile(site, "west")?.acls ?? {}
  if (isReadOnly) {
    return { ...["sync.acls", "standby.read.only"].reduce(without, flow), "sync.topic.acls.enabled": false }
  }
  // The applications have the same names on both clusters.
  const accounts = [...listedNames?.keys() ?? []].filter((name) => !name.startsWith("User:sa-"))
  const mapping = Object.fromEntries(accounts.map((name) => [name, name]))
  return accounts.length === 0 ? flow : { ...flow, "acls.principal.mapping": mapping }
}

export const toProperties = (settings: Settings, prefix = ""): string =>
  Object.entries(settings).map(([key, value]): string => {
    if (value === undefined) return ""
    return typeof value === "object" && !Array.isArray(value)
      ? toProperties(value as Settings, `${prefix}${key}.`)
      : `${prefix}${key.replaceAll(":", "\\:")} = ${String(value).replaceAll("\\", "\\\\")}\n`
  }).join("")

/** Where MirrorMaker's defaults differ from those that the themes assume. Frequent heartbeats would only cost CPU time. */
const MIRRORMAKER_FLOW = {
  enabled: true,
  "group.protocol": "share",
  "sync.group.offsets.enabled": true,
  "emit.heartbeats.interval.seconds": 30
}

const POLICIES: Settings = { default: "DefaultReplicationPolicy", identity: "IdentityReplicationPolicy" }

const renderFlow = ({ source, target, "replication.policy": policy = "default", ...flow }: Settings): string =>
  toProperties({
    ...MIRRORMAKER_FLOW,
    ...flow["failover.enabled"] === false && { "sync.group.offsets.enabled": false },
    "replication.policy.class": `org.apache.kafka.connect.mirror.${POLICIES[String(policy)]}`,
    ...flow
  }, `${source}->${target}.`)

/** JSON is YAML. */
export const renderConfig = (config: Config, { file }: StoredSite): string => {
  if (file !== "mirrormaker") return JSON.stringify(config)
  const { clusters, flows, ...top } = config
  return toProperties({ clusters: Object.keys(clusters), ...top, ...clusters }) + flows.map(renderFlow).join("")
}
