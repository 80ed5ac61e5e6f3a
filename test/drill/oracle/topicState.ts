/** The states that a topic can be in, as far as exit codes and reports tell its operator. */
import type { Invocation } from "../invocation.ts"
import type { Route } from "../setup.ts"

export type TopicState = "mirroring" | "paused" | "promoted"

const TRANSITIONS: Readonly<Record<string, (state: TopicState) => TopicState>> = {
  pause: (state) => state === "promoted" ? state : "paused",
  resume: () => "mirroring",
  promote: () => "promoted"
}

export const changesState = (command: Invocation): boolean =>
  command.name in TRANSITIONS && !command.has("--dry-run") && !command.has("--group")

/** `promote --force` promotes every flow that it can, whatever its exit code. */
export const hasSucceeded = (command: Invocation, route: Route): boolean =>
  command.code === 0 || (command.has("--force") && command.report(route)?.problems?.length === 0)

const apply = (command: Invocation, route: Route, state: TopicState): ReadonlyArray<TopicState> => {
  const next = TRANSITIONS[command.name]!(state)
  if (!hasSucceeded(command, route)) return command.code !== null && command.isUndisturbed ? [state] : [state, next]
  if (command.name !== "promote" || command.lists(route)) return [next]
  // The flow has no such topic now. It is paused if it appears later.
  return command.has("--topic") ? [state, next] : [TRANSITIONS["pause"]!(state), next]
}

/** The states after commands that ran at the same time, in any order. */
export const listOutcomes = (
  before: ReadonlyArray<TopicState>,
  commands: ReadonlyArray<Invocation>,
  route: Route
): ReadonlyArray<TopicState> =>
  commands.length === 0 ? before : [
    ...new Set(commands.flatMap((first) =>
      listOutcomes(
        before.flatMap((state) => apply(first, route, state)),
        commands.filter((other) => other !== first),
        route
      )
    ))
  ]
