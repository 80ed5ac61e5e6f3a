/** Spares a flow that only collects or masks records the findings about applications that will never move. `plan` has them. */
import { CATALOG } from "../../catalog/catalog.ts"
import type { Finding } from "../../flow/findings/finding.ts"
import type { ResolvedFlow } from "../../config/types.ts"

export const omitIfFailoverDisabled = <F extends Finding>(
  flow: ResolvedFlow,
  findings: ReadonlyArray<F>
): ReadonlyArray<F> => flow.isFailoverEnabled ? findings : findings.filter(({ code }) => !CATALOG[code].isForFailover)
