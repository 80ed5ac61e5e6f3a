/** The findings about topic configs, compaction and schemas. */
import type { FindingDefinitions } from "../definition.ts"

export const CONFIG_FINDINGS = {} as const satisfies FindingDefinitions
