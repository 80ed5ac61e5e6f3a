/** Options of the repository's own scripts: demo, chaos, simulation, benchmarks. */
import { parseArgs, type ParseArgsConfig } from "node:util"

type Options = NonNullable<ParseArgsConfig["options"]>

/** One line with all that a script takes, defaults included. */
const usageOf = (options: Options): string =>
  Object.entries(options).map(([name, { default: usual, type }]) => {
    const value = type === "boolean" ? "" : ` ${typeof usual === "string" ? usual : name.toUpperCase()}`
    return `[--${name}${value}]`
  }).join(" ")

/** What was given. --help, and what is not known, end the process with a line that says what there is. */
export const scriptOptions = <const T extends Options>(options: T, args: ReadonlyArray<string>) => {
  try {
    return parseArgs({ args: [...args], options }).values
  } catch (error) {
    const isAsked = args.includes("--help")
    const [what = ""] = (error as Error).message.split(/\. |\n/)
    process.stderr.write(`${isAsked ? "" : `${what}; `}options: ${usageOf(options)}\n`)
    process.exit(isAsked ? 0 : 2)
  }
}

/** Ends the process for a wrong option. */
export const refuse = (message: string): never => {
  console.error(message)
  return process.exit(2)
}

export const parseWholeNumber = (option: string, given: string, min: number): number =>
  /^\d+$/.test(given) && Number(given) >= min
    ? Number(given)
    : refuse(`--${option} must be a whole number of at least ${min}, not "${given}"`)

export const choose = <const Choice extends string>(
  option: string,
  given: string,
  choices: ReadonlyArray<Choice>
): Choice =>
  choices.find((one) => one === given) ??
    refuse(`--${option} ${JSON.stringify(given)} is not known; use one of: ${choices.join(", ")}`)

/** The items that a list with commas names, or all of them if the option was not given. */
export const chooseByName = <Item extends { readonly name: string }>(
  option: string,
  given: string | undefined,
  items: ReadonlyArray<Item>
): ReadonlyArray<Item> => {
  const names = items.map(({ name }) => name)
  return given?.split(",").filter((name) => name !== "").map((name) =>
    items[names.indexOf(choose(option, name, names))]!
  ) ?? items
}
