/**
 * Classifies the candidate records of both sides. Records with equal hashes are the same record. An unmatched source
 * record and an unmatched target record that agree in most of their parts are one altered record.
 *
 * Records with equal content cannot be distinguished, so the later ones are reported as lost or duplicated.
 */
import type { RecordParts } from "./digest.ts"

export interface MatchCandidate {
  readonly hash: string
  readonly topic: string
  readonly partition: number
  readonly offset: number
  readonly parts: RecordParts
  /** True for a source record whose absence on the target is not a loss, for example because it is not processed yet. */
  readonly optional: boolean
}

export interface Altered {
  readonly source: MatchCandidate
  readonly target: MatchCandidate
  readonly what: ReadonlyArray<"key" | "value" | "headers" | "timestamp">
}

export interface MatchResult {
  /** On the source only. */
  readonly lost: ReadonlyArray<MatchCandidate>
  /** The surplus copies of records that the target has more often than the source. */
  readonly doubled: ReadonlyArray<MatchCandidate>
  readonly altered: ReadonlyArray<Altered>
  /** On the target only. */
  readonly foreign: ReadonlyArray<MatchCandidate>
}

/**
 * The fields in which a source and a target record must agree to count as one altered record, strongest evidence first. One
 * field is never enough.
 */
const PAIRINGS: ReadonlyArray<(parts: RecordParts) => string | null> = [
  ({ headers, key, value }) => `${key} ${value} ${headers}`,
  ({ key, timestamp, value }) => `${key} ${value} ${timestamp}`,
  ({ headers, key, timestamp }) => `${key} ${headers} ${timestamp}`,
  ({ headers, timestamp, value }) => `${value} ${headers} ${timestamp}`,
  ({ key, value }) => key === null || value === null ? null : `${key} ${value}`,
  ({ key, timestamp }) => key === null ? null : `${key} ${timestamp}`,
  ({ timestamp, value }) => value === null ? null : `${value} ${timestamp}`,
  ({ headers, key }) => key === null || headers === "" ? null : `${key} ${headers}`,
  ({ headers, timestamp }) => headers === "" ? null : `${headers} ${timestamp}`
]

const diffParts = (a: RecordParts, b: RecordParts): Altered["what"] =>
  (["key", "value", "headers", "timestamp"] as const).filter((part) => a[part] !== b[part])

const pairAltered = (
  missing: ReadonlyArray<MatchCandidate>,
  extra: ReadonlyArray<MatchCandidate>
): { readonly altered: ReadonlyArray<Altered>; readonly paired: ReadonlySet<MatchCandidate> } => {
  const altered: Array<Altered> = []
  const paired = new Set<MatchCandidate>()
  for (const pairingKey of PAIRINGS) {
    if (altered.length === Math.min(missing.length, extra.length)) break
    const waiting = Map.groupBy(missing, (candidate) => paired.has(candidate) ? null : pairingKey(candidate.parts))
    // Both lists are sorted by offset, so among equal candidates the nth source record is paired with the nth target record.
    const taken = new Map<string, number>()
    for (const target of extra) {
      const name = paired.has(target) ? null : pairingKey(target.parts)
      if (name === null) continue
      const at = taken.get(name) ?? 0
      const source = waiting.get(name)?.[at]
      if (source === undefined) continue
      taken.set(name, at + 1)
      paired.add(source).add(target)
      altered.push({ source, target, what: diffParts(source.parts, target.parts) })
    }
  }
  return { altered, paired }
}

const sortByOffset = (list: ReadonlyArray<MatchCandidate>): ReadonlyArray<MatchCandidate> =>
  list.toSorted((a, b) => a.offset - b.offset)

export const matchRecords = (
  source: ReadonlyArray<MatchCandidate>,
  target: ReadonlyArray<MatchCandidate>
): MatchResult => {
  const onSource = Map.groupBy(source, ({ hash }) => hash)
  const onTarget = Map.groupBy(target, ({ hash }) => hash)
  const lost: Array<MatchCandidate> = []
  const doubled: Array<MatchCandidate> = []
  const foreign: Array<MatchCandidate> = []
  for (const [hash, list] of onSource) {
    const targetCopies = onTarget.get(hash)?.length ?? 0
    const required = sortByOffset(list.filter(({ optional }) => !optional))
    lost.push(...required.slice(targetCopies))
  }
  for (const [hash, list] of onTarget) {
    const sourceCopies = onSource.get(hash)?.length ?? 0
    const surplus = sortByOffset(list).slice(sourceCopies)
    if (sourceCopies > 0) doubled.push(...surplus)
    else foreign.push(...surplus)
  }
  const { altered, paired } = pairAltered(sortByOffset(lost), sortByOffset(foreign))
  const unpaired = (list: ReadonlyArray<MatchCandidate>) =>
    sortByOffset(list.filter((candidate) => !paired.has(candidate)))
  return {
    lost: unpaired(lost),
    doubled: sortByOffset(doubled),
    altered: altered.toSorted((a, b) => a.source.offset - b.source.offset),
    foreign: unpaired(foreign)
  }
}
