/** Every finding code. Codes are public: `--allow`, `--json` and the metrics use them, so none is ever renamed. */
import { ACCESS_FINDINGS } from "./codes/access.ts"
import { CONFIG_FINDINGS } from "./codes/configs.ts"
import { FLOW_FINDINGS } from "./codes/flow.ts"
import { GROUP_FINDINGS } from "./codes/groups.ts"
import { REVERSAL_FINDINGS } from "./codes/reversal.ts"
import { RUNNING_FINDINGS } from "./codes/running.ts"
import { SERVICE_FINDINGS } from "./codes/service.ts"
import { TOPIC_FINDINGS } from "./codes/topics.ts"
import { WATCH_FINDINGS } from "./codes/watch.ts"
import type { FindingDefinition } from "./definition.ts"
import { CHECK_FINDINGS } from "./codes/check.ts"
import { GUARD_FINDINGS } from "./codes/guards.ts"

const DEFINITIONS = {
  ...GUARD_FINDINGS,
  ...CHECK_FINDINGS,
  ...FLOW_FINDINGS,
  ...TOPIC_FINDINGS,
  ...WATCH_FINDINGS,
  ...SERVICE_FINDINGS,
  ...RUNNING_FINDINGS,
  ...CONFIG_FINDINGS,
  ...GROUP_FINDINGS,
  ...ACCESS_FINDINGS,
  ...REVERSAL_FINDINGS
}

export type FindingCode = keyof typeof DEFINITIONS

export const CATALOG: Readonly<Record<FindingCode, FindingDefinition<FindingCode>>> = DEFINITIONS

export const FINDING_CODES = Object.keys(CATALOG).sort() as ReadonlyArray<FindingCode>

/** The values of `--allow`. */
export const ACCEPTABLE_CODES: ReadonlyArray<FindingCode> = FINDING_CODES.filter((code) => CATALOG[code].accept?.flag)

export const isKnownCode = (code: string): code is FindingCode => Object.hasOwn(CATALOG, code)

/** Undefined for a code that this release does not know. The leader that has stored a finding may run a later one. */
export const findDefinition = (code: string): FindingDefinition | undefined =>
  isKnownCode(code) ? CATALOG[code] : undefined

/** Whether the finding is normal while clients run, and may clear once they have stopped and the flow has caught up. */
export const isTransient = (code: FindingCode): boolean =>
  CATALOG[code].clearedBy !== "remedy" && CATALOG[code].clearedBy !== "reading"

export const isAboutService = (code: string): boolean => {
  const kind = findDefinition(code)?.kind
  return kind === "service" || kind === "stall"
}

/** Whether the finding is the failover check's report that a topic does not advance. */
export const isTopicStall = ({ code }: { readonly code: string }): boolean => {
  const { kind, stallsTopic = false } = findDefinition(code) ?? {}
  return stallsTopic && kind === "stall"
}

export const hidesTopic = (
  { code, subject }: { readonly code: string; readonly subject: { readonly kind: string } }
): boolean => findDefinition(code)?.hidesSubject === true && subject.kind === "topic"
