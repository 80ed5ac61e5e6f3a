/** Generates the lists of finding codes that the alerts in deploy/prometheus/rules.yaml leave out. */
import { CATALOG, FINDING_CODES, type FindingCode } from "../../src/catalog/catalog.ts"
import { raisesNoAlert } from "../../src/flow/status/problems.ts"

/** By alert: whether it leaves a code out. */
const LEFT_OUT: Readonly<Record<string, (code: FindingCode) => boolean>> = {
  OnceoverCannotFailOver: (code) => CATALOG[code].leavesReady === true,
  OnceoverFailoverRisk: raisesNoAlert,
  OnceoverFinding: (code) => raisesNoAlert(code) && !CATALOG[code].isForFailover
}

const MATCHER = /code!~"[^"]*"/

/** Returns the rules with the current codes in each of those alerts' matcher `code!~"..."`. */
export const updateAlertCodes = (rules: string): string =>
  rules.split(/^(?= *- (?:alert|record): )/m).map((rule) => {
    const alert = /^ *- alert: (\w+)/.exec(rule)?.[1] ?? ""
    const isLeftOut = LEFT_OUT[alert]
    if (isLeftOut === undefined) return rule
    const codes = FINDING_CODES.filter(isLeftOut)
    if (MATCHER.test(rule)) return rule.replace(MATCHER, `code!~"${codes.join("|")}"`)
    if (codes.length === 0) return rule
    throw new Error(`the alert ${alert} must leave out ${codes.join(", ")}; add code!~"" to its selector`)
  }).join("")
