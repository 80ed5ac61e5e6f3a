/** Decides what stranded records mean for a reversal. The advice to leave records always names one topic. Pure. */
import type { ResolvedFlow } from "../../config/types.ts"
import { makeCommand } from "../../flow/findings/commandText.ts"
import type { StrandedCount } from "../../checks/failover/stranded.ts"
import {
  aboutFlow,
  aboutGroup,
  aboutTopic,
  type Finding,
  makeFinding,
  type Remedy
} from "../../flow/findings/finding.ts"
import { knownOr, type Observed } from "../../flow/findings/observed.ts"
import { listTopics, pluralize } from "../../util/plural.ts"
import { listFirst } from "../../util/text.ts"
import type { ReverseRequest } from "./report.ts"
import type { StoppedReader, StrandedReader } from "./strandedReaders.ts"

export interface StrandedFacts {
  readonly file: string
  /** The direction that closes. */
  readonly flow: Pick<ResolvedFlow, "name" | "source" | "target">
  readonly request: ReverseRequest
  readonly counts: ReadonlyArray<StrandedCount>
  /** The topics with stranded records that either cluster may compact. */
  readonly compacted: ReadonlyArray<string>
  /** By topic: the flow that mirrors into it on the new primary, from the cluster that the applications use. */
  readonly feeders?: ReadonlyMap<string, string>
  /** On the new primary. */
  readonly readers: ReadonlyArray<StoppedReader>
  /** On the old primary. */
  readonly oldReaders: Observed<ReadonlyArray<StrandedReader>>
}

const repeatWith = ({ file, request }: StrandedFacts, topic: ReverseRequest["topics"], stranded: string) =>
  makeCommand("reverse", file, { flow: request.flow, topic, stranded, allow: request.allow ?? null })

const adviseLeaving = (facts: StrandedFacts, topic: string): Remedy => ({
  text:
    `To leave a topic's stranded records on "${facts.flow.source}" only, where no group reads them after a failback`,
  command: repeatWith(facts, [topic], "leave")
})

/** The groups that have processed stranded records of other topics, and may have written their results to this one. */
const listPossibleWriters = ({ compacted, oldReaders }: StrandedFacts, output: string): ReadonlyArray<StrandedReader> =>
  knownOr(oldReaders, []).filter(({ read, topic }) => read > 0 && topic !== output && !compacted.includes(topic))

/** Kafka does not record which application wrote a record, so only the operator knows whether this is a pipeline. */
const reportPossibleOutput = (facts: StrandedFacts, topic: string, records: number): ReadonlyArray<Finding> => {
  const writers = listPossibleWriters(facts, topic)
  if (writers.length === 0 || facts.request.stranded === "leave" || facts.compacted.includes(topic)) return []
  const who = listFirst([...new Set(writers.map(({ group }) => group))])
  const message =
    `the stranded records of ${topic} may be the output of a group that has read stranded records: ${who}. If its input is copied, the group produces that output again on "${facts.flow.target}", so copying ${topic} too duplicates it`
  // This is a guess, and a command that followed from it would lose records.
  const remedies = [{
    text: "Only for a topic that holds nothing but such results, first run reverse with --topic TOPIC --stranded leave"
  }]
  return [makeFinding("stranded-output", aboutTopic(topic), message, { records, remedies })]
}

const reportStranded = (facts: StrandedFacts, topic: string, records: number): ReadonlyArray<Finding> => {
  const { compacted, flow: { source, target }, request } = facts
  const what = `${topic} on "${source}" has ${pluralize(records, "stranded record")}, which never reached "${target}"`
  const report = (code: Finding["code"], message: string, ...remedies: ReadonlyArray<Remedy>) => [
    makeFinding(code, aboutTopic(topic), message, { records, remedies })
  ]
  if (request.stranded === "leave") return []
  const feeder = facts.feeders?.get(topic)
  if (feeder !== undefined) {
    const why = `Flow ${feeder} mirrors into the topic there, so late copies would not reach its applications`
    const text =
      `Produce any that they still need on that flow's source. Then, to leave the stranded records on "${source}" only`
    return report("stranded-records", `${what}. ${why}`, { ...adviseLeaving(facts, topic), text })
  }
  if (compacted.includes(topic)) {
    const why = "The topic may be compacted, so a late copy could replace a key's newer value"
    const text =
      `Produce again on "${target}" any of those values that the applications still need. Then, to leave the stranded records on "${source}" only`
    return report("stranded-in-compacted", `${what}. ${why}`, { ...adviseLeaving(facts, topic), text })
  }
  if (request.stranded === "mirror") return []
  const command = repeatWith(facts, request.topics, "mirror")
  const text = compacted.length === 0
    ? `To copy them to "${target}", after the newer records`
    : `To copy them to "${target}", after the newer records, once you have reversed the compacted topics`
  const copy = { text, command }
  return report("stranded-records", what, copy, adviseLeaving(facts, topic))
}

