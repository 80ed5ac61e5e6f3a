/** The stages that hand the applications' access over to the target. */
import { Effect } from "effect"
import { toFailures } from "../session/errors.ts"
import { blocksWrites, listBlocks } from "../../sync/acls/writeBlocks.ts"
import { makeCommand } from "../../flow/findings/commandText.ts"
import { readCommands } from "../../flow/state/flowCommands.ts"
import type { TopicSnapshot } from "../../checks/failover/snapshot.ts"
import { isComparable, toNames } from "../../checks/failover/topicInventory.ts"
import { makeFileFilter } from "../../topics/naming.ts"
import { recheckClients } from "./clients.ts"
import type { Promotion, Stage } from "./promotion.ts"
import { CommandError } from "../../flow/commands/sender.ts"
import { findDeniedWrites } from "../session/read/deniedWrites.ts"
import { asFindings } from "../runner.ts"
import { allowWrites, blockSourceWrites } from "../session/send/standbyAccess.ts"
import { restoreCopiedAcls } from "../session/send/restoreAcls.ts"
import { releaseTargetSubjects } from "../session/send/schemas.ts"
import { listStoredTopics } from "../../flow/state/identities.ts"

const unblockUnpromoted = Effect.fnUntraced(function*(promotion: Promotion) {
  const { atStart: { scope }, sender, session } = promotion
  if (listBlocks(sender.records, "source").length === 0) return
  const { may } = readCommands(yield* sender.read)
  const isPrimary = (topic: string): boolean => may("acls", topic) && (scope.topics?.has(topic) ?? true)
  yield* allowWrites(session, "source", isPrimary)
})

/** However the attempt ends, a topic that it has not promoted keeps no block on the source, not even a killed attempt's. */
export const unblockSourceAtEnd: Stage = (promotion) => {
  const { config, flow, onWarning, request } = promotion
  if (request.dryRun) return Effect.succeed({})
  const report = ({ message }: Error) => {
    const resume = makeCommand("resume", config.path, { flow: flow.name, topic: toNames(promotion.atStart.pending) })
    return Effect.sync(() =>
      onWarning(`writes on "${flow.source}" may still be blocked: ${message}`, [{
        text: "To allow them",
        command: resume
      }])
    )
  }
  return Effect.as(Effect.addFinalizer(() => Effect.catch(unblockUnpromoted(promotion), report)), {})
}

/** Once every broker has the blocks, a check that finds no new record and no open transaction is final. */
export const blockSource: Stage<"firstReading"> = Effect.fnUntraced(function*(promotion, before) {
  const { flow, session } = promotion
  const topics = before.topics.pending.filter(isComparable)
  if (!blocksWrites(flow) || topics.length === 0) return {}
  yield* blockSourceWrites(session, topics)
  return yield* recheckClients(promotion, before)
})

/**
 * Tests a target topic. A whole flow includes the topics that were blocked before it stored them, but not another file's, and not
 * one that others use: its blocks keep the promoted applications out of it.
 */
const makeTargetFilter = (
  { config, flow, sender }: Promotion,
  { inventory, pending, promoted, scope }: TopicSnapshot
) => {
  const names = new Set([...pending, ...promoted].map(({ target }) => target))
  const isInFile = makeFileFilter(config, flow)
  const inUse = new Set(inventory.inUse?.map(({ subject }) => subject.name))
  const unselected = new Set(
    listStoredTopics(flow, sender.records).filter(({ source }) => !isInFile(source) || inUse.has(source)).map((
      { target }
    ) => target)
  )
  return (topic: string): boolean => names.has(topic) || (scope.topics === null && !unselected.has(topic))
}

/** Needs only the target. The topics are promoted by now, so the later stages run even if this one fails. */
export const unblockTarget: Stage = Effect.fnUntraced(function*(promotion, { topics }) {
  const { flow, session } = promotion
  const findings = yield* Effect.match(allowWrites(session, "target", makeTargetFilter(promotion, topics)), {
    onSuccess: () => [],
    onFailure: ({ message }) =>
      toFailures(flow, new CommandError({ what: `writes on "${flow.target}" may still be blocked: ${message}` }))
  })
  return { findings }
})

export const predictDenials: Stage = (promotion, { topics }) =>
  asFindings(findDeniedWrites(promotion.session, makeTargetFilter(promotion, topics)))

export const restoreAcls: Stage = ({ request, session }, { topics }) =>
  asFindings(restoreCopiedAcls(session, topics, request))

export const releaseSubjects: Stage = ({ session }, { topics }) => asFindings(releaseTargetSubjects(session, topics))
