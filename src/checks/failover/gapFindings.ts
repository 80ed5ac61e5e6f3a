/** The source gaps that the flow has stored, as one finding for each topic and code. Pure; it needs only the target. */
import { pluralize } from "../../util/plural.ts"
import { aboutTopic, type Finding, makeFinding } from "../../flow/findings/finding.ts"
import { ACCEPT_GAP, listStoredGaps, type StoredGap } from "../../flow/state/storedGaps.ts"
import { listUsedTopics, type TopicSnapshot } from "./snapshot.ts"

export const reportGaps = (kind: "blocking" | "passed", gaps: ReadonlyArray<StoredGap>): ReadonlyArray<Finding> =>
  [...Map.groupBy(gaps, ({ topic }) => topic)].map(([topic, own]) => {
    const latest = own.reduce((a, b) => b.foundAtMs > a.foundAtMs ? b : a)
    const records = own.reduce((sum, gap) => sum + gap.records + gap.earlierRecords, 0)
    const others = records - latest.records
    const sentences = [
      latest.message,
      `The flow found this gap at ${new Date(latest.foundAtMs).toISOString()}`,
      ...others === 0 ? [] : [`Other gaps in ${topic} affect up to ${pluralize(others, "record")}`]
    ]
    const code = kind === "blocking" ? "source-gap" : "source-gap-passed"
    const remedies = kind === "blocking" ? [{ text: ACCEPT_GAP }] : []
    return makeFinding(code, aboutTopic(topic), sentences.join(". "), { records, remedies })
  })

/** The findings about these topics' gaps. */
export const describeGaps = (
  { flow, records }: Pick<TopicSnapshot, "flow" | "records">,
  topics: ReadonlyArray<{ readonly source: string }>
): ReadonlyArray<Finding> => {
  const used = new Set(topics.map(({ source }) => source))
  const gaps = listStoredGaps(records).filter(({ topic }) => used.has(topic))
  const isBlocking = ({ isAccepted }: StoredGap): boolean => !isAccepted && flow.onSourceGap === "fail"
  return [
    ...reportGaps("blocking", gaps.filter(isBlocking)),
    ...reportGaps("passed", gaps.filter((gap) => !isBlocking(gap)))
  ]
}

export const assessGaps = (snapshot: TopicSnapshot): ReadonlyArray<Finding> =>
  describeGaps(snapshot, listUsedTopics(snapshot))
