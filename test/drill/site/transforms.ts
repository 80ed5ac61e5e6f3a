/** The settings for a site's transform and its selection. They follow a theme's own transforms. */
import type { ProvidedTransform } from "../../../src/mirror/transforms/provided.ts"
import type { Settings } from "../setup.ts"
import type { StoredSite } from "./table.ts"

/** What may leave of some topics' records. */
export interface NamedTopics {
  /** A regular expression for their names on the source. */
  readonly pattern: string
  readonly keep: ReadonlyArray<string>
  readonly headers: ReadonlyArray<string>
  /** These paths and the key are hashed if the site hashes keys. Absent: the key is kept even then. */
  readonly hashed?: ReadonlyArray<string>
}

/** Every process provides this module. No oracle knows of it, so its flow is held to every rule of a flow without transforms. */
export const unchanging: ProvidedTransform = (record) => record

const MODULE = { type: "provided" }

const withPrefix = (prefix: string, settings: Settings): Settings =>
  Object.fromEntries(Object.entries(settings).map(([key, value]) => [`${prefix}.${key}`, value]))

const toEntry = ({ hashed, headers, keep }: NamedTopics, hashes: boolean): Settings => ({
  keep,
  ...headers.length > 0 && { headers },
  key: hashes && hashed !== undefined ? "hash" : "keep",
  ...hashes && hashed?.length && { "hash.fields": hashed }
})

const merge = (all: ReadonlyArray<NamedTopics>): NamedTopics => {
  const join = (field: "hashed" | "headers" | "keep") => [...new Set(all.flatMap((one) => one[field] ?? []))]
  const pattern = all.map((one) => one.pattern).join("|")
  return { pattern, keep: join("keep"), headers: join("headers"), hashed: join("hashed") }
}

interface Transform {
  readonly settings: Settings
  readonly predicate?: Settings
}

/** A predicate sees the target's name, which may have a prefix. */
const selectByName = ({ pattern }: NamedTopics): Settings => ({
  type: "TopicNameMatches",
  pattern: `(.*[.])?(${pattern})`
})

const listTransforms = (
  { selection, transform }: StoredSite,
  named: ReadonlyArray<NamedTopics>,
  secret: string
): Readonly<Record<string, Transform>> => {
  const hashes = transform === "hash"
  const toMask = (topics: NamedTopics): Settings => ({
    type: "Mask",
    ...toEntry(topics, hashes),
    ...hashes && topics.hashed !== undefined && { "hash.secret": secret }
  })
  const [name, settings] = transform === "module" ? ["unchanging", MODULE] : ["mask", toMask(merge(named))]
  switch (selection) {
    case "all":
      return { [name]: { settings } }
    case "no-tombstones":
      return { [name]: { settings: { ...settings, negate: true }, predicate: { type: "RecordIsTombstone" } } }
    case "topic-names":
      return transform === "module"
        ? { [name]: { settings, predicate: selectByName(named[0]!) } }
        : Object.fromEntries(
          named.map((one, n) => [`mask${n}`, { settings: toMask(one), predicate: selectByName(one) }])
        )
    case "table": {
      const topics = Object.fromEntries(named.map((one) => [one.pattern, toEntry(one, hashes)]))
      return { mask: { settings: { type: "Mask", topics, ...hashes && { "hash.secret": secret } } } }
    }
  }
}

const readList = (value: unknown): ReadonlyArray<string> =>
  typeof value === "string" ? value.split(",") : (value ?? []) as ReadonlyArray<string>

export const addTransforms = (
  flow: Settings,
  site: StoredSite,
  named: ReadonlyArray<NamedTopics>,
  secret: string
): Settings => {
  if (site.transform === "none") return flow
  const transforms = Object.entries(listTransforms(site, named, secret))
  const predicates = transforms.filter(([, { predicate }]) => predicate !== undefined).map(([name]) => name)
  // A flow that cannot fail over may place its records by their new keys.
  const partitioning = flow["failover.enabled"] === false && site.selection === "table" ? "key" : "source"
  return Object.assign(
    {
      ...site.transform === "hash" && { partitioning },
      ...flow,
      transforms: [...readList(flow["transforms"]), ...transforms.map(([name]) => name)],
      ...predicates.length > 0 && { predicates: [...readList(flow["predicates"]), ...predicates] }
    },
    ...transforms.flatMap(([name, { predicate, settings }]) => [
      withPrefix(`transforms.${name}`, { ...settings, ...predicate && { predicate: name } }),
      withPrefix(`predicates.${name}`, predicate ?? {})
    ])
  ) as Settings
}
