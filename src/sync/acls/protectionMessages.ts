/** What `check`, the log and `status` say about the protection of a flow's topics. Pure. */
import { toClusterAddress } from "../../flow/findings/adminCommand.ts"
import type { Advice } from "../../flow/findings/finding.ts"
import { toSteps } from "../../flow/findings/remedy.ts"
import { listTopics } from "../../util/plural.ts"
import { listFirst } from "../../util/text.ts"
import { makeAclCommands } from "./aclCommands.ts"
import type { ProtectionChange, ProtectionFacts, ProtectionRemark } from "./protectionPlan.ts"
import type { Protection } from "./protectionState.ts"

/** Completes "TOPIC ...". */
export const explainExposure = ({ facts, isAssumed }: Protection, topic: string, why: string): string => {
  const alsoGrant = isAssumed ? ", and DESCRIBE on the cluster" : ""
  const ifClosed = isAssumed
    ? "DESCRIBE on the cluster is enough"
    : "allow it ALL on the topic name *, which covers later topics too"
  return `may be open to every principal, because "${facts.flow.target}" may set allow.everyone.if.no.acl.found, and onceover cannot protect it: ${why}. ` +
    `${
      facts.own === null ? "Or allow" : "Allow"
    } the mirror's principal ALL on ${topic} there${alsoGrant}. If that config is not true, ${ifClosed}`
}

const describeUnlisted = ({ flow }: ProtectionFacts): string => `the mirror may not list the ACLs of "${flow.source}"`

const describeReaders = ({ isPartial, source }: ProtectionFacts, { steps, topic }: ProtectionChange): string => {
  if (source !== null && (topic.isSynced || isPartial)) return "every principal but the readers that the source allows"
  const readers = new Set(steps?.flatMap(({ acls, role }) => role === "reader" ? acls.map((acl) => acl.principal) : []))
  return readers.size === 0 ? "every application" : `every application but ${listFirst([...readers])}`
}

/** Completes "TOPIC was ..." or "TOPIC would be ...". Null for a change that its ACLs explain. */
const describeEffect = (facts: ProtectionFacts, change: ProtectionChange): string | null => {
  const { flow, source } = facts
  switch (change.kind) {
    case "close": {
      const cause = source === null ? describeUnlisted(facts) : `"${flow.source}" protects the records`
      return `closed, because ${cause}. That locks out ${describeReaders(facts, change)}`
    }
    case "reopen":
      return `opened to every principal again, because "${flow.source}" no longer protects the records`
    default:
      return null
  }
}

/** One message for the topics that change alike. */
export const describeChanges = (
  facts: ProtectionFacts,
  changes: ReadonlyArray<ProtectionChange>,
  tense: "made" | "planned"
): ReadonlyArray<string> =>
  [...Map.groupBy(changes, (change) => describeEffect(facts, change))].flatMap(([effect, same]) => {
    if (effect === null) return []
    const verb = tense === "planned" ? "would be" : same.length === 1 ? "was" : "were"
    return [`${listTopics(same.map(({ topic }) => topic.name))} on "${facts.flow.target}" ${verb} ${effect}`]
  })

export const adviseOnUnlisted = (facts: ProtectionFacts, topics: ReadonlyArray<string>): Advice => ({
  message: `no application may read ${listTopics(topics)} on "${facts.flow.target}": ${describeUnlisted(facts)}, ` +
    "so it has to assume that they protect the records",
  remedies: [{
    text: `Allow the mirror DESCRIBE on the cluster "${facts.flow.source}". The copies then follow the source's ACLs`
  }]
})

const adviseOn = (protection: Protection, kind: ProtectionRemark["kind"], same: ReadonlyArray<ProtectionRemark>) => {
  const { config, flow } = protection.facts
  const names = same.map(({ topic }) => topic.name)
  const acls = same.flatMap((remark) => remark.acls)
  const remove = (text: string) => toSteps(text, makeAclCommands(toClusterAddress(config, flow.target), "remove", acls))
  const where = `${listTopics(names)} on "${flow.target}"`
  switch (kind) {
    case "exposed":
      return {
        message: `topic ${listTopics(names)} ${
          explainExposure(protection, listTopics(names), "its readers are unknown")
        }`,
        remedies: []
      }
    case "assumed":
      return adviseOnUnlisted(protection.facts, names)
    case "stays closed":
      return {
        message: `only the mirror may use ${where}, although no ACL protects the originals on "${flow.source}"`,
        remedies: remove(
          "If every principal may use the originals, and no other flow writes to the copies, to open them"
        )
      }
    case "too wide":
      return {
        message: `${listFirst([...new Set(acls.map((acl) => acl.principal))])} may do anything with ${where}, ` +
          "which only another flow of the file writes",
        remedies: remove("To revoke that")
      }
  }
}

/** One piece of advice for each of these kinds of remark. */
export const describeRemarks = (
  protection: Protection,
  kinds: ReadonlyArray<ProtectionRemark["kind"]>
): ReadonlyArray<Advice> =>
  [...Map.groupBy(protection.remarks, ({ kind }) => kind)]
    .flatMap(([kind, same]) => kinds.includes(kind) ? [adviseOn(protection, kind, same)] : [])
