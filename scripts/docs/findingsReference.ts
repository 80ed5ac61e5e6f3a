/** Generates docs/reference/findings.md from the catalog of finding codes. */
import { CATALOG, FINDING_CODES, type FindingCode } from "../../src/mirror/findings/catalog.ts"

const INTRODUCTION = `# Findings

<!-- Generated from src/mirror/findings/codes by npm run docs. -->

A finding is something that a failover would leave behind, or that onceover could not check. \`check\`, \`plan\`, \`promote\`, \`reverse\`,
\`retire\` and the status derive them from the same account of both clusters.

| severity | meaning | \`promote\` and \`reverse\` |
| --- | --- | --- |
| problem | An application will skip or lose data. | They stop. |
| risk | An application may skip data, will read records again or will be locked out, or a check was not possible. | They stop under \`failover.strict: true\`, which \`init\` writes. Otherwise they warn. |
| note | It is worth knowing. | They go on. |

\`--allow CODE\` accepts all findings with that code, and the report still lists them. \`promote --force\` stops for no finding.

With \`--json\`, each entry of \`findingDetails\` has the \`code\`, the \`severity\`, the \`subject\` (a flow, topic, group or principal), the
\`message\`, the number of affected \`records\` or null, and the \`remedies\`. A remedy that is a command has its arguments in \`command\`.
`

const describeCode = (code: FindingCode): string => {
  const { about, acceptedBy, isAcceptable, severity } = CATALOG[code]
  const flags = [code, acceptedBy ?? []].flat().map((one) => `\`--allow ${one}\``).join(" or ")
  const override = severity === "note" ? "" : isAcceptable ? `, which ${flags} accepts` : ", and cannot be accepted"
  return `## ${code}\n\n${about}\n\nThis is a ${severity}${override}.\n`
}

export const findingsReference = (): string => [INTRODUCTION, ...FINDING_CODES.map(describeCode)].join("\n")
