/**
 * An outage of the source stalls every sync and fails every check. The leader marks those findings, so that `promote --force` warns
 * only of the outage itself, and of what was wrong before it. Pure.
 */
import { findDefinition } from "../../../catalog/catalog.ts"
import type { FlowState } from "../../../flow/status/flowState.ts"
import { identifyFinding } from "./readinessVerdict.ts"
import type { VerdictFinding } from "../../../flow/state/storedVerdict.ts"

/** When the source last reported an offset. Null unless it has stopped for all partitions that are not promoted. */
export const findOutageStart = (state: FlowState, wallMs: number): number | null => {
  const stale = new Set(state.listStale(wallMs))
  const pending = [...state.partitions.values()].filter(({ topic }) => state.topicStates.get(topic) !== "promoted")
  if (pending.length === 0 || !pending.every((at) => stale.has(at))) return null
  return pending.reduce((latest, { polledAtMs }) => Math.max(latest, polledAtMs ?? Infinity), 0)
}

const toKey = (finding: VerdictFinding): string => `${identifyFinding(finding)} ${finding.cause?.task}`

/** A finding about missing records always counts, and so does a broker's rejection. */
const mayFollowOutage = ({ cause, code }: VerdictFinding): boolean => {
  const { accept, follows = [] } = findDefinition(code) ?? {}
  return follows.includes("source") && accept?.file !== "missing-records" && cause?.errorCode === undefined
}

export class OutageSymptoms {
  #onsets: ReadonlyMap<string, number>

  /** `stored`: the findings of the previous leader, or from before a command. */
  constructor(stored: ReadonlyArray<VerdictFinding>) {
    this.#onsets = new Map(stored.filter(({ cause }) => cause?.followsOutage !== true).map((one) => [toKey(one), 0]))
  }

  /** Call it with every verdict, because that dates the findings. */
  mark(
    findings: ReadonlyArray<VerdictFinding>,
    outageAtMs: number | null,
    wallMs: number
  ): ReadonlyArray<VerdictFinding> {
    this.#onsets = new Map(findings.map(toKey).map((key) => [key, this.#onsets.get(key) ?? wallMs]))
    if (outageAtMs === null) return findings
    return findings.map((finding) => {
      const isSymptom = mayFollowOutage(finding) && (this.#onsets.get(toKey(finding)) ?? 0) > outageAtMs
      return isSymptom ? { ...finding, cause: { ...finding.cause, followsOutage: true } } : finding
    })
  }
}
