/** Two embedded clusters with ACLs, and a flow of the topic "orders" whose ACL sync is run pass by pass. */
import { Effect } from "effect"
import type { ResolvedConfig } from "../../../../src/config/types.ts"
import { makeControlLog } from "../../../../src/flow/control/controlLog.ts"
import { openAclContext, readAccess } from "../../../../src/checks/failover/access.ts"
import { assessAccess } from "../../../../src/checks/failover/accessFindings.ts"
import { requireKnown } from "../../../../src/flow/findings/observed.ts"
import { openReader } from "../../../../src/commands/session/openReader.ts"
import { syncAcls } from "../../../../src/sync/acls/aclSync.ts"
import type { MirroredTopic } from "../../../../src/topics/selectTopics.ts"
import type { Plain } from "../../../kit/configFile.ts"
import { installAcls } from "../../../kit/embedded/acls.ts"
import { makeFlowWorld } from "../../service/flowWorld.ts"
import { isNote } from "../../../../src/flow/status/problems.ts"

export { runAclCommand } from "../../../kit/embedded/aclCommand.ts"

const open = Effect.fnUntraced(function*(config: ResolvedConfig) {
  const reader = yield* openReader(config, config.flows[0]!)
  return { reader, context: yield* openAclContext(reader, yield* requireKnown(reader.clusters)) }
})

/** Runs one pass of the first flow's ACL sync, and sorts its findings into problems and notes. */
export const syncOnce = Effect.fnUntraced(function*(config: ResolvedConfig) {
  const { context, reader: { flow, target } } = yield* open(config)
  const controlLog = yield* makeControlLog({ target, flow: flow.name, log: () => {} })
  const { findings, ...report } = yield* syncAcls({ ...context, controlLog, onChange: () => {} })
  return { ...report, problems: findings.filter((one) => !isNote(one)), notes: findings.filter(isNote) }
}, Effect.scoped)

export const makeAccessWorld = Effect.fnUntraced(function*(flow: Plain, ...onEast: ReadonlyArray<string>) {
  const clusters = yield* makeFlowWorld({ "replication.policy": "identity", ...flow })
  const [east, west] = [installAcls(clusters.east), installAcls(clusters.west)]
  clusters.east.createTopic("orders")
  east.add(...onEast)
  const sync = (settings: Plain = {}) => Effect.flatMap(clusters.config(settings), syncOnce)
  const assess = Effect.fnUntraced(function*(settings: Plain = {}) {
    const { context, reader } = yield* open(yield* clusters.config(settings))
    const topics = context.topics as ReadonlyArray<MirroredTopic>
    return assessAccess(yield* readAccess(reader, { ...reader, records: yield* reader.controlLog.read, topics }, []))
  }, Effect.scoped)
  return { clusters, east, west, sync, assess }
})
