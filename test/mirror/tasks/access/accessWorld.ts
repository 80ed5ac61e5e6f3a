/** Two embedded clusters with ACLs, and a flow of the topic "orders" whose ACL sync is run pass by pass. */
import { parseArgs } from "node:util"
import { Effect } from "effect"
import type { CommandWords } from "../../../../src/mirror/state/commandRecords/commandText.ts"
import { makeControlLog } from "../../../../src/mirror/state/controlTopic/controlLog.ts"
import { openAclContext, readAccess } from "../../../../src/mirror/tasks/failover/access.ts"
import { assessAccess } from "../../../../src/mirror/tasks/failover/accessFindings.ts"
import { requireKnown } from "../../../../src/mirror/state/findings/observed.ts"
import { openReader } from "../../../../src/mirror/flow/openReader.ts"
import { syncAcls } from "../../../../src/mirror/tasks/sync/aclSync.ts"
import type { MirroredTopic } from "../../../../src/mirror/state/topics/selectTopics.ts"
import type { Plain } from "../../../kit/configFile.ts"
import { type EmbeddedAcls, installAcls, RESOURCE_TYPES } from "../../../kit/embedded/acls.ts"
import { makeFlowWorld } from "../../flowWorld.ts"

/** Does what a printed kafka-acls.sh command would. */
export const runAclCommand = (clusters: Readonly<Record<string, EmbeddedAcls>>, [, ...args]: CommandWords): void => {
  const texts = [
    "bootstrap-server",
    "operation",
    "resource-pattern-type",
    "topic",
    "group",
    "transactional-id",
    "allow-principal",
    "deny-principal",
    "allow-host",
    "deny-host"
  ]
  const options = Object.fromEntries([
    ...texts.map((name) => [name, { type: "string", multiple: true }]),
    ...["add", "remove", "force", "cluster"].map((name) => [name, { type: "boolean" }])
  ])
  const values = parseArgs({ args, options }).values as Record<string, ReadonlyArray<string> | undefined>
  const acls = Object.values(clusters).find((one) => one.hasBroker(values["bootstrap-server"]![0]!))!
  const permission = "allow-principal" in values ? "allow" : "deny"
  const who = `${permission.toUpperCase()} ${values[`${permission}-principal`]![0]!.replace("User:", "")}`
  const type = Object.keys(RESOURCE_TYPES).find((name) => name in values)!
  const rest = `${"resource-pattern-type" in values ? "*" : ""} ${values[`${permission}-host`] ?? "*"}`
  for (const name of type === "cluster" ? ["kafka-cluster"] : values[type]!) {
    for (const operation of values["operation"]!) {
      acls["add" in values ? "add" : "remove"](
        `${who} ${operation.replace(/\B[A-Z]/g, "_$&").toUpperCase()} ${type} ${name}${rest}`
      )
    }
  }
}

export const makeAccessWorld = Effect.fnUntraced(function*(flow: Plain, ...onEast: ReadonlyArray<string>) {
  const clusters = yield* makeFlowWorld({ "replication.policy": "identity", ...flow })
  const [east, west] = [installAcls(clusters.east), installAcls(clusters.west)]
  clusters.east.createTopic("orders")
  east.add(...onEast)
  const open = Effect.fnUntraced(function*(settings: Plain) {
    const config = yield* clusters.config(settings)
    const reader = yield* openReader(config, config.flows[0]!)
    return { reader, context: yield* openAclContext(reader, yield* requireKnown(reader.clusters)) }
  })
  const sync = Effect.fnUntraced(function*(settings: Plain = {}) {
    const { context, reader: { target } } = yield* open(settings)
    const controlLog = yield* makeControlLog({ target, flow: "flow", log: () => {} })
    return yield* syncAcls({ ...context, controlLog, onChange: () => {} })
  }, Effect.scoped)
  const assess = Effect.fnUntraced(function*(settings: Plain = {}) {
    const { context, reader } = yield* open(settings)
    const topics = context.topics as ReadonlyArray<MirroredTopic>
    return assessAccess(yield* readAccess(reader, { ...reader, records: yield* reader.controlLog.read, topics }))
  }, Effect.scoped)
  return { clusters, east, west, sync, assess }
})
