/** Gives the lanes the skipped records, and the command that skips one. */
import type { Skips } from "../records/lane/skips.ts"
import { formatCommand } from "../state/commandRecords/commandText.ts"
import type { CommandFollower } from "../state/commandRecords/follower.ts"

export const makeSkips = (follower: CommandFollower, file: string, flow: string): Skips => ({
  count: () => follower.commands.skipCount,
  of: (delivery) => follower.commands.skippedIn(delivery),
  commandFor: ({ partition, topic }, offset) => formatCommand("skip", file, { flow, topic, partition, offset })
})
