/** Names each ACL that a step changes, and why. Pure. */
import type { Change } from "../../kafka/admin/changes.ts"
import { type Acl, describeAcl } from "./acl.ts"
import type { AclStep } from "./aclPlan.ts"
import { PROBE_PREFIX } from "./principalProbe.ts"

/** "planned" is for `check`, and the others are for the log. */
type Tense = "planned" | "dry run" | "made"

type StepLabels = Readonly<Record<AclStep["role"], Readonly<Record<AclStep["action"], string>>>>

const LABELS: Readonly<Record<Tense, StepLabels>> = {
  planned: {
    mirror: {
      create: "would create ACL, so that the mirror keeps its access when the topic is closed to others",
      delete: "would delete ACL, to open the topic again"
    },
    reader: { create: "would create ACL, for a reader that the source allows", delete: "would delete a reader's ACL" },
    copy: { create: "would create ACL", delete: "would delete ACL, which the source has revoked" },
    block: { create: "would create write block", delete: "would delete write block" }
  },
  "dry run": {
    mirror: {
      create: "dry run: would be created so that the mirror keeps its access",
      delete: "dry run: would be removed"
    },
    reader: { create: "dry run: would be created for a reader", delete: "dry run: would be removed" },
    copy: { create: "dry run: would be copied", delete: "dry run: would be removed" },
    block: { create: "dry run: write block would be added", delete: "dry run: write block would be removed" }
  },
  made: {
    mirror: { create: "created so that the mirror keeps its access", delete: "removed to open the topic again" },
    reader: { create: "created for a reader that the source allows", delete: "a reader's ACL removed" },
    copy: { create: "copied", delete: "removed because the source revoked it" },
    block: { create: "write block added", delete: "write block removed" }
  }
}

const describeStepAcl = (tense: Tense, { action, role }: AclStep, acl: Acl): string =>
  `${LABELS[tense][role][action]}: ${describeAcl(acl)}`

export const describeSteps = (tense: Tense, steps: ReadonlyArray<AclStep>): ReadonlyArray<string> =>
  steps.flatMap((step) => step.acls.map((acl) => describeStepAcl(tense, step, acl)))

export const PROBE_NOTE =
  `the flow would first probe its principal with temporary ACLs on the topic prefix ${PROBE_PREFIX}, and adapt its ACLs to the answer`

/** For `check`. */
export const toChanges = (cluster: string, steps: ReadonlyArray<AclStep>): ReadonlyArray<Change> =>
  steps.flatMap((step) =>
    step.acls.map((acl): Change => (
      { kind: `${step.action}-acl`, cluster, acl: describeAcl(acl), message: describeStepAcl("planned", step, acl) }
    ))
  )
