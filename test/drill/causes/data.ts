/** What the applications would find on the standby once a cause has ended. It reads only the clusters. */
import { Effect } from "effect"
import { describeRecord, readSent } from "../healthy/records.ts"
import type { HealthySite } from "../healthy/site.ts"
import type { Role } from "../healthy/steps.ts"
import { listUnread } from "../healthy/teams.ts"
import type { Violation } from "../oracle/violation.ts"

const listRecords = (site: HealthySite, role: Role) =>
  site.listPartitions(role).flatMap((at) => readSent(site, site.log(role, at)))

/** Null if the standby has each record of the primary once, and no group would skip one there. */
export const findDamage = Effect.fnUntraced(function*(site: HealthySite): Effect.fn.Return<Violation | null> {
  const copies = Map.groupBy(listRecords(site, "standby"), (record) => record)
  for (const record of listRecords(site, "primary")) {
    const [count, detail] = [copies.get(record)?.length ?? 0, describeRecord(record)]
    if (count === 0 && record.needsCopy) return { invariant: 6, rule: "leaves a record without its copy", detail }
    if (count > 1) return { invariant: 6, rule: "duplicates a record", detail }
  }
  for (const group of site.groups) {
    const ahead = new Set(yield* listUnread(site, "standby", group))
    const skipped = (yield* listUnread(site, "primary", group)).find((one) => copies.has(one) && !ahead.has(one))
    if (skipped === undefined) continue
    return { invariant: 1, rule: "lets a group skip a record", detail: `${group.name}: ${describeRecord(skipped)}` }
  }
  return null
})
