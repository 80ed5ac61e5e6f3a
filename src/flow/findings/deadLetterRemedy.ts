/** Chooses the command that mirrors a topic's dead-lettered records. Pure. */
import type { ResolvedFlow } from "../../config/types.ts"
import type { CommandOptions, CommandWords } from "./commandText.ts"
import type { Remedy } from "./finding.ts"

export interface DeadLetteredTopic {
  readonly topic: string
  /** On either cluster. Null if that is unknown. */
  readonly isCompacted: boolean | null
  /** The generation of its last replay, or 0. */
  readonly lastGeneration: number
}

/** `replay --dead-letters` refuses a compacted topic, and a flow without the ledger or the offset map. `goal` starts with "To". */
export const adviseOnDeadLetters = (
  goal: string,
  flow: Pick<ResolvedFlow, "deliveryGuarantee" | "offsets">,
  { isCompacted, lastGeneration, topic }: DeadLetteredTopic,
  makeReplay: (options: CommandOptions) => CommandWords
): Remedy => {
  if (isCompacted === true || flow.deliveryGuarantee !== "exactly-once" || !flow.offsets.map) {
    const generation = lastGeneration === 0 ? null : lastGeneration + 1
    return {
      text: `${goal}, together with all others of the topic`,
      command: makeReplay({ topic, from: "earliest", yes: true, generation })
    }
  }
  const otherwise = isCompacted === null ? " (in a compacted topic, with --from earliest for --dead-letters)" : ""
  return { text: goal + otherwise, command: makeReplay({ topic, "dead-letters": true, yes: true }) }
}
