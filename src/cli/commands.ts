/** The list of commands, in the order of --help. The parser, --help and the shell completion are built from it. */
import { Effect } from "effect"
import type { OptionInfo } from "./arguments.ts"
import { checkCommand } from "./checkCommand.ts"
import type { CommandInfo } from "./command.ts"
import { makeCompletionCommand } from "./completionCommand.ts"
import { importMm2Command } from "./importMm2Command.ts"
import { initCommand } from "./initCommand.ts"
import { keysCommand } from "./keysCommand.ts"
import { offsetsCommand } from "./offsetsCommand.ts"
import { pauseCommand, resumeCommand } from "./pauseCommand.ts"
import { planCommand } from "./planCommand.ts"
import { promoteCommand } from "./promoteCommand.ts"
import { replayCommand } from "./replayCommand.ts"
import { retireCommand } from "./retireCommand.ts"
import { reverseCommand } from "./reverseCommand.ts"
import { runCommand } from "./runCommand.ts"
import { skipCommand } from "./skipCommand.ts"
import { statusCommand } from "./statusCommand.ts"
import { verifyCommand } from "./verifyCommand.ts"
import { wrapWords } from "../util/text.ts"

export const COMMANDS = {
  init: initCommand,
  run: runCommand,
  check: checkCommand,
  verify: verifyCommand,
  offsets: offsetsCommand,
  status: statusCommand,
  plan: planCommand,
  promote: promoteCommand,
  reverse: reverseCommand,
  pause: pauseCommand,
  resume: resumeCommand,
  skip: skipCommand,
  replay: replayCommand,
  keys: keysCommand,
  retire: retireCommand,
  "import-mm2": importMm2Command,
  completion: makeCompletionCommand((): ReadonlyArray<[string, CommandInfo]> => Object.entries(COMMANDS))
}

export type CommandName = keyof typeof COMMANDS

type CodeOf<Name extends CommandName> = Awaited<ReturnType<NonNullable<(typeof COMMANDS)[Name]["load"]>>>

/** What all commands load. A function that takes the code of any one command needs the code of all. */
export type CommandCode = { [Name in CommandName]: (code: CodeOf<Name>) => void }[CommandName] extends
  (code: infer All) => void ? All : never

/** Loads the code of every command at once, so that a test can replace it, or load it before its virtual time starts. */
export const loadPipeline: Effect.Effect<CommandCode> = Effect.promise(async () =>
  Object.assign({}, ...await Promise.all(Object.values(COMMANDS).map((command) => command.load?.())))
)

const TERMINAL_COLUMNS = 80

/** Wraps the right column. */
const columns = (rows: ReadonlyArray<readonly [string, string]>): string => {
  const width = Math.max(...rows.map(([left]) => left.length))
  const indent = " ".repeat(width + 4)
  return rows.map(([left, right]) =>
    `  ${left.padEnd(width)}  ${wrapWords(right, TERMINAL_COLUMNS - indent.length).join(`\n${indent}`)}`
  ).join("\n")
}

/** "run FILE" */
const signature = (name: CommandName): string => {
  const { argument } = COMMANDS[name]
  return argument === null ? name : `${name} ${argument}`
}

const optionRows = (name: CommandName): ReadonlyArray<readonly [string, string]> =>
  Object.entries<OptionInfo>(COMMANDS[name].options).map((
    [option, info]
  ) => [info.value === null ? `--${option}` : `--${option} ${info.value}`, info.text])

const EXIT_CODES = columns([
  ["0", "success"],
  ["1", "failed at run time; verify: not equal, or not fully mirrored"],
  ["2", "the command line or the configuration is invalid"]
])

/** The help of one command, or of the program. */
export const helpText = (of: CommandName | null): string => {
  if (of !== null) {
    return `Usage: onceover ${signature(of)} [OPTIONS]\n\n${COMMANDS[of].text}\n\nOptions:\n${
      columns([...optionRows(of), ["--help", "this text"]])
    }\n`
  }
  const names = Object.keys(COMMANDS) as ReadonlyArray<CommandName>
  const commands = columns(names.map((name) => [signature(name), COMMANDS[name].text] as const))
  const options = columns([
    ["--help", "this text; after a command, its options"],
    ["--version", "the version and its commit"]
  ])
  return `onceover mirrors Kafka clusters, every record exactly once\n\nUsage: onceover COMMAND [OPTIONS]\n\nCommands:\n${commands}\n\nOptions:\n${options}\n\nExit codes:\n${EXIT_CODES}\n`
}
