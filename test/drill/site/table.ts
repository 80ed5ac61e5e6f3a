/**
 * What a site can be. Every theme of the drill and the oracle for `check` draw their site from this table, so that a fault which needs
 * two features can be found by any of them. A new value is one entry here, with its weight and its effect.
 */
import type { ServiceProfile } from "../../kit/embedded/serviceProfile.ts"
import type { Side } from "../clusters.ts"
import type { Settings } from "../setup.ts"
import { SERVICES } from "./services.ts"

interface Entry {
  /** Relative to the other values of its dimension. For an application, it is the chance that the site has one. */
  readonly weight: number
  /** What the operator adds to each flow. */
  readonly settings?: Settings
  /** What the cluster allows. */
  readonly profile?: ServiceProfile
}

const KAFKA_3: ServiceProfile = {
  apis: { lacksShareGroups: true, lacksConsumerProtocol: true, transactionVersion: 0, maxVersions: { Produce: 11 } }
}

const hosted = (name: string): Entry => ({ weight: 1, profile: SERVICES[name]! })

const DIMENSIONS = {
  /** A minimal file has only what the other values need. To any other, a theme may add further settings. */
  file: {
    written: { weight: 4 },
    minimal: { weight: 2 },
    migration: { weight: 1 },
    recovery: { weight: 4 },
    aggregation: { weight: 1 },
    mirrormaker: { weight: 2 }
  },
  flows: {
    one: { weight: 12 },
    "side-by-side": { weight: 3 },
    "both-ways": { weight: 2 },
    "two-files": { weight: 2 },
    merged: { weight: 2 }
  },
  names: {
    identical: { weight: 3 },
    prefixed: { weight: 1, settings: { "replication.policy": "default" } }
  },
  mode: {
    share: { weight: 6 },
    consumer: { weight: 3, settings: { "group.protocol": "consumer" } },
    "at-least-once": { weight: 2, settings: { "delivery.guarantee": "at-least-once" } },
    equal: { weight: 1, settings: { offsets: "equal", "group.protocol": "consumer" } }
  },
  /** `mask` keeps the keys, and `hash` hashes them. transforms.ts has their settings. */
  transform: {
    none: { weight: 8 },
    module: { weight: 2 },
    mask: { weight: 1 },
    hash: { weight: 3 }
  },
  /** Which records the transform gets. */
  selection: {
    all: { weight: 1 },
    table: { weight: 3 },
    "topic-names": { weight: 3 },
    "no-tombstones": { weight: 1 }
  },
  /** This and the login apply to both clusters, except that a hosted service has its own. `open-target` has a closed source. */
  access: {
    closed: { weight: 6 },
    none: { weight: 2 },
    open: { weight: 1 },
    "open-target": { weight: 2 },
    iam: { weight: 1 }
  },
  /** Without a login, the mirror is User:ANONYMOUS, whom the brokers allow everything. */
  login: {
    none: { weight: 1 },
    principal: { weight: 2 },
    "api-key": { weight: 1 },
    "super-user": { weight: 1 }
  },
  source: {
    "kafka-4": { weight: 4 },
    "kafka-3": { weight: 1, profile: KAFKA_3 }
  },
  target: {
    "kafka-4": { weight: 16 },
    "kafka-3": { weight: 3, profile: KAFKA_3 },
    "msk-scram": hosted("msk-scram"),
    "msk-iam": hosted("msk-iam"),
    "msk-serverless": hosted("msk-serverless"),
    "confluent-cloud": hosted("confluent-cloud"),
    aiven: hosted("aiven"),
    redpanda: hosted("redpanda"),
    "event-hubs": hosted("event-hubs")
  },
  /** A site has any number of these. `restricted` have ACLs on their own topics, and `wide` has them on everything, as Connect does. */
  applications: {
    member: { weight: 0.4 },
    assigns: { weight: 0.5 },
    share: { weight: 0.8 },
    "both-sites": { weight: 0.3 },
    restricted: { weight: 0.7 },
    wide: { weight: 0.4 }
  }
} satisfies Record<string, Record<string, Entry>>

export type Dimension = keyof typeof DIMENSIONS
export type Value<D extends Dimension> = keyof typeof DIMENSIONS[D] & string

export const TABLE: { readonly [D in Dimension]: Readonly<Record<Value<D>, Entry>> } = DIMENSIONS

export type SiteValues =
  & { readonly [D in Exclude<Dimension, "applications">]: Value<D> }
  & { readonly applications: ReadonlyArray<Value<"applications">> }

/** A history has `flows`, `names` and `mode` as its theme's layout and settings, which shrinking can remove one by one. */
export type StoredSite = Omit<SiteValues, "flows" | "mode" | "names">

/** A script names only the values in which it differs from this site. */
export const PLAIN_SITE: StoredSite = {
  file: "written",
  transform: "none",
  selection: "all",
  access: "closed",
  login: "none",
  source: "kafka-4",
  target: "kafka-4",
  applications: ["member", "assigns", "share"]
}

export const readSite = ({ site }: { readonly site?: Partial<StoredSite> }): StoredSite => ({ ...PLAIN_SITE, ...site })

export const storeSite = ({ flows: _flows, mode: _mode, names: _names, ...stored }: SiteValues): StoredSite => stored

export const findProfile = ({ source, target }: StoredSite, side: Side): ServiceProfile | undefined =>
  side === "west" ? TABLE.target[target].profile : TABLE.source[source].profile

export const hasShareGroups = (site: StoredSite, side: Side): boolean =>
  findProfile(site, side)?.apis?.lacksShareGroups !== true

export const isMasked = ({ transform }: StoredSite): boolean => transform === "mask" || transform === "hash"

/** Undefined unless `init` writes the file. */
export const findPurpose = ({ file }: StoredSite) =>
  file === "migration" || file === "recovery" || file === "aggregation" ? file : undefined

/** Whether ACLs decide on both clusters, and the mirror may change them. */
export const managesAcls = (site: StoredSite): boolean => {
  const { login, acls } = findProfile(site, "west") ?? {}
  const isTargetManaged = login === undefined || (acls !== undefined && !acls.isReadOnly && !acls.exemptsLogin)
  return site.access !== "none" && site.access !== "iam" && isTargetManaged
}

export const mayUseShareMode = (site: StoredSite, isBothWays: boolean): boolean =>
  hasShareGroups(site, "east") && (!isBothWays || hasShareGroups(site, "west"))

/** The settings for the site's names and mode. They replace a theme's own. */
export const toFlowSettings = (site: SiteValues): Settings => ({
  ...TABLE.names[site.names].settings,
  ...TABLE.mode[site.mode].settings,
  ...!mayUseShareMode(site, site.flows === "both-ways" || site.flows === "two-files") && site.mode !== "share" &&
    { "group.protocol": "consumer" }
})
