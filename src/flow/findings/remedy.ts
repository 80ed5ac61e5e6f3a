/** Lays out remedies for the terminal and the status page: each command has its own line, and alternatives are numbered. Pure. */
import type { AdviceStatus, RemedyLine } from "../../metrics/failoverStatus.ts"
import { escapeControls } from "../../util/escapeControls.ts"
import { findSettingsFile } from "./adminCommand.ts"
import { type CommandWords, formatWords } from "./commandText.ts"
import {
  type Advice,
  describeFinding,
  type Finding,
  followsCommand,
  isBareStep,
  type Remedy,
  thenRun
} from "./finding.ts"

/** Makes one remedy of several steps. */
export const inOrder = (...steps: ReadonlyArray<Remedy>): ReadonlyArray<Remedy> =>
  steps.map((step, n) => n === 0 ? step : { ...step, continues: true })

/** One remedy that takes several commands. */
export const toSteps = (text: string, commands: ReadonlyArray<CommandWords>): ReadonlyArray<Remedy> =>
  commands.map((command, n) => n === 0 ? { text, command } : thenRun(command))

/** The steps of each alternative. The findings that 0.3.0 has stored lack `continues`. */
export const listAlternatives = (remedies: ReadonlyArray<Remedy>): ReadonlyArray<ReadonlyArray<Remedy>> => {
  const alternatives: Array<Array<Remedy>> = []
  for (const step of remedies) {
    const current = alternatives.at(-1)
    if (current !== undefined && (step.continues ?? isBareStep(step))) current.push(step)
    else alternatives.push([step])
  }
  return alternatives
}

const layOutSteps = (steps: ReadonlyArray<Remedy>, heading: string): ReadonlyArray<RemedyLine> =>
  steps.flatMap(({ command, text }, n): ReadonlyArray<RemedyLine> => {
    const start = n === 0 ? heading + text : text
    if (command === undefined) return [{ kind: "text", text: `${start}.` }]
    const line = { kind: "command", text: formatWords(command) } as const
    return followsCommand(steps, n) ? [line] : [{ kind: "text", text: `${start}, run:` }, line]
  })

const explainSettingsFiles = (remedies: ReadonlyArray<Remedy>): ReadonlyArray<RemedyLine> => {
  const files = [...new Set(remedies.flatMap(({ command = [] }) => findSettingsFile(command) ?? []))]
  const text = `Kafka's tools need an administrator's client settings in ${escapeControls(files.join(" and "))}.`
  return files.length === 0 ? [] : [{ kind: "text", text }]
}

export const layOutRemedies = (remedies: ReadonlyArray<Remedy>): ReadonlyArray<RemedyLine> => {
  const alternatives = listAlternatives(remedies)
  return [
    ...alternatives.flatMap((steps, n) => layOutSteps(steps, alternatives.length === 1 ? "" : `Option ${n + 1}: `)),
    ...explainSettingsFiles(remedies)
  ]
}

export const toAdviceStatus = ({ code, message, remedies }: Advice & { readonly code?: string }): AdviceStatus => ({
  ...code !== undefined && { code },
  message,
  remedyLines: layOutRemedies(remedies)
})

/** An error that ends a command. Its message has the remedies too, for the callers that show only that. */
export const makeAdvisedError = <E extends object>(Type: new(fields: { what: string }) => E, advice: Advice): E =>
  Object.assign(new Type({ what: describeFinding(advice) }), { advice })

/** An error's message, apart from its remedies. */
export const toAdvice = (error: Pick<Error, "message"> & { readonly advice?: Advice }): Advice =>
  error.advice ?? { message: error.message, remedies: [] }

/** The finding that the error stands for: the one that `makeAdvisedError` was given, or the one that has refused a start. */
export const findFindingIn = (
  { advice, finding }: Pick<Error, "message"> & { readonly advice?: Advice | Finding; readonly finding?: Finding }
): Finding | null => finding ?? (advice !== undefined && "code" in advice ? advice : null)