/** The deleted offsets may have held markers, or records that expired before the flow began. */
const reportExpired = ({ flow: { source, target } }: StrandedFacts, topic: string, records: number): Finding =>
  makeFinding(
    "stranded-expired",
    aboutTopic(topic),
    `"${source}" has deleted up to ${pluralize(records, "record")} of ${topic} that never reached "${target}"`,
    { records }
  )

const reportReader = (facts: StrandedFacts, { group, records, topic }: StoppedReader): Finding => {
  const { source, target } = facts.flow
  const count = pluralize(records, "record")
  const message =
    `group ${group} is stopped, and would read up to ${count} of ${topic} again after a failback, because "${source}" has the stranded records before them`
  const text = `To avoid that, start the group on "${target}", and run reverse again`
  return makeFinding("stranded-reread", aboutGroup(group), message, {
    records,
    remedies: [{ text }, adviseLeaving(facts, topic)]
  })
}

/** Tells each group's owner what the choice of `--stranded` costs. Without a choice, it reports both. */
const reportCosts = (
  { compacted, flow: { source, target }, request }: StrandedFacts,
  oldReaders: ReadonlyArray<StrandedReader>
): ReadonlyArray<Finding> =>
  [...Map.groupBy(oldReaders, ({ group }) => group)].flatMap(([group, topics]) => {
    const report = (
      code: Finding["code"],
      count: (one: StrandedReader) => number,
      describe: (what: string) => string
    ) => {
      const affected = topics.filter((one) => count(one) > 0)
      const records = affected.reduce((sum, one) => sum + count(one), 0)
      const what = `${pluralize(records, "stranded record")} of ${listTopics(affected.map(({ topic }) => topic))}`
      return records === 0
        ? []
        : [makeFinding(code, aboutGroup(group), `group ${group} ${describe(what)}`, { records })]
    }
    const mayCopy = (topic: string): boolean => request.stranded !== "leave" && !compacted.includes(topic)
    const mayLeave = (topic: string): boolean => request.stranded !== "mirror" || compacted.includes(topic)
    return [
      ...report(
        "stranded-read",
        ({ read, topic }) => mayCopy(topic) ? read : 0,
        (what) => `has read up to ${what} on "${source}". With --stranded mirror, it reads them again on "${target}"`
      ),
      ...report(
        "stranded-unread",
        ({ topic, unread }) => mayLeave(topic) ? unread : 0,
        (what) => `has not read ${what}. With --stranded leave, it skips them`
      )
    ]
  })

const reportUnknownCosts = ({ flow: { name, source } }: StrandedFacts, reason: string): Finding =>
  makeFinding(
    "stranded-unread",
    aboutFlow(name),
    `could not check which groups have read the stranded records on "${source}": ${reason}. With --stranded leave, the other groups skip them`
  )

export const judgeStranded = (facts: StrandedFacts): ReadonlyArray<Finding> => [
  ...[...Map.groupBy(facts.counts, ({ topic }) => topic)].flatMap(([topic, partitions]) => {
    const records = partitions.reduce((sum, one) => sum + one.records, 0)
    const expired = partitions.reduce((sum, one) => sum + one.expired, 0)
    return [
      ...records > 0 ? reportStranded(facts, topic, records) : [],
      ...records > 0 ? reportPossibleOutput(facts, topic, records) : [],
      ...expired > 0 ? [reportExpired(facts, topic, expired)] : []
    ]
  }),
  ...facts.readers.filter(({ topic }) => !facts.compacted.includes(topic)).map((reader) => reportReader(facts, reader)),
  ...facts.oldReaders.isKnown
    ? reportCosts(facts, facts.oldReaders.value)
    : [reportUnknownCosts(facts, facts.oldReaders.reason)]
]
