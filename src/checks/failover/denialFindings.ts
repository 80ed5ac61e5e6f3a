/** The findings about what the clusters deny to the mirror itself, and the remedy for every finding that a DENY causes. Pure. */
import { type Acl, aclKey, dedupeAcls, describeAcl, isOneName, isOnTopics } from "../../sync/acls/acl.ts"
import { makeAclCommands } from "../../sync/acls/aclCommands.ts"
import { coversPattern } from "../../sync/acls/authorizer.ts"
import { namePattern, toExclusion } from "../../sync/acls/unseenTopics.ts"
import { CATALOG } from "../../catalog/catalog.ts"
import { toClusterAddress } from "../../flow/findings/adminCommand.ts"
import { makeCommand } from "../../flow/findings/commandText.ts"
import {
  aboutGroup,
  aboutTopic,
  type Finding,
  type FindingSubject,
  IF_INTENDED,
  makeFinding,
  type Remedy
} from "../../flow/findings/finding.ts"
import { listFirst } from "../../util/text.ts"
import { type RemedyContext, REMOVE_DENY } from "./aclRemedies.ts"
import type { MirrorDenial, MirrorDenials } from "./denials.ts"
import { toSteps } from "../../flow/findings/remedy.ts"

type Denials = ReadonlyArray<MirrorDenial>

const SIDES = ["source", "target"] as const

const listDenies = (denials: Denials): ReadonlyArray<Acl> => dedupeAcls(denials.flatMap(({ denies }) => denies))

const listBySide = ({ flow }: RemedyContext, denials: Denials) =>
  SIDES.map((side) => ({ alias: flow[side], denies: listDenies(denials.filter((one) => one.side === side)) }))
    .filter(({ denies }) => denies.length > 0)

const describeDenies = (context: RemedyContext, denials: Denials): string =>
  listBySide(context, denials)
    .map(({ alias, denies }) => `"${alias}" has ${listFirst(denies.map(describeAcl), 2, "; ")}`).join(", and ")

/** The findings of one DENY get the same remedies, so that a report prints them once. */
const adviseOnDenies = (context: RemedyContext, denials: Denials, kind: FindingSubject["kind"]) => {
  const commands = listBySide(context, denials)
    .flatMap(({ alias, denies }) => makeAclCommands(toClusterAddress(context.config, alias), "remove", denies))
  const onSource = listDenies(denials.filter(({ side }) => side === "source"))
  const entries = kind === "topic" ? [...new Set(onSource.map(toExclusion))].filter((entry) => entry !== ".*") : []
  const what = entries.length === 0 ? `the ${kind}` : entries.map((entry) => `'${entry}'`).join(" and ")
  return [
    ...toSteps(REMOVE_DENY, commands),
    { text: `${IF_INTENDED}, add ${what} to ${kind}s.exclude` }
  ] satisfies ReadonlyArray<Remedy>
}

/** The patterns that no other one covers. */
const selectWidest = (denials: Denials): Denials => {
  const prefixes = denials.filter(({ resource }) => !isOneName(resource))
  return denials.filter((one) => !prefixes.some((wide) => wide !== one && coversPattern(wide.resource, one.resource)))
}

const reportUnseen = (context: RemedyContext, widest: MirrorDenial, all: Denials): Finding => {
  const { config, flow: { source, target } } = context
  const { resource } = widest
  const within = all.filter((one) => coversPattern(resource, one.resource))
  const named = within.filter((one) => one !== widest && isOneName(one.resource)).map((one) =>
    namePattern(one.resource)
  )
  const isDenied = widest.denies.length > 0
  const cause = isDenied ? describeDenies(context, [widest]) : `the mirror lacks DESCRIBE on "${source}"`
  const what = `${isOneName(resource) ? "a topic" : "topics that match"} ${namePattern(resource)}`
  const evidence = named.length === 0 ? "" : `. Other ACLs name ${listFirst(named, 10)}`
  const message = `${cause}, which may hide ${what}. The file selects that, and "${target}" would lack it${evidence}`
  const remedies = isDenied ? adviseOnDenies(context, [widest], "topic") : [
    {
      text: "To list the grants that the mirror needs",
      command: makeCommand("check", config.path, { "print-acls": true })
    },
    { text: `${IF_INTENDED}, list in topics only what the mirror may read` }
  ]
  return makeFinding("source-topics-unseen", aboutTopic(namePattern(resource)), message, { remedies })
}

/** One finding for the topics or groups that have the same DENYs. */
const reportDenied = (context: RemedyContext, denials: Denials): ReadonlyArray<Finding> => {
  const byDenies = Map.groupBy(denials, ({ denies, side }) => `${side} ${denies.map(aclKey)}`)
  return [...byDenies.values()].flatMap((same) => {
    const [deny] = listDenies(same)
    if (deny === undefined) return []
    const subject = (isOnTopics(deny) ? aboutTopic : aboutGroup)(namePattern(deny))
    const names = listFirst(same.map(({ resource }) => resource.resourceName), 10)
    const message = `${describeDenies(context, same)}, so the mirror cannot do its work for ${names}`
    const about = same.length === 1 ? same[0]?.subject ?? subject : subject
    return [makeFinding("mirror-denied", about, message, { remedies: adviseOnDenies(context, same, subject.kind) })]
  })
}

const toKey = (subject: FindingSubject | null): string => `${subject?.kind} ${subject?.name}`

/** Replaces the remedies of the findings that a DENY causes, and adds findings for the denials that none of them shows. */
export const explainDenials = (
  found: MirrorDenials | null,
  findings: ReadonlyArray<Finding>
): ReadonlyArray<Finding> => {
  if (found === null || found.denials.length === 0) return findings
  const { known = [], unseen = [] } = Object.groupBy(found.denials, (one) => one.subject === null ? "unseen" : "known")
  const bySubject = Map.groupBy(known, ({ subject }) => toKey(subject))
  const findCauses = ({ code, subject }: Finding): Denials =>
    CATALOG[code].followsDenial === true ? bySubject.get(toKey(subject)) ?? [] : []
  const explain = (finding: Finding): Finding => {
    const causes = findCauses(finding)
    if (causes.length === 0) return finding
    const message = `${finding.message}: ${describeDenies(found, causes)}`
    return { ...finding, message, remedies: adviseOnDenies(found, causes, finding.subject.kind) }
  }
  const explained = new Set(findings.flatMap(findCauses))
  return [
    ...findings.map(explain),
    ...reportDenied(found, known.filter((one) => !explained.has(one))),
    ...selectWidest(unseen).map((widest) => reportUnseen(found, widest, unseen))
  ]
}
