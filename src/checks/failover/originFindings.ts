/** What goes wrong for a group that moves from the copies of the target's topics to the originals. Pure. */
import type { ResolvedFlow } from "../../config/types.ts"
import type { ClusterAddress } from "../../kafka/wire/clusterAddress.ts"
import { partitionNameOf } from "../../kafka/wire/partitionName.ts"
import { listFirst } from "../../util/text.ts"
import { makeAdminCommand } from "../../flow/findings/adminCommand.ts"
import { aboutGroup, type Finding, makeFinding } from "../../flow/findings/finding.ts"
import { ORIGIN_TASK, type OriginOffset } from "../../sync/groups/originOffsets.ts"
import type { OriginMove } from "./originMoves.ts"

type OriginRule = (flow: ResolvedFlow, move: OriginMove, target: ClusterAddress) => ReadonlyArray<Finding>

const listCopies = (offsets: ReadonlyArray<OriginOffset>): string =>
  listFirst([...new Set(offsets.map(({ copy }) => copy))])

const findUntranslated: OriginRule = ({ source, target }, { group, untranslated }) =>
  untranslated.map(({ copy, flow }) =>
    makeFinding(
      "group-split",
      aboutGroup(group),
      `group ${group} also reads ${copy}, and has no current offset for its original on "${target}"`,
      {
        remedies: [
          { text: `Let flow ${flow} run. If it does, its task "${ORIGIN_TASK}" in the status gives the cause` },
          { text: `If that flow no longer mirrors to ${copy}, delete the group's offsets in it on "${source}"` }
        ]
      }
    )
  )

const findStuck: OriginRule = ({ target }, { group, obstacle, offsets }) => {
  const unknown = offsets.filter(({ offset }) => offset === null)
  const reason = obstacle ?? unknown[0]?.reason ?? null
  if (reason === null) return []
  const copies = listCopies(obstacle === null ? unknown : offsets)
  const message = `group ${group} cannot be moved from ${copies} to the original on "${target}": ${reason}`
  const remedies = [
    { text: "Fix that, or set its offsets yourself" },
    { text: "If it is not to move, add it to groups.exclude" }
  ]
  return [makeFinding("group-not-movable", aboutGroup(group), message, { remedies })]
}

const findRereads: OriginRule = ({ target }, { group, offsets, own }) => {
  const early = offsets.filter((at) =>
    at.offset !== null && at.reason !== null && !own.some(({ topic }) => topic === at.topic)
  )
  if (early[0] === undefined) return []
  const message = `group ${group} may read some records of ${listCopies(early)} again in the original on "${target}": ${
    early[0].reason
  }`
  return [makeFinding("group-rereads", aboutGroup(group), message)]
}

const findOwnOffsets: OriginRule = ({ source, target }, { group, kind, own }, address) => {
  if (own.length === 0) return []
  const differences = own.map((at) =>
    `${partitionNameOf(at)} at ${at.current} instead of ${at.offset ?? "an unknown offset"}`
  )
  const message =
    `group ${group} reads ${
      listCopies(own)
    } on "${source}", but has offsets on "${target}" that promote did not commit. ` +
    `They stay as they are, so it would resume in ${listFirst(differences)}`
  const tool = kind === "share" ? "kafka-share-groups.sh" : "kafka-consumer-groups.sh"
  const topic = [...new Set(own.map((at) => at.topic))]
  const remedies = [
    {
      text:
        `If no application on "${target}" needs those offsets, delete them. The next promote then commits the translated ones`,
      command: makeAdminCommand(tool, address, { "delete-offsets": true, group, topic })
    },
    { text: `If the application runs on "${target}" too, and is not to move, add the group to groups.exclude` }
  ]
  return [makeFinding("own-offsets-on-target", aboutGroup(group), message, { remedies })]
}

/** For a group that already runs on the target, where offsets of its own are expected. */
export const assessRepeatedMove: OriginRule = (flow, move, target) =>
  [findUntranslated, findStuck, findRereads].flatMap((rule) => rule(flow, move, target))

export const assessOriginMove: OriginRule = (flow, move, target) =>
  [assessRepeatedMove, findOwnOffsets].flatMap((rule) => rule(flow, move, target))
