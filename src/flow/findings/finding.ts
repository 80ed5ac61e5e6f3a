/** A finding is what onceover tells an operator about a flow or its failover, as data. Guards, commands and the status show the same ones. */
import { type CommandWords, formatWords, isLibraryCall } from "./commandText.ts"
import { CATALOG, type FindingCode } from "../../catalog/catalog.ts"
import type { Severity } from "../../catalog/definition.ts"
import type { FindingCause } from "../../metrics/failoverStatus.ts"
import { partitionName } from "../../kafka/wire/partitionName.ts"
import { BrokerError, ConnectionError } from "../../kafka/wire/errors.ts"
import { ClusterUnusable } from "../errors.ts"

export interface FindingSubject {
  readonly kind: "flow" | "topic" | "group" | "principal"
  /** A topic has its name on the flow's source. */
  readonly name: string
}

export interface Remedy {
  /** A sentence without its period or, before a command, its purpose: "To mirror it again". */
  readonly text: string
  /** A command belongs here, and never in a text, so that it is printed on a line of its own. */
  readonly command?: CommandWords
  /** It is the next step of the remedy before it, and no alternative. `inOrder` sets this. */
  readonly continues?: boolean
  /** The entry of `failover.accept` that the text advises, so that one remedy can list those of several findings. */
  readonly entry?: string
}

export interface Finding {
  readonly code: FindingCode
  readonly severity: Severity
  readonly subject: FindingSubject
  /** What happened, and to what. It names the subject, and has no final period. */
  readonly message: string
  /** How many records are affected. Null if that is unknown or does not apply. */
  readonly records: number | null
  /** Alternatives, the safest first, each followed by its further steps. */
  readonly remedies: ReadonlyArray<Remedy>
  readonly cause?: FindingCause
  /** Narrows a subject that is a topic. */
  readonly partition?: number
  /** The topics that a finding about the whole flow affects, the worst first. */
  readonly topics?: ReadonlyArray<string>
  /** The log reports findings with different ids apart. Without an id or a `cause`, it goes by the message. */
  readonly id?: string
  /** A running flow neither shows, counts nor logs it until it has lasted this long. */
  readonly graceMs?: number
}

/** What it takes to print a finding, or any other message that has remedies. */
export type Advice = Pick<Finding, "message" | "remedies">

export const makeFinding = (
  code: FindingCode,
  subject: FindingSubject,
  message: string,
  { cause, records = null, remedies = [], ...details }: Partial<Omit<Finding, "code" | "message" | "subject">> = {}
): Finding => {
  const { severity } = CATALOG[code]
  return { code, severity, subject, message, records, remedies, ...cause && { cause }, ...details }
}

/** Empty if the error names no cluster, broker or error code. */
export const findCause = (error: unknown): FindingCause => {
  if (error instanceof BrokerError) return { errorCode: error.code }
  if (error instanceof ConnectionError) return { broker: error.address }
  return error instanceof ClusterUnusable ? { cluster: error.end } : {}
}

/** One finding for each message. */
export const makeFindings = (
  code: FindingCode,
  subject: FindingSubject,
  messages: ReadonlyArray<string>
): ReadonlyArray<Finding> => messages.map((message) => makeFinding(code, subject, message))

export const aboutFlow = (name: string): FindingSubject => ({ kind: "flow", name })
export const aboutTopic = (name: string): FindingSubject => ({ kind: "topic", name })
export const aboutGroup = (name: string): FindingSubject => ({ kind: "group", name })
export const aboutPrincipal = (name: string): FindingSubject => ({ kind: "principal", name })

/** Work that a background task of the flow has left undone, where no more exact code applies. */
export const makeTaskFailure = (flow: string, message: string): Finding =>
  makeFinding("task-failed", aboutFlow(flow), message)

/** Something that a background task of the flow reports, and that needs no action. */
export const makeTaskNote = (flow: string, message: string): Finding =>
  makeFinding("task-note", aboutFlow(flow), message)

/** "orders-0" for a partition. Null for the whole flow. */
export const nameSubject = ({ partition, subject }: Pick<Finding, "partition" | "subject">): string | null => {
  if (subject.kind === "flow") return null
  return partition === undefined ? subject.name : partitionName(subject.name, partition)
}

/** Begins the remedy for a deliberate act that looks like an accident. */
export const IF_INTENDED = "If this was intended"

/** In `--json` and in the stored findings, every step has a text, and this one marks a step that has nothing to explain. */
const BARE_STEP = "After that"

/** A further step of a remedy that is only a command. */
export const thenRun = (command: CommandWords): Remedy => ({ text: BARE_STEP, command, continues: true })

export const isBareStep = (step: Remedy | undefined): boolean => step?.text === BARE_STEP

/** Whether step `n` is just one more command. */
export const followsCommand = (steps: ReadonlyArray<Remedy>, n: number): boolean =>
  isBareStep(steps[n]) && steps[n - 1]?.command !== undefined

const appendRemedy = ({ command, text }: Remedy, n: number, all: ReadonlyArray<Remedy>): string => {
  if (command === undefined) return `. ${text}`
  return followsCommand(all, n) && !isLibraryCall(command)
    ? ` && ${formatWords(command)}`
    : `. ${text}, run ${formatWords(command)}`
}

/** The message and its remedies on one line, for the text fields of JSON. People get `layOutRemedies`. */
export const describeFinding = ({ message, remedies }: Advice): string => message + remedies.map(appendRemedy).join("")

/** A log entry is one line, from which commands can be pasted only if no text follows them. */
export const describeForLog = ({ message, remedies }: Advice): string =>
  remedies.slice(0, -1).some(({ command }, n) => command !== undefined && !followsCommand(remedies, n + 1))
    ? `${message}. onceover check prints the remedies`
    : describeFinding({ message, remedies })
