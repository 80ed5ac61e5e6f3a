/** The commands as calls of the library. Each refuses an invalid option with CommandError, before it connects. */
import { Effect, Predicate, Record, Schema } from "effect"
import { isDeepStrictEqual } from "node:util"
import { ACCEPTABLE_CODES } from "../catalog/catalog.ts"
import type { OffsetStore } from "../config/mm2/offsetStores.ts"
import { withRemedyPath } from "../config/noFile.ts"
import { translatePattern } from "../config/pattern.ts"
import type { ResolvedConfig } from "../config/types.ts"
import { type CommandError, refuse } from "../flow/commands/sender.ts"
import type { OpenError } from "../flow/errors.ts"
import { isObject } from "../util/json.ts"
import { inSpan } from "../util/span.ts"
import { type CheckOptions, type CheckReport, checkService as checkFlows } from "./check/check.ts"
import {
  decodeOptions,
  Flag,
  flowOf,
  name,
  objectWith,
  type OptionalOptions,
  Pattern,
  selection,
  wholeNumber
} from "./libraryOptions.ts"
import { type OffsetRow, offsetsOf as translateOffsets, type OffsetsQuestion, type OffsetsRequest } from "./offsets.ts"
import { type DeadLettersReport, type DeadLettersRequest, runDeadLetterReplay } from "./operate/replayDeadLetters.ts"
import { selectFlows } from "./selection.ts"
import { promoteService } from "./promote/promote.ts"
import type { PromoteReport, PromoteRequest } from "./promote/report.ts"
import { ABSENT_ALLOWED, findConflict, type VerifyOptions } from "./verify/options.ts"
import { isDottedPath } from "../config/transformParams.ts"
import type { VerifyReport } from "./verify/report.ts"
import { failFlow, verifyService } from "./verify/verify.ts"

const Topic = name("a topic's name")
const Topics = selection("topic names")
const Group = name("a group's id")
const FromZero = wholeNumber(0)

const CheckSchema = Schema.Struct({
  sample: Schema.optionalKey(FromZero),
  checksFailover: Schema.optionalKey(Flag),
  onFlowChecked: Schema.optionalKey(
    Schema.declare((value): value is () => void => Predicate.isFunction(value), { description: "a function" })
  ),
  offsetStores: Schema.optionalKey(
    Schema.Array(Schema.declare((value): value is OffsetStore => isObject(value)))
      .annotate({ description: "a list of MirrorMaker 2's offset stores" })
  )
})

/** Does what `onceover check` does, and returns its `--json` report. Check the report's `ok`. */
export const checkService = (
  config: ResolvedConfig,
  options: CheckOptions = {}
): Effect.Effect<CheckReport, CommandError> =>
  decodeOptions("checkService", CheckSchema, options).pipe(
    Effect.flatMap((given) => checkFlows(withRemedyPath(config), given)),
    inSpan("checkService")
  )

export type VerifySelection = OptionalOptions<
  Pick<VerifyOptions, "flow" | "from" | "to" | "sample" | "absent"> & {
    /** The names of source topics, as for `--topic`, or a RegExp. A RegExp needs `^` and `$` to match only whole names. */
    readonly topics: ReadonlyArray<string> | Pick<RegExp, "test">
    readonly incremental: boolean
  }
>

const Bound = Schema.Union([Schema.Struct({ offset: FromZero }), Schema.Struct({ timeMs: Schema.Finite })])
  .annotate({ description: "{ offset } with a source offset, or { timeMs } with the milliseconds since 1970" })

const Matcher = Schema.declare((value): value is Pick<RegExp, "test"> =>
  isObject(value) && Predicate.isFunction(value["test"])
)

const makeVerifySchema = (config: ResolvedConfig) =>
  Schema.Struct({
    flow: Schema.optionalKey(flowOf(config)),
    topics: Schema.optionalKey(
      Schema.Union([Topics, Matcher]).annotate({ description: "a list of one or more topic names, or a RegExp" })
    ),
    from: Schema.optionalKey(Bound),
    to: Schema.optionalKey(Bound),
    sample: Schema.optionalKey(wholeNumber(1)),
    absent: Schema.optionalKey(
      Schema.Array(Schema.String.check(Schema.makeFilter(isDottedPath))).check(Schema.isMinLength(1))
        .annotate({ description: `a list of ${ABSENT_ALLOWED}` })
    ),
    incremental: Schema.optionalKey(Flag)
  })

