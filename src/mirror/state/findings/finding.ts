/** A finding is what onceover tells an operator about a failover, as data. Commands and the status show the same ones. */
import { type CommandWords, formatWords } from "../commandRecords/commandText.ts"
import { CATALOG, type FindingCode } from "./catalog.ts"
import type { Severity } from "./definition.ts"

export interface FindingSubject {
  readonly kind: "flow" | "topic" | "group" | "principal"
  /** A topic has its name on the flow's source. */
  readonly name: string
}

export interface Remedy {
  /** A sentence without its period or, before a command, its purpose: "To mirror it again". */
  readonly text: string
  readonly command?: CommandWords
}

export interface Finding {
  readonly code: FindingCode
  readonly severity: Severity
  readonly subject: FindingSubject
  /** What happened, and to what. It names the subject, and has no final period. */
  readonly message: string
  /** How many records are affected. Null if that is unknown or does not apply. */
  readonly records: number | null
  /** Alternatives, the safest first. */
  readonly remedies: ReadonlyArray<Remedy>
}

export const makeFinding = (
  code: FindingCode,
  subject: FindingSubject,
  message: string,
  { records = null, remedies = [] }: Partial<Pick<Finding, "records" | "remedies">> = {}
): Finding => ({ code, severity: CATALOG[code].severity, subject, message, records, remedies })

export const aboutFlow = (name: string): FindingSubject => ({ kind: "flow", name })
export const aboutTopic = (name: string): FindingSubject => ({ kind: "topic", name })
export const aboutGroup = (name: string): FindingSubject => ({ kind: "group", name })
export const aboutPrincipal = (name: string): FindingSubject => ({ kind: "principal", name })

const describeRemedy = ({ command, text }: Remedy): string =>
  command === undefined ? text : `${text}, run ${formatWords(command)}`

/** The message and its remedies, on one line. */
export const describeFinding = ({ message, remedies }: Pick<Finding, "message" | "remedies">): string =>
  [message, ...remedies.map(describeRemedy)].join(". ")
