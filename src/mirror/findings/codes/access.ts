/** The findings about the ACLs, users and quotas of applications. */
import type { FindingDefinitions } from "../definition.ts"

export const ACCESS_FINDINGS = {} as const satisfies FindingDefinitions
