/** What `check` reports about a flow's transforms. */
import type { ResolvedFlow } from "../../config/types.ts"

/** Warns if records can reach the target without the flow's transforms. */
export const checkDeadLetterContent = ({ deadLetter, target, transforms }: ResolvedFlow): ReadonlyArray<string> =>
  transforms.length === 0 || deadLetter?.content !== "record" ? [] : [
    `if a transform fails, the original record goes to the dead-letter topic ${deadLetter.topic} on ${target}, ` +
    "with its payload unmasked. To store only its position, set errors.deadletterqueue.content: position"
  ]
