/**
 * The conditions of the supplied alerts, for one scrape of one process. They leave out each rule's aggregation and its `unless`,
 * so they hold at least as often as the rule does.
 */
import { readFileSync } from "node:fs"
import { parse } from "yaml"

export interface Sample {
  readonly name: string
  readonly labels: Readonly<Record<string, string>>
  readonly value: number
}

export interface Alert {
  readonly name: string
  /** It fires at the first scrape at which its condition holds. */
  readonly isImmediate: boolean
  readonly holds: (sample: Sample) => boolean
}

interface Rule {
  readonly alert?: string
  readonly expr: string
  readonly for?: string
}

/** For the rules that do more than compare a metric with a number. Null if the drill has no such metric, or judges it otherwise. */
const SIMPLIFIED: Readonly<Record<string, string | null>> = {
  OnceoverSourceDown: `onceover_cluster_down{role="source"} > 0`,
  OnceoverTargetDown: `onceover_cluster_down{role="target"} > 0`,
  OnceoverLoginFails: `onceover_broker_problems{cause="login"} > 0`,
  OnceoverBrokerUnreachable: `onceover_broker_problems{cause="unreachable"} > 0`,
  OnceoverBrokerSilent: `onceover_broker_problems{cause="silent"} > 0`,
  OnceoverControlProblem: "onceover_control_problems > 0",
  OnceoverFlowPartlyRunning: "onceover_flow_running == 0",
  // The step `converge` requires a verdict and no lag, and no record may wait for long.
  OnceoverFailoverUnknown: null,
  OnceoverStalled: null,
  OnceoverLagGrows: null,
  OnceoverLatencyHigh: null,
  // A history has a month's restarts within minutes, and few transactions between them.
  OnceoverTransactionsAborted: null,
  OnceoverRestarts: null,
  // These are for flows with failover.enabled: false, and the drill's flow has a standby.
  OnceoverCentreDown: null,
  OnceoverSiteOffline: null,
  OnceoverFinding: null,
  // These are about the operating system and Prometheus.
  OnceoverGone: null,
  OnceoverFlowGone: null,
  OnceoverBusy: null,
  OnceoverLabelRenamed: null
}

/** A recording rule makes these wait, in place of `for`. */
const DELAYED = new Set(["OnceoverSourceDown", "OnceoverTargetDown"])

const COMPARISON = /(onceover_\w+)(?:\{([^}]*)\})?(?:\[\w+\])?[\s)]*(>|<|==) ([\d.]+)/g
const MATCHER = /(\w+)(=~|!~|!=|=)"([^"]*)"/g

const toCondition = ([, metric, selector = "", operator, limit]: RegExpExecArray): Alert["holds"] => {
  const matchers = [...selector.matchAll(MATCHER)].map(([, label, kind, pattern]) => ({
    label: label!,
    isNegated: kind!.startsWith("!"),
    pattern: new RegExp(`^(?:${pattern})$`)
  }))
  const sign = ["<", "==", ">"].indexOf(operator!) - 1
  return ({ labels, name, value }) =>
    name === metric && Math.sign(value - Number(limit)) === sign &&
    matchers.every(({ isNegated, label, pattern }) => pattern.test(labels[label] ?? "") !== isNegated)
}

const toAlerts = ({ alert: name, expr, for: wait }: Rule): ReadonlyArray<Alert> => {
  if (name === undefined || SIMPLIFIED[name] === null) return []
  const conditions = [...(SIMPLIFIED[name] ?? expr.split("unless")[0]!).matchAll(COMPARISON)].map(toCondition)
  if (conditions.length === 0) throw new Error(`The drill cannot read the alert ${name}. Add it to healthy/alerts.ts.`)
  const isImmediate = wait === undefined && !DELAYED.has(name)
  return [{ name, isImmediate, holds: (sample) => conditions.some((holds) => holds(sample)) }]
}

export const readAlerts = (): ReadonlyArray<Alert> => {
  const text = readFileSync(new URL("../../../deploy/prometheus/rules.yaml", import.meta.url), "utf8")
  const { groups } = parse(text) as { readonly groups: ReadonlyArray<{ readonly rules: ReadonlyArray<Rule> }> }
  return groups.flatMap(({ rules }) => rules).flatMap(toAlerts)
}
