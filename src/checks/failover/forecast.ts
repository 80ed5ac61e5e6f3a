/** Which findings a promotion will still have once the source's clients have stopped and the flow has caught up. Pure. */
import { IN_FLIGHT } from "../../offsets/bounds.ts"
import { CATALOG } from "../../catalog/catalog.ts"
import type { Finding } from "../../flow/findings/finding.ts"
import { knownOr, toKnown } from "../../flow/findings/observed.ts"
import type { AssessedOffset } from "../../sync/groups/groupPass.ts"
import { listFindings } from "./assess.ts"
import type { FailoverSnapshot } from "./snapshot.ts"
import { toNames } from "./topicInventory.ts"

export interface FindingForecast {
  /** Stopping the clients does not clear these. */
  readonly lasting: ReadonlyArray<Finding>
  /** These remain unless their group makes progress before it stops. */
  readonly likely: ReadonlyArray<Finding>
}

const isClearedByTranslating = ({ code }: Finding): boolean => CATALOG[code].clearedBy === "translating"

const isAheadOfFlow = ({ isMirrored, reason, state }: AssessedOffset): boolean =>
  state !== "active" && state !== "failed" && (!isMirrored || reason === IN_FLIGHT)

const listRemaining = (snapshot: FailoverSnapshot): ReadonlyArray<Finding> => {
  const { groups } = snapshot
  if (!groups.isKnown) return listFindings(snapshot)
  const reached = toKnown({ ...groups.value, offsets: groups.value.offsets.filter((one) => !isAheadOfFlow(one)) })
  return [
    ...listFindings(snapshot).filter((finding) => !isClearedByTranslating(finding)),
    ...listFindings({ ...snapshot, groups: reached }).filter(isClearedByTranslating)
  ]
}

/**
 * `committing`: the groups that consume without being members, as a consumer that assigns its own partitions does.
 * `others`: findings that do not follow from the snapshot.
 */
export const forecastFindings = (
  snapshot: FailoverSnapshot,
  committing: ReadonlyArray<string> = [],
  others: ReadonlyArray<Finding> = []
): FindingForecast => {
  const { groups, offsets } = knownOr(snapshot.groups, { groups: [], offsets: [] })
  const listGroups = (test: (offset: AssessedOffset) => boolean) =>
    new Set(offsets.filter(test).map(({ group }) => group))
  const running = new Set([...committing, ...groups.filter(({ empty }) => empty !== true).map(({ id }) => id)])
  const rejected = listGroups(({ obstacle, state }) => state === "active" || obstacle !== undefined)
  const paused = new Set(toNames(snapshot.inventory.topics.filter(({ state }) => state === "paused")))
  const stuck = { rejected, paused: listGroups(({ isMirrored, topic }) => !isMirrored && paused.has(topic)) }

  const predict = ({ code, subject: { kind, name } }: Finding): keyof FindingForecast | "passing" => {
    const ofGroup = running.has(name) ? "likely" : "lasting"
    const { clearedBy, lastsIf } = CATALOG[code]
    if (clearedBy === "reading") return ofGroup
    if (clearedBy === "remedy") return "lasting"
    if (lastsIf !== undefined && stuck[lastsIf].has(name)) return "lasting"
    return kind !== "group" || clearedBy === "mirroring" ? "passing" : ofGroup
  }
  const { lasting = [], likely = [] } = Object.groupBy([...listRemaining(snapshot), ...others], predict)
  return { lasting, likely }
}