const selectTopics = (topics: VerifySelection["topics"]): Pick<VerifyOptions, "topics" | "topicNames"> => {
  if (topics === undefined || topics === null) return { topics: null }
  // With the flag g or y, each `test` continues where the last one ended, and would leave out every second topic.
  if (topics instanceof RegExp) return { topics: { test: (topic) => topic.search(topics) >= 0 } }
  return "test" in topics ? { topics } : { topics: null, topicNames: topics }
}

const readVerifyOptions = Effect.fnUntraced(function*(
  config: ResolvedConfig,
  selected: VerifySelection
): Effect.fn.Return<VerifyOptions, CommandError> {
  const { incremental = false, topics, ...given } = yield* decodeOptions("verify", makeVerifySchema(config), selected)
  const options: VerifyOptions = {
    flow: null,
    from: null,
    to: null,
    sample: null,
    ...given,
    ...selectTopics(topics),
    ...incremental ? { incremental: { stores: true } } : {}
  }
  // A program that compares what is new since its last call has equal bounds whenever the source was idle.
  const to = isDeepStrictEqual(options.from, options.to) ? null : options.to
  const conflict = findConflict({ ...options, to }, (option) => `"${option}"`)
  return conflict === null ? options : yield* refuse(`verify: ${conflict}`)
})

/** Does what `onceover verify` does, and returns its `--json` report. Check the report's `equal`. */
export const verify = Effect.fnUntraced(function*(
  config: ResolvedConfig,
  selected: VerifySelection = {}
): Effect.fn.Return<VerifyReport, CommandError> {
  const options = yield* readVerifyOptions(config, selected)
  return yield* Effect.catch(
    verifyService(withRemedyPath(config), options, () => {}),
    ({ message }) =>
      Effect.succeed({ equal: false, flows: selectFlows(config, options.flow).map((flow) => failFlow(flow, message)) })
  )
}, inSpan("verify"))

export type PromoteOptions = OptionalOptions<PromoteRequest>

const makePromoteSchema = (config: ResolvedConfig) =>
  Schema.Struct({
    flow: Schema.optionalKey(flowOf(config)),
    topics: Schema.optionalKey(Topics),
    topicPattern: Schema.optionalKey(Pattern),
    groups: Schema.optionalKey(selection("group ids")),
    groupPattern: Schema.optionalKey(Pattern),
    to: Schema.optionalKey(name("a cluster's alias")),
    allow: Schema.optionalKey(
      Schema.Array(Schema.Literals(ACCEPTABLE_CODES))
        .annotate({ description: `a list of ${ACCEPTABLE_CODES.join(", ")}` })
    ),
    waitMs: Schema.optionalKey(
      Schema.Number.check(Schema.isGreaterThanOrEqualTo(0)).annotate({ description: "a number from 0" })
    ),
    force: Schema.optionalKey(Flag),
    dryRun: Schema.optionalKey(Flag)
  })

/** Does what `onceover promote` does, and returns its `--json` report. Check the report's `ok`. */
export const promote = Effect.fnUntraced(function*(
  config: ResolvedConfig,
  options: PromoteOptions = {}
): Effect.fn.Return<PromoteReport, CommandError> {
  const given = yield* decodeOptions("promote", makePromoteSchema(config), options)
  const unforced = (["waitMs", "groups", "groupPattern"] as const).find((option) => option in given)
  if (given.force === true && unforced !== undefined) {
    return yield* refuse(`promote: "${unforced}" cannot be combined with "force"`)
  }
  const { groupPattern, topicPattern } = given
  return yield* promoteService(withRemedyPath(config), {
    flow: null,
    topics: null,
    force: false,
    dryRun: false,
    ...given,
    ...topicPattern === undefined ? {} : { topicPattern: translatePattern(topicPattern) },
    ...groupPattern === undefined ? {} : { groupPattern: translatePattern(groupPattern) }
  })
}, inSpan("promote"))

