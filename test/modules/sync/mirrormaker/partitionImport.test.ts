import { assert, it } from "vitest"
import {
  decideImport,
  type PartitionImport,
  type PartitionImportFacts
} from "../../../../src/sync/mirrormaker/partitionImport.ts"

const FIRST_START: PartitionImportFacts = {
  isNewTopic: true,
  position: { kind: "none" },
  hasStoredOffset: true,
  resumption: { kind: "copied", offset: 50 },
  source: { start: 10, end: 100 },
  offsetSinceFlush: null,
  mayHaveCopies: true
}

const trust = (offset: number) => ({ resumption: { kind: "trusted", offset } }) as const
const reach = (offset: number) => ({ position: { kind: "reached", offset } }) as const
const resume = (offset: number, mayDuplicate = false) => ({ kind: "resume", offset, mayDuplicate }) as const
const start = (offset: number | null) => ({ kind: "start", offset }) as const

const STARTED = { isNewTopic: false }
const ABSENT = { resumption: { kind: "absent" } } as const
const UNCLEAR = { resumption: { kind: "unclear" } } as const
const UNSENT = { ...ABSENT, hasStoredOffset: false }
const KEEP = { kind: "keep" } as const

it.each<[string, Partial<PartitionImportFacts>, PartitionImport]>([
  ["resumes after the last copy", {}, resume(50)],
  ["resumes after copies that have no stored offset", { hasStoredOffset: false }, resume(50)],
  ["advances a started topic past proven copies", { ...STARTED, ...reach(49) }, resume(50)],
  ["leaves a flow that has come as far", reach(50), KEEP],
  ["never moves a flow back", reach(51), KEEP],
  ["does not undo an operator's rewind", { position: { kind: "fixed" } }, KEEP],
  ["trusts an offset in a new topic, and warns", trust(99), resume(99, true)],
  ["does not warn of an offset at the log's end", trust(100), resume(100)],
  ["does not trust an offset in a started topic", { ...STARTED, ...trust(11) }, { kind: "keep-unproven" }],
  ["ignores it there if its records have expired", { ...STARTED, ...trust(10) }, KEEP],
  ["ignores it there if the target is empty", { ...STARTED, ...trust(50), mayHaveCopies: false }, KEEP],
  ["starts over if the target lacks the records", ABSENT, { kind: "start-over", offset: 10 }],
  ["does not start a started topic over", { ...ABSENT, ...STARTED }, KEEP],
  ["keeps an offset that the group was given", { ...UNCLEAR, ...reach(20) }, KEEP],
  ["skips nothing if the offset matches no copy", UNCLEAR, { kind: "start-unclear", offset: 10 }],
  ["doubts records that have no offset", { ...UNSENT, ...UNCLEAR }, { kind: "start-unclear", offset: null }],
  ["leaves an unmirrored partition to the flow's settings", UNSENT, start(null)],
  ["under latest, mirrors what arrived after the last flush", { ...UNSENT, offsetSinceFlush: 99 }, start(99)],
  ["under latest, leaves older records out", { ...UNSENT, offsetSinceFlush: 100 }, start(null)],
  ["under latest, starts an empty log", { ...UNSENT, offsetSinceFlush: 7, source: { start: 7, end: 7 } }, start(7)]
])("an import %s", (_, facts, expected) => {
  assert.deepStrictEqual(decideImport({ ...FIRST_START, ...facts }), expected)
})
