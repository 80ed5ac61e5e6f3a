/** Connects a topic's blocked partitions and its stall to the finding that the mirror has no access to the topic. Pure. */
import { findDefinition, isTopicStall } from "../../catalog/catalog.ts"
import { TOPIC_AUTHORIZATION_FAILED } from "../../kafka/wire/protocol/errorCodes.ts"
import type { Symptom } from "./symptoms.ts"

const nameTopic = ({ finding }: Symptom): string => finding.subject.name

const toDeniedLink = (denial: Symptom): string => `denied ${nameTopic(denial)}`

const isDenial = ({ finding: { code, subject } }: Symptom): boolean =>
  findDefinition(code)?.showsDenial === true && subject.kind === "topic"

const isRefused = ({ finding }: Symptom): boolean => finding.cause?.errorCode === TOPIC_AUTHORIZATION_FAILED

/** A stall that names a task has a known cause, such as an open transaction or a truncated log. */
const isPlainStall = ({ finding }: Symptom): boolean => isTopicStall(finding) && finding.cause?.task === undefined

/** The subject of a DENY for several topics is its pattern. */
const indexDenials = (denials: ReadonlyArray<Symptom>): (topic: string) => Symptom | undefined => {
  const byName = new Map(denials.map((denial) => [nameTopic(denial), denial]))
  const patterns = denials.filter((denial) => nameTopic(denial).endsWith("*"))
  return (topic) => byName.get(topic) ?? patterns.find((denial) => topic.startsWith(nameTopic(denial).slice(0, -1)))
}

/**
 * Gives a denial and the partitions that it stops one link, so that causes.ts makes them one cause.
 * The denial moves in front of those partitions, because its remedy is the one that unblocks them.
 * The partitions lose their other links, because a shared error code or process would add unrelated topics to the cause.
 */
export const attributeToDenials = (symptoms: ReadonlyArray<Symptom>): ReadonlyArray<Symptom> => {
  const denials = new Map(
    symptoms.filter(isDenial).map((one) => [one, { ...one, links: [...one.links, toDeniedLink(one)] }])
  )
  const findDenial = indexDenials([...denials.values()])
  // A denial is not blamed for a stall that another symptom explains, such as a pause or a partition blocked for another reason.
  const others = symptoms.filter((one) => !isDenial(one) && !isRefused(one) && !isPlainStall(one))
  const otherLinks = new Set(others.flatMap(({ links }) => links))
  const mayFollowDenial = (symptom: Symptom): boolean =>
    isRefused(symptom) || (isPlainStall(symptom) && !symptom.links.some((link) => otherLinks.has(link)))
  const ordered = symptoms.flatMap((symptom) => {
    // A task reports a denied topic as a failure of a group or of the whole flow.
    const suspect = symptom.finding.subject.kind !== "topic"
      ? denials.values().next().value
      : findDenial(nameTopic(symptom))
    const denial = mayFollowDenial(symptom) ? suspect : undefined
    if (denial === undefined) return [denials.get(symptom) ?? symptom]
    return [denial, { ...symptom, links: [toDeniedLink(denial)] }]
  })
  return [...new Set(ordered)]
}
