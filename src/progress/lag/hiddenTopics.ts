/** A broker leaves a topic out of its listing if the principal may not describe it, so a missing topic may still be growing. */
import { Effect } from "effect"
import { readTopicErrorCodes, selectUnknownTopics } from "../../kafka/admin/unknownTopics.ts"
import type { WireError } from "../../kafka/wire/errors.ts"
import { NONE } from "../../kafka/wire/protocol/errorCodes.ts"
import type { ResolvedFlow } from "../../config/types.ts"
import type { ControlRecords } from "../../flow/control/recordKind.ts"
import { aboutTopic, type Finding, makeFinding } from "../../flow/findings/finding.ts"
import type { ConnectedFlow } from "../../topics/connectedFlow.ts"
import { makeFileFilter } from "../../topics/naming.ts"
import { listStoredTopics } from "../../flow/state/identities.ts"

interface SourceListing {
  /** Every topic that the source has listed. */
  readonly onSource: ReadonlySet<string>
  readonly records: ControlRecords
}

const MAX_LISTINGS = 3

/**
 * Adds to the result of `list` the topics that the flow has mirrored and still selects, and that the source neither lists nor
 * confirms as deleted. If the source describes one of them, it was granted or created after the listing, so this lists again.
 */
export const findHiddenTopics = Effect.fnUntraced(function*<Listing extends SourceListing, E, R>(
  { clusters, config, flow }: Pick<ConnectedFlow, "clusters" | "config" | "flow">,
  list: Effect.Effect<Listing, E, R>
): Effect.fn.Return<Listing & { readonly hidden: ReadonlyArray<string> }, E | WireError, R> {
  const isInFile = makeFileFilter(config, flow)
  for (let listings = 1;; listings++) {
    const listing = yield* list
    const unlisted = listStoredTopics(flow, listing.records).map(({ source }) => source)
      .filter((topic) => !listing.onSource.has(topic) && isInFile(topic))
    const codes = yield* readTopicErrorCodes(clusters.source, clusters.sourceId, unlisted)
    if (listings < MAX_LISTINGS && codes.values().some((code) => code === NONE)) continue
    const deleted = selectUnknownTopics(codes)
    return { ...listing, hidden: unlisted.filter((topic) => !deleted.has(topic)) }
  }
})

export const reportHiddenTopic = ({ source, target }: ResolvedFlow, topic: string): Finding =>
  makeFinding(
    "source-topic-hidden",
    aboutTopic(topic),
    `"${source}" neither lists ${topic} nor confirms its deletion, so "${target}" may lack any number of its records`,
    {
      remedies: [
        {
          text:
            `Grant the mirror's principal DESCRIBE, READ and DESCRIBE_CONFIGS on topic ${topic} on "${source}", and remove any DENY for it`
        },
        { text: "If the topic was deleted together with its ACLs, add it to topics.exclude" }
      ]
    }
  )
