/** The write blocks that outlive a retired flow. They still protect the standby, so the operator decides when they go. */
import { Effect } from "effect"
import type { ResolvedConfig, ResolvedFlow } from "../../../config/types.ts"
import { makeAclCommands } from "../../tasks/access/aclCommands.ts"
import { listBlocks } from "../../tasks/access/writeBlocks.ts"
import type { CommandWords } from "../../state/commandRecords/commandText.ts"
import { openReadOnlyControlLog } from "../../state/controlTopic/controlLog.ts"
import type { Cluster } from "../../../kafka/wire/cluster.ts"
import { toClusterAddress } from "../../state/commandRecords/adminCommand.ts"

export interface RemainingBlocks {
  /** The cluster's alias. */
  readonly cluster: string
  readonly topics: ReadonlyArray<string>
  /** They remove the blocks. */
  readonly commands: ReadonlyArray<CommandWords>
}

export const readRemainingBlocks = Effect.fnUntraced(
  function*(config: ResolvedConfig, flow: ResolvedFlow, target: Cluster) {
    const records = yield* (yield* openReadOnlyControlLog(target, flow.name)).read
    return (["source", "target"] as const).flatMap((side): ReadonlyArray<RemainingBlocks> => {
      const blocks = listBlocks(records, side)
      const topics = [...new Set(blocks.map(({ resourceName }) => resourceName))].toSorted()
      const commands = makeAclCommands(toClusterAddress(config, flow[side]), "remove", blocks)
      return blocks.length === 0 ? [] : [{ cluster: flow[side], topics, commands }]
    })
  },
  Effect.scoped
)
