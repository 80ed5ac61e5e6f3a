/** The findings about topics and their records. */
import type { FindingDefinitions } from "../definition.ts"

export const TOPIC_FINDINGS = {} as const satisfies FindingDefinitions
