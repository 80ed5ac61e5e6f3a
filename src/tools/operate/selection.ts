/** Resolves `--flow` and `--topic`. */
import { Effect } from "effect"
import type { ResolvedConfig, ResolvedFlow } from "../../config/types.ts"
import { CommandError } from "../../mirror/commands/sender.ts"

export interface Selection {
  /** Null: every enabled flow, or every flow if none is enabled. */
  readonly flow: string | null
  /** Source topics. Null: every topic. */
  readonly topics: ReadonlyArray<string> | null
}

export const selectFlows = (config: ResolvedConfig, name: string | null): ReadonlyArray<ResolvedFlow> => {
  if (name !== null) return config.flows.filter((flow) => flow.name === name)
  const enabled = config.flows.filter((flow) => flow.enabled)
  return enabled.length === 0 ? config.flows : enabled
}

export const refuse = (reason: string): CommandError => new CommandError({ what: `nothing was changed: ${reason}` })

export const unknownTopicError = (flows: ReadonlyArray<ResolvedFlow>, topic: string): CommandError =>
  new CommandError({
    what: `nothing was changed: ${
      flows.length === 1 ? `flow ${flows[0]?.name} does not mirror` : "no flow mirrors"
    } a topic "${topic}". --topic takes the topic's name on the source`
  })

/** Names the flow in an error. */
export const inFlow = <A, R>(
  { name }: ResolvedFlow,
  work: Effect.Effect<A, { readonly message: string }, R>
): Effect.Effect<A, CommandError, R> =>
  Effect.mapError(work, ({ message }) => new CommandError({ what: `flow ${name}: ${message}` }))
