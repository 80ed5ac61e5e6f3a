/** The findings about mirroring promoted topics back. */
import type { FindingDefinitions } from "../definition.ts"

export const REVERSAL_FINDINGS = {} as const satisfies FindingDefinitions
