/** The state of a mirrored topic: how commands change it, and what a flow may do in it (docs/reference/cli.md). Pure. */
import type { TopicState } from "../../metrics/status.ts"

/**
 * `reverse` adds two states to those that an operator sees. "stranded": promoted, while the old source's last records are
 * copied. "closed": the opposite direction has the topic.
 */
export type LifecycleState = TopicState | "stranded" | "closed"

export type StateCommand = "pause" | "resume" | "promote" | "copy stranded" | "close" | "open"

export const isPromotedState = (state: LifecycleState): boolean => state === "promoted" || state === "stranded"

/** Null: the command is refused in this state. */
export const nextState = (state: LifecycleState, command: StateCommand): LifecycleState | null => {
  if (command === "open") return "mirroring"
  if (state === "closed") return null
  switch (command) {
    case "pause":
      return isPromotedState(state) ? "promoted" : "paused"
    case "resume":
      return "mirroring"
    case "promote":
      return "promoted"
    case "copy stranded":
      return isPromotedState(state) ? "stranded" : null
    case "close":
      return state === "promoted" ? "closed" : null
  }
}

export type TopicAction = "records" | "configs" | "schemas" | "deletion" | "groups" | "acls" | "partitions" | "replays"

const PERMITTED: Readonly<Record<LifecycleState, ReadonlyArray<TopicAction>>> = {
  mirroring: ["records", "configs", "schemas", "deletion", "groups", "acls", "partitions", "replays"],
  paused: ["groups", "acls", "partitions", "replays"],
  // The target topic belongs to the target's clients.
  promoted: [],
  stranded: ["records", "partitions"],
  closed: []
}

export const permits = (state: LifecycleState, action: TopicAction): boolean => PERMITTED[state].includes(action)

/**
 * Who uses a target topic (flow/state/ownership.ts). These are stored values.
 * - owned: only the flow.
 * - two-way: the file also mirrors the topic in the opposite direction.
 * - shared: another flow mirrors to it or from it.
 * - records: other producers have written to it.
 * - group: a group with members reads it.
 * - copies: another mirror has copied the source topic to it.
 * - originals: the source topic is a copy of it.
 * - promoted: another flow has promoted it.
 * - forgotten: it is a copy, but the control records that would show whether it was promoted are gone.
 */
export const TARGET_USES = [
  "owned",
  "two-way",
  "shared",
  "records",
  "group",
  "copies",
  "originals",
  "promoted",
  "forgotten"
] as const
export type TargetUse = (typeof TARGET_USES)[number]

export const toTopicState = (state: LifecycleState): TopicState =>
  state === "mirroring" || state === "paused" ? state : "promoted"
