/** Runs commands as an operator types them, or as a finding prints them. */
import { assert } from "@effect/vitest"
import { Effect, Logger } from "effect"
import { parseCommandLine } from "../../../src/cli/commandLine.ts"
import { renderPromote } from "../../../src/cli/promoteCommand.ts"
import { offsetsOf } from "../../../src/commands/offsets.ts"
import { operateLine } from "./operate.ts"
import { promoteService, reverseService } from "../../kit/reports.ts"

const promote = (config, request) =>
  Effect.map(promoteService(config, request), (report) => ({ ...report, text: renderPromote(report) }))

const TOOLS = { offsets: offsetsOf, promote, reverse: reverseService }

const runWords = (world, words) => {
  const line = parseCommandLine(words)
  assert.property(line, "request", line.message)
  const work = TOOLS[line.command]?.(world.loaded, line.request) ?? operateLine(world.loaded, line)
  return Effect.provide(work, Logger.layer([]))
}

/** `line` has neither the program's name nor the file. */
export const runLine = (world, line: string) => runWords(world, [...line.split(" "), "onceover.yaml"])

export const runRemedy = (world, { remedies }) =>
  runWords(world, remedies.find(({ command }) => command).command.slice(1))

const assertStops = (report, expected: ReadonlyArray<string>) => {
  const stops = report.flows.flatMap(({ findingDetails }) => findingDetails).filter(({ outcome }) =>
    outcome === "stops"
  )
  const found = stops.map(({ code, subject }) => `${code} ${subject.name}`)
  assert.deepStrictEqual(found, expected, stops.map(({ message }) => message).join("\n"))
  return stops
}

/** Asserts which findings have stopped the command, each as "code subject", and returns them. */
export const assertStoppedBy = (report, ...expected: ReadonlyArray<string>) => {
  assert.isNotEmpty(expected, "assertStoppedBy needs a finding. Use assertNotStopped for a command that succeeds")
  return assertStops(report, expected)
}

export const assertNotStopped = (report): void => void assertStops(report, [])
