/**
 * Selects the source subjects of a flow, and names them on the target. Pure.
 *
 * TopicNameStrategy names a subject `TOPIC-key` or `TOPIC-value`, and TopicRecordNameStrategy `TOPIC-RECORD`. A record
 * name has no hyphen, so the topic ends at the last one. Any other subject, such as those of RecordNameStrategy, is shared
 * by all topics and keeps its name.
 */
import { TOPIC_NAME } from "../../config/flowSettings.ts"
import { compilePatterns } from "../../config/pattern.ts"
import type { SchemaSettings } from "../../config/schemaSettings.ts"
import type { Naming } from "../../topics/naming.ts"
import type { TopicSubject } from "./copier.ts"
import { hasContext } from "./registry.ts"

/** The target topics of each mirrored source topic. A transform can route one topic to several. */
export type TopicTargets = ReadonlyMap<string, ReadonlyArray<string>>

/** Subjects of referenced schemas are often named after a file, such as `common-types.proto`. */
const FILE_NAME = /\/|\.(proto|avsc|json)$/

/** Splits a subject's name, if it can be that of a topic. */
export const splitSubject = (subject: string): { readonly topic: string; readonly suffix: string } | null => {
  const at = subject.lastIndexOf("-")
  const [topic, suffix] = [subject.slice(0, at), subject.slice(at + 1)]
  return at > 0 && suffix !== "" && TOPIC_NAME.test(topic) && !FILE_NAME.test(suffix) ? { topic, suffix } : null
}

export interface SubjectRoute {
  readonly subject: string
  /** The source topic that the subject is named after; null for a shared subject. */
  readonly topic: string | null
  readonly role: TopicSubject["role"]
  /** The names on the target. References use the first. */
  readonly targets: readonly [string, ...ReadonlyArray<string>]
  /** False: copied only when a schema references it or a record uses it. */
  readonly isSelected: boolean
}

export type RouteSubject = (subject: string) => SubjectRoute

/** `naming` must select every topic, so that its verdict says whether a name came from the target. */
export const makeSubjectRouter = (
  settings: Pick<SchemaSettings, "subjects" | "subjectsExclude">,
  naming: Naming,
  mirrored: () => TopicTargets
): RouteSubject => {
  const include = settings.subjects === null ? null : compilePatterns(settings.subjects) ?? { test: () => false }
  const exclude = compilePatterns(settings.subjectsExclude)
  const matches = (subject: string, byDefault: boolean): boolean =>
    !hasContext(subject) && (include?.test(subject) ?? byDefault) && exclude?.test(subject) !== true

  return (subject) => {
    const split = splitSubject(subject)
    if (split !== null) {
      const { suffix, topic } = split
      const role = suffix === "key" || suffix === "value" ? suffix : "either"
      const route = (isSelected: boolean, first: string, ...more: ReadonlyArray<string>): SubjectRoute => ({
        subject,
        topic,
        role,
        isSelected,
        targets: [`${first}-${suffix}`, ...more.map((target) => `${target}-${suffix}`)]
      })
      const targets = mirrored().get(topic)
      if (targets !== undefined) {
        return route(matches(subject, true), targets[0] ?? naming.targetName(topic), ...targets.slice(1))
      }
      const verdict = naming.verdict(topic)
      // A copy is never sent back. References to it go to its original.
      if (!verdict.mirrored && verdict.loop) return route(false, verdict.origin ?? topic)
      if (role !== "either") return route(matches(subject, false), naming.targetName(topic))
    }
    return { subject, topic: null, role: "either", targets: [subject], isSelected: matches(subject, false) }
  }
}
