/** Generates the lists of finding codes that the alerts in deploy/prometheus/rules.yaml leave out. */
import { CATALOG, FINDING_CODES } from "../../src/catalog/catalog.ts"
import type { FindingDefinition } from "../../src/catalog/definition.ts"

/** By alert: whether it leaves a code out. */
const LEFT_OUT: Readonly<Record<string, (definition: FindingDefinition) => boolean>> = {
  OnceoverCannotFailOver: ({ leavesReady }) => leavesReady === true,
  OnceoverFailoverRisk: ({ raisesNoAlert }) => raisesNoAlert === true,
  OnceoverFinding: ({ isForFailover, raisesNoAlert }) => raisesNoAlert === true && !isForFailover
}

const MATCHER = /code!~"[^"]*"/

/** Returns the rules with the current codes in each of those alerts' matcher `code!~"..."`. */
export const updateAlertCodes = (rules: string): string =>
  rules.split(/^(?= *- (?:alert|record): )/m).map((rule) => {
    const alert = /^ *- alert: (\w+)/.exec(rule)?.[1] ?? ""
    const isLeftOut = LEFT_OUT[alert]
    if (isLeftOut === undefined) return rule
    const codes = FINDING_CODES.filter((code) => isLeftOut(CATALOG[code]))
    if (MATCHER.test(rule)) return rule.replace(MATCHER, `code!~"${codes.join("|")}"`)
    if (codes.length === 0) return rule
    throw new Error(`the alert ${alert} must leave out ${codes.join(", ")}; add code!~"" to its selector`)
  }).join("")
