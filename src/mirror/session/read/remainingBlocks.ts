/** The write blocks that outlive a retired flow. They still protect the standby, so the operator decides when they go. */
import type { ResolvedConfig, ResolvedFlow } from "../../../config/types.ts"
import { makeAclCommands } from "../../tasks/access/aclCommands.ts"
import { listBlocks } from "../../tasks/access/writeBlocks.ts"
import type { CommandWords } from "../../state/commandRecords/commandText.ts"
import { toClusterAddress } from "../../state/commandRecords/adminCommand.ts"
import type { ControlRecords } from "../../state/controlTopic/recordKind.ts"

export interface RemainingBlocks {
  /** The cluster's alias. */
  readonly cluster: string
  readonly topics: ReadonlyArray<string>
  /** They remove the blocks. */
  readonly commands: ReadonlyArray<CommandWords>
}

export const listRemainingBlocks = (config: ResolvedConfig, flow: ResolvedFlow, records: ControlRecords) =>
  (["source", "target"] as const).flatMap((side): ReadonlyArray<RemainingBlocks> => {
    const blocks = listBlocks(records, side)
    const topics = [...new Set(blocks.map(({ resourceName }) => resourceName))].toSorted()
    const commands = makeAclCommands(toClusterAddress(config, flow[side]), "remove", blocks)
    return blocks.length === 0 ? [] : [{ cluster: flow[side], topics, commands }]
  })
