/** A target that carries out ACL plans, for property tests that need no cluster. */
import { Effect } from "effect"
import { type Acl, aclKey } from "../../../../src/sync/acls/acl.ts"
import type { AclStep } from "../../../../src/sync/acls/aclPlan.ts"
import { recordBlock } from "../../../../src/sync/acls/writeBlocks.ts"
import { namingOf } from "../../../../src/topics/naming.ts"
import { load, type Plain } from "../../../kit/configFile.ts"
import { CopiedAclRecord } from "../../../../src/flow/state/acls.ts"

export class PlannedTarget {
  readonly acls = new Map<string, Acl>()
  readonly records = new Map<string, string>()

  apply({ action, role }: AclStep, acl: Acl): void {
    const [key, value] = role === "block" ? recordBlock("target", acl) : CopiedAclRecord.make([aclKey(acl)], true)
    if (action === "create") {
      this.records.set(key, value!)
      this.acls.set(aclKey(acl), acl)
    } else {
      this.acls.delete(aclKey(acl))
      this.records.delete(key)
    }
  }
}

export const withIds = (topics: ReadonlyArray<string>) => new Map(topics.map((name) => [name, `${name}-id`]))

export const loadFlow = Effect.fnUntraced(function*(settings: Plain) {
  const config = (yield* load({
    clusters: { east: { "bootstrap.servers": "east:9092" }, west: { "bootstrap.servers": "west:9092" } },
    flows: [{ source: "east", target: "west", "replication.policy": "identity", ...settings }]
  })).config!
  const flow = config.flows[0]!
  return { config, flow, naming: namingOf(config, flow, { sourceId: "east", targetId: "west" }) }
})
