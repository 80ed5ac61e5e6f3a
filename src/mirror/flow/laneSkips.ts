/** Gives the lanes the skipped records, and the command that skips one. */
import type { Skips } from "../records/lane/skips.ts"
import { makeCommand } from "../state/commandRecords/commandText.ts"
import type { CommandFollower } from "../state/commandRecords/follower.ts"
import { describeFinding } from "../state/findings/finding.ts"
import { toAdviceStatus } from "../state/findings/remedy.ts"
import type { FlowState } from "../status/flowState.ts"
import { partitionName } from "../../kafka/wire/partitionName.ts"

export const makeSkips = (follower: CommandFollower, file: string, state: FlowState): Skips => ({
  count: () => follower.commands.skipCount,
  of: (delivery) => follower.commands.skippedIn(delivery),
  advise: (message, { partition, topic }, offset) => {
    const command = makeCommand("skip", file, { flow: state.name, topic, partition, offset })
    const advice = { message, remedies: [{ text: "To leave the record out", command }] }
    const reason = describeFinding(advice)
    const at = state.partitions.get(partitionName(topic, partition))
    if (at !== undefined) at.advised = { reason, detail: toAdviceStatus(advice) }
    return reason
  }
})
