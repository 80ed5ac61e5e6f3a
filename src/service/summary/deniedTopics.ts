/** Connects a topic's blocked partitions and its stall to the finding that the mirror has no access to the topic. Pure. */
import { findDefinition } from "../../catalog/catalog.ts"
import { TOPIC_AUTHORIZATION_FAILED } from "../../kafka/wire/protocol/errorCodes.ts"
import type { Symptom } from "./symptoms.ts"

const nameTopic = ({ problem }: Symptom): string => problem.subject?.name ?? ""

const toDeniedTrait = (denial: Symptom): string => `denied ${nameTopic(denial)}`

/** A check that has merely failed does not show that access is denied. */
const isDenial = ({ problem: { code = "", owner, subject } }: Symptom): boolean => {
  const { followsDenial = false, kind } = findDefinition(code) ?? {}
  const isObserved = code === "mirror-denied" || (followsDenial && kind === "state")
  return isObserved && owner.shownAs === "failover" && subject?.kind === "topic"
}

const isRefused = ({ problem: { cause, owner } }: Symptom): boolean =>
  owner.shownAs === "partition" && cause?.errorCode === TOPIC_AUTHORIZATION_FAILED

/** A stall that names a task has a known cause, such as an open transaction or a truncated log. */
const isPlainStall = ({ problem: { cause, code } }: Symptom): boolean =>
  code === "partition-stalled" && cause?.task === undefined

/** The subject of a DENY for several topics is its pattern. */
const indexDenials = (denials: ReadonlyArray<Symptom>): (topic: string) => Symptom | undefined => {
  const byName = new Map(denials.map((denial) => [nameTopic(denial), denial]))
  const patterns = denials.filter((denial) => nameTopic(denial).endsWith("*"))
  return (topic) => byName.get(topic) ?? patterns.find((denial) => topic.startsWith(nameTopic(denial).slice(0, -1)))
}

/**
 * Only a denial has the remedy for the partitions that it stops, so it moves in front of the first of them. They lose their other
 * traits, because an error code or a process would connect them to unrelated topics.
 */
export const attributeToDenials = (symptoms: ReadonlyArray<Symptom>): ReadonlyArray<Symptom> => {
  const denials = new Map(
    symptoms.filter(isDenial).map((one) => [one, { ...one, traits: [...one.traits, toDeniedTrait(one)] }])
  )
  const findDenial = indexDenials([...denials.values()])
  // A stall stays with a pause, another block or a process that has stepped aside, because those certainly stop records.
  const otherTraits = new Set(symptoms.flatMap((one) => isRefused(one) || isPlainStall(one) ? [] : one.traits))
  const mayFollowDenial = (symptom: Symptom): boolean =>
    isRefused(symptom) || (isPlainStall(symptom) && !symptom.traits.some((trait) => otherTraits.has(trait)))
  const ordered = symptoms.flatMap((symptom) => {
    const denial = mayFollowDenial(symptom) ? findDenial(nameTopic(symptom)) : undefined
    if (denial === undefined) return [denials.get(symptom) ?? symptom]
    return [denial, { ...symptom, traits: [toDeniedTrait(denial)] }]
  })
  return [...new Set(ordered)]
}
