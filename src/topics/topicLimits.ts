/** The topic configs that decide which records a topic keeps or accepts, and how their values compare. Pure. */
import { DIFFERENCE_LIMIT, FUTURE_LIMIT, isEquivalent, PAST_LIMIT, UNLIMITED } from "../kafka/admin/timestampLimits.ts"

export const CLEANUP_POLICY = "cleanup.policy"

export interface TopicLimit {
  /** Too low a "retention" limit deletes records. Too low an "acceptance" limit rejects them. */
  readonly kind: "retention" | "acceptance"
  /** Apache Kafka's default, which is assumed if a cluster does not report its own. */
  readonly stock: string
}

export const TOPIC_LIMITS: ReadonlyMap<string, TopicLimit> = new Map([
  [CLEANUP_POLICY, { kind: "retention", stock: "delete" }],
  ["retention.ms", { kind: "retention", stock: "604800000" }],
  ["retention.bytes", { kind: "retention", stock: "-1" }],
  ["delete.retention.ms", { kind: "retention", stock: "86400000" }],
  ["min.compaction.lag.ms", { kind: "retention", stock: "0" }],
  ["max.message.bytes", { kind: "acceptance", stock: "1048588" }],
  [FUTURE_LIMIT, { kind: "acceptance", stock: "3600000" }],
  [PAST_LIMIT, { kind: "acceptance", stock: UNLIMITED }],
  [DIFFERENCE_LIMIT, { kind: "acceptance", stock: UNLIMITED }]
])

const parsePolicies = (value: string): ReadonlyArray<string> => value.match(/\w+/g) ?? []
const parseAmount = (value: string): number => Number(value) < 0 ? Infinity : Number(value)

/** Whether a topic with `value` deletes or rejects a record that a topic with `other` keeps. False if one is unknown. */
export const isStricter = (name: string, value: string | null, other: string | null): boolean =>
  value !== null && other !== null && TOPIC_LIMITS.has(name) && !isEquivalent(name, value, other) &&
  (name === CLEANUP_POLICY
    ? parsePolicies(value).some((policy) => !parsePolicies(other).includes(policy))
    : parseAmount(value) < parseAmount(other))

/** Whether a topic with `value` deletes a record that a topic with `other` keeps. */
export const deletesMore = (name: string, value: string | null, other: string | null): boolean =>
  TOPIC_LIMITS.get(name)?.kind === "retention" && isStricter(name, value, other)
