/** The combinations of the table's values that no history has: those that onceover refuses, and those that cannot exist. */
import { type Dimension, hasShareGroups, PLAIN_SITE, type SiteValues, TABLE, type Value } from "./table.ts"

/** It matches a site that has one of the listed values in each dimension that it names. */
export type Combination = { readonly [D in Dimension]?: ReadonlyArray<Value<D>> }

export const matches = (site: SiteValues, combination: Combination): boolean =>
  Object.entries(combination).every(([dimension, values]: [string, ReadonlyArray<string>]) =>
    [site[dimension as Dimension]].flat().some((value) => values.includes(value))
  )

export const listValues = <D extends Dimension>(dimension: D) => Object.keys(TABLE[dimension]) as Array<Value<D>>

export const WITHOUT_SHARE_GROUPS = listValues("target")
  .filter((target) => !hasShareGroups({ ...PLAIN_SITE, target }, "west"))

export interface Refusal {
  readonly when: Combination
  /** The words with which `check` must refuse the file. */
  readonly reason: RegExp
}

const CHANGES_RECORDS = /cannot be combined with offsets: equal, because it would change records/

export const REFUSALS: Readonly<Record<string, Refusal>> = {
  "equal-offsets-with-a-transform": {
    when: { mode: ["equal"], transform: ["module", "mask", "hash"] },
    reason: CHANGES_RECORDS
  },
  "equal-offsets-with-a-selection": {
    when: { mode: ["equal"], selection: ["table", "topic-names", "no-tombstones"] },
    reason: CHANGES_RECORDS
  },
  "equal-offsets-in-a-merged-topic": {
    when: { mode: ["equal"], flows: ["merged"] },
    reason: CHANGES_RECORDS
  },
  "equal-offsets-without-topic-ids": {
    when: { mode: ["equal"], target: ["event-hubs"] },
    reason: /both clusters need topic ids/
  },
  "real-keys-in-tombstones": {
    when: { transform: ["hash"], selection: ["no-tombstones"] },
    reason: /exempts some records from a mask that changes keys/
  },
  "table-in-properties": {
    when: { file: ["mirrormaker"], selection: ["table"] },
    reason: /transforms\.mask\.topics/
  },
  "share-mode-from-kafka-3": {
    when: { mode: ["share"], source: ["kafka-3"] },
    reason: /share groups/
  },
  "share-mode-back-without-share-groups": {
    when: { mode: ["share"], flows: ["both-ways", "two-files"], target: WITHOUT_SHARE_GROUPS },
    reason: /share groups/
  }
}

export const NONEXISTENT: ReadonlyArray<readonly [Combination, reason: string]> = [
  [{ transform: ["none"], selection: ["table", "topic-names", "no-tombstones"] }, "Only a transform selects records."],
  [{ transform: ["module"], selection: ["table"] }, "Only a Mask has a table."],
  [{ access: ["iam"], login: ["none", "api-key", "super-user"] }, "With IAM, every client logs in as a role."],
  [{ source: ["kafka-3"], applications: ["share"] }, "Kafka 3 has no share groups."],
  [{ file: ["mirrormaker"], flows: ["side-by-side"] }, "MirrorMaker's file has one flow from one cluster to another."]
]