export type DeadLettersOptions =
  & Pick<DeadLettersRequest, "topic" | "yes">
  & OptionalOptions<Pick<DeadLettersRequest, "flow" | "partition">>

const makeDeadLettersSchema = (config: ResolvedConfig) =>
  Schema.Struct({
    flow: Schema.optionalKey(flowOf(config)),
    topic: Topic,
    partition: Schema.optionalKey(FromZero),
    yes: Schema.optionalKey(Flag)
  })

/** Does what `onceover replay --dead-letters` does, and returns its `--json` report. */
export const replayDeadLetters = (
  config: ResolvedConfig,
  options: DeadLettersOptions
): Effect.Effect<DeadLettersReport, CommandError> =>
  decodeOptions("replayDeadLetters", makeDeadLettersSchema(config), options).pipe(
    Effect.flatMap(({ flow = null, partition = null, topic, yes = false }) =>
      runDeadLetterReplay(withRemedyPath(config), { command: "replay", deadLetters: true, flow, topic, partition, yes })
    ),
    inSpan("replayDeadLetters")
  )

/** Spark's -1 and -2 are offsets too. */
const POSITION = { topic: Topic, partition: FromZero, offset: wholeNumber(-2) }

const FalseByDefault = Flag.pipe(Schema.withDecodingDefaultKey(Effect.succeed(false)))

const QUESTIONS = {
  list: Schema.Struct({
    kind: Schema.Literal("list"),
    group: Schema.NullOr(Group).annotate({ description: "a group's id" })
      .pipe(Schema.withDecodingDefaultKey(Effect.succeed(null)))
  }),
  position: Schema.Struct({ kind: Schema.Literal("position"), ...POSITION, reverse: FalseByDefault }),
  checkpoint: Schema.Struct({
    kind: Schema.Literal("checkpoint"),
    positions: Schema.Array(objectWith(POSITION)).annotate({ description: "a list of { topic, partition, offset }" }),
    reverse: FalseByDefault
  }),
  group: Schema.Struct({
    kind: Schema.Literal("group"),
    group: Group,
    reverse: FalseByDefault,
    commit: FalseByDefault,
    rewind: Schema.optionalKey(Flag),
    as: Schema.optionalKey(Group)
  }),
  "all-groups": Schema.Struct({
    kind: Schema.Literal("all-groups"),
    reverse: FalseByDefault,
    commit: FalseByDefault,
    rewind: Schema.optionalKey(Flag)
  })
}

const KINDS = Record.keys(QUESTIONS)

/** The question's own options are decoded once its kind is known, so that each mistake is reported by its name. */
const makeOffsetsSchema = (config: ResolvedConfig) =>
  Schema.Struct({
    flow: Schema.optionalKey(flowOf(config)),
    question: objectWith({ kind: Schema.Literals(KINDS) })
      .annotate({ description: `an object whose kind is one of ${KINDS.join(", ")}` })
  })

/** Translates offsets between source and target, as `onceover offsets` does. */
export const offsetsOf = Effect.fnUntraced(function*(
  config: ResolvedConfig,
  request: Pick<OffsetsRequest, "question"> & OptionalOptions<Pick<OffsetsRequest, "flow">>
): Effect.fn.Return<ReadonlyArray<OffsetRow>, OpenError | CommandError> {
  const { flow = null, question: { kind } } = yield* decodeOptions("offsetsOf", makeOffsetsSchema(config), request)
  const question = yield* decodeOptions<OffsetsQuestion>("offsetsOf's question", QUESTIONS[kind], request.question)
  if ("rewind" in question && question.rewind === true && !question.commit) {
    return yield* refuse(`offsetsOf's question: "rewind" needs "commit"`)
  }
  return yield* translateOffsets(withRemedyPath(config), { flow, question })
}, inSpan("offsetsOf"))
