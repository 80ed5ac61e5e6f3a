/** What the planned and the forced promotion of one flow have in common. */
import { Effect, type Scope } from "effect"
import type { ResolvedConfig, ResolvedFlow } from "../../config/types.ts"
import { type Finding, type FlowDraft, makeDraft, type PromoteRequest } from "./report.ts"
import { formatCommand } from "../../mirror/commands/commandText.ts"
import { CommandError } from "../../mirror/commands/sender.ts"
import { type ControlRecords, DirectionRecord } from "../../mirror/control/records.ts"
import { isHeartbeats, makeFileFilter } from "../../mirror/topics/naming.ts"

export interface Promotion {
  readonly config: ResolvedConfig
  readonly flow: ResolvedFlow
  readonly request: PromoteRequest
  readonly draft: FlowDraft
  /** Whether the command applies to a source topic. */
  readonly isSelected: (topic: string) => boolean
  /** Announces the step that starts now. */
  readonly onStep: (step: string) => void
  /** Describes how far the step is. Shown if the step takes long. */
  readonly onWait: (what: string) => void
}

type Step<A> = Effect.Effect<A, { readonly message: string }, Scope.Scope>

/**
 * Connects, sets `draft.topics`, and changes nothing. Returns the stages of the promotion. In a planned one, no flow begins a
 * stage unless every flow has passed the one before.
 */
export type PreparePromotion = (promotion: Promotion) => Step<ReadonlyArray<Step<void>>>

/** Reports a problem that `--allow` turns into a warning. */
export const reportFinding = ({ draft, request }: Promotion, finding: Finding, what: string, remedy: string): void => {
  const isAllowed = request.allow?.includes(finding) === true
  const messages = isAllowed ? draft.warnings : draft.problems
  const message = isAllowed
    ? `${what} (--allow ${finding})`
    : `${what}. ${remedy}. To go on all the same, add --allow ${finding}`
  if (!messages.includes(message)) messages.push(message)
  if (!draft.findings.includes(finding)) draft.findings = [...draft.findings, finding]
}

export const describeNeverRun = ({ name, target }: ResolvedFlow): string =>
  `"${target}" has no readable control records of flow ${name}: run the flow first. If it has run, check its name and the ACLs of its control topic`

/** False if the clients are to move to this flow's target, but it mirrors none of the topics there. Fails without `--to`. */
export const hasDirection = (
  { config, draft, flow, isSelected, request }: Promotion,
  records: ControlRecords
): Effect.Effect<boolean, CommandError> => {
  const reversed = DirectionRecord.list(records).find(([[topic]]) => isSelected(topic))
  if (flow.reverses !== undefined || (reversed !== undefined && request.to !== undefined)) {
    return Effect.succeed(draft.topics.length > 0)
  }
  if (reversed === undefined) return Effect.succeed(true)
  const [[topic], { isOpen }] = reversed
  const to = isOpen ? flow.target : flow.source
  const command = [
    formatCommand("promote", config.path, {
      flow: request.flow,
      topic: request.topics,
      to,
      allow: request.allow ?? null
    }),
    ...request.waitMs === undefined ? [] : [`--wait ${request.waitMs / 1000}s`],
    ...request.force ? ["--force"] : [],
    ...request.dryRun ? ["--dry-run"] : []
  ].join(" ")
  return Effect.fail(
    new CommandError({
      what:
        `${topic} was reversed, so name the cluster that takes the clients. It is mirrored to "${to}" now: run ${command}`
    })
  )
}

/** A step that has taken over a minute, such as the wait for the clients, is repeated less often. */
const isProgressDue = (seconds: number): boolean => seconds % (seconds > 60 ? 30 : 5) === 0

/** Prints each step, and repeats one that takes long with what it waits for. */
const makeProgress = (flow: string, onProgress: (line: string) => void) => {
  let current: { readonly step: string; seconds: number; detail: string } | null = null
  const tick = Effect.sync(() => {
    if (current === null || !isProgressDue(++current.seconds)) return
    onProgress(`flow ${flow}: still ${current.step} after ${current.seconds} s${current.detail}`)
  })
  return {
    onStep: (step: string): void => {
      current = { step, seconds: 0, detail: "" }
      onProgress(`flow ${flow}: ${step}`)
    },
    onWait: (what: string): void => void (current !== null && (current.detail = `: ${what}`)),
    watch: <A, E, R>(work: Effect.Effect<A, E, R>): Effect.Effect<A, E, R> =>
      Effect.suspend(() => {
        current ??= { step: "connecting", seconds: 0, detail: "" }
        return Effect.raceFirst(work, Effect.forever(Effect.delay(tick, 1_000)))
      })
  }
}

/** `watch` shows the progress of some work. `run` also adds its failure to the draft. */
export const beginPromotion = (
  config: ResolvedConfig,
  flow: ResolvedFlow,
  request: PromoteRequest,
  onProgress: (line: string) => void
) => {
  const draft = makeDraft(flow)
  const { watch, ...progress } = makeProgress(flow.name, onProgress)
  const isInFile = makeFileFilter(config, flow)
  // MirrorMaker 2's heartbeat topics never stop growing, and no application depends on them.
  const isSelected = (topic: string): boolean =>
    isInFile(topic) && (request.topics?.includes(topic) ?? !isHeartbeats(topic, flow.replicationPolicySeparator))
  const run = <A>(work: Step<A>): Effect.Effect<A | null, never, Scope.Scope> =>
    Effect.catch(
      watch(work),
      ({ message }) => Effect.sync(() => void draft.problems.push(...message.split("\n"))).pipe(Effect.as(null))
    )
  return { promotion: { config, flow, request, draft, isSelected, ...progress } satisfies Promotion, watch, run }
}
