/**
 * Parses the command line with node:util's parseArgs. A few commands need no library, and each error stays one line.
 *
 * Never throws and ignores no argument: invalid input becomes a UsageError (exit code 2) that names what is allowed.
 */
import { parseArgs } from "node:util"
import { makeOptions, type OptionInfo, reject, suggest, UsageError } from "./arguments.ts"
import type { WithAll } from "./command.ts"
import { type CommandName, COMMANDS } from "./commands.ts"

type ArgsOf<Name extends CommandName> = WithAll<ReturnType<(typeof COMMANDS)[Name]["parse"]>>

export type CommandLine =
  | { readonly command: "help"; readonly of: CommandName | null }
  | { readonly command: "version" }
  | { [Name in CommandName]: { readonly command: Name } & ArgsOf<Name> }[CommandName]

const usage = (of: CommandName | null, what: string): UsageError =>
  new UsageError({ what: `${what} (onceover ${of === null ? "" : `${of} `}--help shows what is allowed)` })

const names = Object.keys(COMMANDS) as ReadonlyArray<CommandName>
const isCommand = (word: string): word is CommandName => Object.hasOwn(COMMANDS, word)

/** A number with or without a unit, such as 90 or 30m. */
const NUMERIC_VALUE = /^\d+(\.\d+)?[a-z\d]*$/i

/** parseArgs has no optional values, so `--wait` becomes `--wait=1h` unless a value follows it. */
const fillImpliedValues = (args: ReadonlyArray<string>, known: ReadonlyMap<string, OptionInfo>): Array<string> =>
  args.map((arg, n) => {
    const implied = arg.startsWith("--") ? known.get(arg.slice(2))?.implied : undefined
    return implied === undefined || NUMERIC_VALUE.test(args[n + 1] ?? "") ? arg : `${arg}=${implied}`
  })

const parseCommand = (command: CommandName, args: ReadonlyArray<string>): CommandLine => {
  const known = new Map(Object.entries<OptionInfo>(COMMANDS[command].options))
  const { tokens, positionals } = parseArgs({
    args: fillImpliedValues(args, known),
    options: Object.fromEntries(
      known.entries().map(([name, { value }]) => [name, { type: value === null ? "boolean" : "string" }] as const)
    ),
    allowPositionals: true,
    strict: false,
    tokens: true
  })
  const options = tokens.filter((token) => token.kind === "option")
  if (options.some(({ name }) => name === "help" || name === "h")) return { command: "help", of: command }
  const given = new Map<string, ReadonlyArray<string>>()
  for (const { inlineValue, name, rawName, value } of options) {
    const option = known.get(name) ??
      reject(`${command} has no option ${rawName}${suggest(name, [...known.keys(), "help"], "--")}`)
    if (option.value === null && value !== undefined) reject(`--${name} takes no value`)
    // In `--url --json`, parseArgs takes "--json" as the value.
    const isMissing = value === undefined || value === "" || (!inlineValue && /^-./.test(value))
    if (option.value !== null && isMissing) reject(`--${name} needs a value: --${name} ${option.value}`)
    const values = [...new Set(given.get(name)).add(value ?? "")]
    // The values are not printed, because a URL can hold a password.
    if (option.repeatable !== true && values.length > 1) {
      reject(`--${name} is given more than once; ${option.instead ?? "it takes one value"}`)
    }
    given.set(name, values)
  }
  const parsed = COMMANDS[command].parse(makeOptions(given), positionals, command)
  return { command, ...parsed, ...given.has("all") ? { all: true } : {} } as CommandLine
}

const unknownCommand = (name: string): UsageError =>
  usage(null, `there is no command "${name}"; allowed: ${names.join(", ")}${suggest(name, names)}`)

/** Parses the arguments after the program's name. */
export const parseCommandLine = (args: ReadonlyArray<string>): CommandLine | UsageError => {
  const [first, ...rest] = args
  if (first === undefined) return usage(null, `no command given; allowed: ${names.join(", ")}`)
  if (first === "--help" || first === "-h" || first === "help") {
    const [of] = rest
    if (of !== undefined && isCommand(of)) return { command: "help", of }
    const isGeneral = of === undefined || of.startsWith("-") || of === "help" || of === "version"
    return isGeneral ? { command: "help", of: null } : unknownCommand(of)
  }
  if (first === "--version" || first === "-V" || first === "version") {
    return rest.length === 0 ? { command: "version" } : usage(null, `${first} takes no argument, but got "${rest[0]}"`)
  }
  if (first.startsWith("-")) {
    return usage(null, `there is no option ${first}${suggest(first.replace(/^-+/, ""), ["help", "version"], "--")}`)
  }
  if (!isCommand(first)) return unknownCommand(first)
  try {
    return parseCommand(first, rest)
  } catch (error) {
    if (error instanceof UsageError) return usage(first, error.what)
    throw error
  }
}
