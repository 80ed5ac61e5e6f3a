/** The findings about groups and their offsets. */
import type { FindingDefinitions } from "../definition.ts"

export const GROUP_FINDINGS = {} as const satisfies FindingDefinitions
