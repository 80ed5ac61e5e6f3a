/**
 * Checks the options of a library call, as the command line's parser checks a command's. Types cannot do that alone: JavaScript has
 * none, and an ignored `dryrun` or `topic` would make `promote` change more than its caller meant.
 *
 * Each option's schema has a `description` of what is allowed, and may list the valid values as `examples`.
 */
import { Effect, Predicate, Schema, SchemaAST, SchemaIssue } from "effect"
import { nearest } from "../config/nearest.ts"
import { parsePattern } from "../config/pattern.ts"
import { type ConfigProblem, describeValue, problem, renderProblem } from "../config/problems.ts"
import { findFlow } from "../config/reverseFlow.ts"
import type { ResolvedConfig } from "../config/types.ts"
import { type CommandError, refuse } from "../flow/commands/sender.ts"
import { isObject } from "../util/json.ts"

/** Every option may be left out, also as `undefined` or `null`. */
export type OptionalOptions<Options> = { readonly [Name in keyof Options]?: Options[Name] | null | undefined }

export const Flag = Schema.Boolean.annotate({ description: "true, false" })

export const name = (description: string) => Schema.NonEmptyString.annotate({ description })

export const wholeNumber = (min: number) =>
  Schema.Int.check(Schema.isGreaterThanOrEqualTo(min)).annotate({ description: `a whole number from ${min}` })

/** An empty selection is refused, because its caller may mean "nothing" or "everything". */
export const selection = (names: string) =>
  Schema.Array(Schema.NonEmptyString).check(Schema.isMinLength(1))
    .annotate({ description: `a list of one or more ${names}` })

/** An object that may have other keys too. */
export const objectWith = <const Fields extends Schema.Struct.Fields>(fields: Fields) =>
  Schema.StructWithRest(Schema.Struct(fields), [Schema.Record(Schema.String, Schema.Unknown)])

export const Pattern = Schema.String.check(Schema.makeFilter((text: string) => {
  const parsed = parsePattern(text)
  return parsed.ok || parsed.why
})).annotate({ description: "a regular expression, as a string" })

export const flowOf = (config: ResolvedConfig) => {
  const examples = config.flows.map((flow) => flow.name)
  return Schema.String.check(Schema.makeFilter((flow: string) => findFlow(config, flow) !== undefined))
    .annotate({ description: examples.join(", "), examples })
}

/** Schema's own messages do not say what is allowed. An issue's message is therefore empty, unless a check has given a reason. */
const listIssues = SchemaIssue.makeFormatterStandardSchemaV1({
  leafHook: () => "",
  checkHook: ({ issue }) => (issue._tag === "InvalidValue" && issue.annotations?.message) || ""
})

interface OptionIssue {
  readonly message: string
  /** The option, and then the entry or key in its value. */
  readonly path?: ReadonlyArray<unknown> | undefined
}

const describeMistake = (value: unknown, { message, path: [, entry] = [] }: OptionIssue, isUnion: boolean): string => {
  if (Array.isArray(value) && typeof entry === "number") return `has an entry that ${describeValue(value[entry])}`
  // A value that matches no member of a union gets Schema's own message, whatever the hooks return.
  return isUnion || entry !== undefined || message === "" ? describeValue(value) : message
}

/** One problem for each option that has an issue. */
const listProblems = (
  fields: Schema.Struct.Fields,
  given: Readonly<Record<string, unknown>>,
  issues: ReadonlyArray<OptionIssue>
): ReadonlyArray<ConfigProblem> => {
  const names = Object.keys(fields)
  const unknown = Object.keys(given).filter((option) => !names.includes(option)).map((option) =>
    problem(option, "is not an option", { allowed: names.join(", "), nearest: nearest(option, names) })
  )
  const invalid = Object.entries(fields).flatMap(([option, schema]) => {
    const issue = issues.find(({ path }) => path?.[0] === option)
    if (issue === undefined) return []
    const { description: allowed, examples = [] } = Schema.resolveAnnotations(schema) ?? {}
    const value = given[option]
    const guess = Predicate.isString(value) ? nearest(value, examples.filter(Predicate.isString)) : null
    return [problem(option, describeMistake(value, issue, SchemaAST.isUnion(schema.ast)), { allowed, nearest: guess })]
  })
  return [...unknown, ...invalid]
}

/** Returns the options that have a value. Fails with one line for each mistake. */
export const decodeOptions = <Options>(
  call: string,
  schema: Schema.ConstraintDecoder<Options> & { readonly fields: Schema.Struct.Fields },
  options: unknown
): Effect.Effect<Options, CommandError> => {
  const { fields } = schema
  if (!isObject(options) || Array.isArray(options)) {
    const allowed = Object.keys(fields).join(", ")
    return Effect.fail(refuse(`${call} takes its options as an object; allowed keys: ${allowed}`))
  }
  const given = Object.fromEntries(
    Object.entries(options).filter(([option, value]) => Predicate.isNotNullish(value) || !Object.hasOwn(fields, option))
  )
  return Effect.mapError(
    Schema.decodeUnknownEffect(schema)(given, { errors: "all", onExcessProperty: "error" }),
    ({ issue }) => {
      const problems = listProblems(fields, given, listIssues(issue).issues)
      return refuse(problems.map((one) => `${call}: ${renderProblem(one)}`).join("\n"))
    }
  )
}
