/** Generates docs/reference/findings.md from the catalog of finding codes. */
import { ACCEPTED_SUBJECTS } from "../../src/config/acceptedFindings.ts"
import { CATALOG, FINDING_CODES, type FindingCode } from "../../src/catalog/catalog.ts"
import { REGISTRY_TOPIC } from "../../src/catalog/codes/topics.ts"

const INTRODUCTION = `# Findings

<!-- Generated from src/catalog/codes by npm run docs. -->

A finding is something that endangers a flow, that a failover would leave behind, or that onceover could not check.
\`check\`, \`plan\`, \`promote\`, \`reverse\`, \`retire\`, \`status\` and the status page each run the checks that concern them. For example,
\`reverse\` moves no client, so it leaves out \`promote\`'s checks of groups and ACLs. Each finding is printed with its code, such as
\`[records-on-standby]\`, and this page has a section for each code.

The *primary* is the cluster that the applications use, and the *standby* has the copies. After a failover, the former standby is the *new primary*,
and the other cluster is the *old primary*. A *stranded* record is one that the old primary has, but that was never mirrored.
[Design](../design/architecture.md#terms) explains the other terms.

The screens, JSON and the metrics all use these words for the severity.

| severity | meaning | \`promote\` and \`reverse\` |
| --- | --- | --- |
| problem | Records do not arrive, or an application will skip or lose data. | They stop. |
| risk | An application may skip data, will read records again or will be locked out, or a check was not possible. | They stop. With \`failover.strict: false\`, they report it, and go on. |
| warning | An application may notice a difference that follows from the file, a retention or a team's own act. It needs no attention, and raises no alert. | They report it, and go on. |
| note | It is information that you may want to act on. | They go on. |

To make a command go on despite a finding, pass \`--allow CODE\`. That accepts all findings with the code, and the report still lists them.
\`promote --force\` goes on despite every finding, except \`step-failed\`.

The remedies follow the message. Each command has a line of its own, which you can paste into a shell. If there are numbered options, choose one,
and run its commands in their order.

With \`--json\`, each entry of \`findingDetails\`, and of \`runFindings\` in \`check\`, has the \`code\`, the \`severity\`, the \`subject\` (a flow, topic, group or principal), the
\`message\`, the number of affected \`records\` or null, and the \`remedies\`. A remedy that is a command has its arguments in \`command\`.
Remedies are alternatives, except that one with \`continues: true\` is the next step of the one before it.
In \`/status\`, each entry of \`summary.causes\` has the \`code\` of its headline, and its \`evidence\` and \`symptoms\` have their own.
On a cluster with TLS or SASL, a remedy that runs one of Kafka's tools expects an administrator's client settings in \`ALIAS-admin.properties\`.
`

const describeCode = (code: FindingCode): string => {
  const { about, accept, kind, leavesReady, severity } = CATALOG[code]
  if (kind === "run") return `## ${code}\n\n${about}\n\nThis is a ${severity} for \`run\` and \`check\`.\n`
  if (kind === "running") return `## ${code}\n\n${about}\n\nThis is a ${severity} in \`status\`.\n`
  const override = severity === "note" || severity === "warning"
    ? ""
    : accept?.flag === true
    ? `. To go on despite it, pass \`--allow ${code}\``
    : ", and `--allow` cannot override it"
  const subject = code === "schemas-not-mirrored" ? REGISTRY_TOPIC : ACCEPTED_SUBJECTS.get(code)?.toUpperCase()
  const entry = subject === undefined
    ? ""
    : ` To [live with it](cli.md#accept-a-finding), add \`${code}:${subject}\` to \`failover.accept\`.`
  const readiness = leavesReady ? " A running flow stays ready." : ""
  return `## ${code}\n\n${about}\n\nThis is a ${severity}${override}.${readiness}${entry}\n`
}

export const findingsReference = (): string => [INTRODUCTION, ...FINDING_CODES.map(describeCode)].join("\n")
