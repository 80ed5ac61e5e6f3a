/**
 * Keeps a flow's topics from being open to everyone while the source protects their records. It applies the plan of
 * protectionPlan.ts: before a topic gets its first record, at the flow's start, and periodically.
 */
import { Effect } from "effect"
import { findLogin } from "../../config/clients.ts"
import { isSameCluster } from "../../config/sameCluster.ts"
import { aboutFlow, type Finding, makeFinding } from "../../flow/findings/finding.ts"
import { planProtectionAcl } from "../../flow/state/acls.ts"
import type { WireError } from "../../kafka/wire/errors.ts"
import { listTargetNames } from "../../mirror/transforms/routed.ts"
import type { MirroredTopic, TopicProblem } from "../../topics/selectTopics.ts"
import type { Log } from "../../util/log.ts"
import { aclKey } from "./acl.ts"
import type { AclStep } from "./aclPlan.ts"
import { AclError, awaitAcls } from "./aclRequests.ts"
import { applySteps, listChangedAcls } from "./applySteps.ts"
import { describeSteps } from "./stepMessages.ts"
import type { AclRoute } from "./topicCopies.ts"
import { planWithProof, toTargetSite } from "./proveIdentity.ts"
import { describeChanges, describeRemarks, explainExposure } from "./protectionMessages.ts"
import type { ProtectionChange } from "./protectionPlan.ts"
import { findObstacle, type ProtectedFlow, type Protection, readProtection } from "./protectionState.ts"

/** The steps of all topics, as one request for each kind of step. The order within a topic is kept. */
const mergeSteps = (changes: ReadonlyArray<ProtectionChange>): ReadonlyArray<AclStep> => {
  const numbered = changes.flatMap(({ steps }) => steps?.map((step, position) => ({ ...step, position })) ?? [])
    .toSorted((a, b) => a.position - b.position)
  return [...Map.groupBy(numbered, ({ action, position, role }) => `${position} ${action} ${role}`).values()]
    .flatMap((same) =>
      same.slice(0, 1).map(({ action, role }) => ({ action, role, acls: same.flatMap(({ acls }) => acls) }))
    )
}

const sendSteps = Effect.fnUntraced(
  function*(
    { clusters: { targetAdmin: cluster }, controlLog }: ProtectedFlow,
    steps: ReadonlyArray<AclStep>,
    log: Log
  ) {
    for (const step of steps) {
      const { done, problems: [what] } = yield* applySteps({ cluster, side: "target", controlLog }, [step])
      for (const message of describeSteps("made", done)) log("info", message)
      if (what !== undefined) return yield* new AclError({ what })
    }
    yield* awaitAcls(cluster, listChangedAcls(steps))
  },
  Effect.match({ onSuccess: () => null, onFailure: ({ message }) => message })
)

/** Returns the reason for each change that was not made. */
const applyChanges = Effect.fnUntraced(
  function*(connected: ProtectedFlow, protection: Protection, changes: ReadonlyArray<ProtectionChange>, log: Log) {
    const failures = new Map<ProtectionChange, string>()
    // The kinds are sent apart, so that no other failure keeps a topic from being closed.
    for (const same of Map.groupBy(changes, ({ kind }) => kind).values()) {
      const possible = same.filter((change) => findObstacle(protection, change) === null)
      const failure = yield* sendSteps(connected, mergeSteps(possible), log)
      for (const message of describeChanges(protection.facts, failure === null ? possible : [], "made")) {
        log("info", message)
      }
      for (const change of same) {
        const why = findObstacle(protection, change) ?? failure
        if (why !== null) failures.set(change, why)
      }
    }
    return failures
  }
)

/** Reads the plan, with the probe that it needs. If that fails, no change is possible. */
const readWithPrincipals = Effect.fnUntraced(
  function*(connected: ProtectedFlow, topics: ReadonlyArray<MirroredTopic>, options?: { readonly isPartial: boolean }) {
    const makePlan = Effect.map(readProtection(connected, topics, options), (protection) => {
      if (protection?.obstacle !== null) return { protection, records: new Map(), listed: [], steps: [] }
      const { changes, facts: { records, source, target } } = protection
      const clues = changes.some(({ steps }) => steps === null) ? [...source?.acls ?? [], ...target] : []
      return { protection, records, listed: target, steps: changes.flatMap(({ steps }) => steps ?? []), clues }
    })
    const { protection, unproven } = yield* planWithProof(toTargetSite(connected), makePlan)
    return protection && { ...protection, obstacle: protection.obstacle ?? unproven }
  }
)

/** Closes or joins these target topics. Returns those that stay open, each with the reason. */
const protectTargets = Effect.fnUntraced(
  function*(connected: ProtectedFlow, protection: Protection | null, names: ReadonlySet<string>, log: Log) {
    if (protection === null) return new Map<string, string>()
    const due = protection.changes.filter(({ kind, topic }) =>
      (kind === "close" || kind === "join") && names.has(topic.name)
    )
    const failures = [...yield* applyChanges(connected, protection, due, log)].filter(([{ kind }]) => kind === "close")
    return new Map(
      failures.map(([{ topic: { name } }, why]) => [name, `its copy ${explainExposure(protection, name, why)}`])
    )
  }
)

/** Call before the topics are created. Returns those that must not be, each with the reason. */
export const protectNewTopics = (
  connected: ProtectedFlow,
  routes: ReadonlyArray<AclRoute>,
  log: Log
): Effect.Effect<ReadonlyMap<string, string>, WireError> => {
  const topics = routes.map(({ source, target }) => ({ source, target, sourceId: "", partitions: 0 }))
  return Effect.flatMap(
    readWithPrincipals(connected, topics, { isPartial: true }),
    (protection) => protectTargets(connected, protection, new Set(routes.map(({ target }) => target)), log)
  )
}

/**
 * Call before a refresh takes up these topics. It closes the unused copies that the flow has just found, and gets the flow access to
 * those that another flow of the file has closed. Returns the topics that must wait.
 */
export const protectFoundTopics = Effect.fnUntraced(function*(
  connected: ProtectedFlow,
  topics: ReadonlyArray<MirroredTopic>,
  onTarget: Pick<ReadonlySet<string>, "has">,
  log: Log
): Effect.fn.Return<ReadonlyArray<TopicProblem>, WireError> {
  const unused = topics.filter(({ isUnused }) => isUnused === true)
  const { config, flow } = connected
  const nameWriter = (one: typeof flow): string => findLogin(config, one, "writer").name
  const hasOtherLogins = config.flows.some((other) =>
    isSameCluster(config, other.target, flow.target) && nameWriter(other) !== nameWriter(flow)
  )
  const hidden = hasOtherLogins ? topics.flatMap(listTargetNames).filter((name) => !onTarget.has(name)) : []
  if (unused.length + hidden.length === 0) return []
  const names = new Set([...unused.map(({ target }) => target), ...hidden])
  const open = yield* protectTargets(connected, yield* readWithPrincipals(connected, topics), names, log)
  return unused.flatMap(({ source, target }) => {
    const reason = open.get(target)
    return reason === undefined ? [] : [{ topic: source, reason }]
  })
})

export interface ProtectionReport {
  /** What stays open or closed, with the remedy. */
  readonly problems: ReadonlyArray<Finding>
  /** Why the dead-letter topic, which does not exist yet, must not be created. */
  readonly deadLetterVeto: string | null
}

/** A tool that replaces an ACL deletes it first, so a source topic must be open at two readings. */
const CONFIRM_OPENING_MS = 5_000

const isReopening = ({ kind }: ProtectionChange): boolean => kind === "reopen"

const readConfirmed = Effect.fnUntraced(function*(connected: ProtectedFlow, topics: ReadonlyArray<MirroredTopic>) {
  const first = yield* readWithPrincipals(connected, topics)
  const opening = new Set(first?.changes.filter(isReopening).map(({ topic }) => topic.name))
  if (first === null || first.obstacle !== null || opening.size === 0) return first
  const second = yield* Effect.delay(readWithPrincipals(connected, topics), CONFIRM_OPENING_MS)
  return second &&
    { ...second, changes: second.changes.filter((one) => !isReopening(one) || opening.has(one.topic.name)) }
})

const MAX_PROBLEMS = 5

/** Makes every change of the plan. `topics` are all of the flow's. */
export const protectOwnTopics = Effect.fnUntraced(function*(
  connected: ProtectedFlow,
  topics: ReadonlyArray<MirroredTopic>,
  log: Log
): Effect.fn.Return<ProtectionReport, WireError> {
  const protection = yield* readConfirmed(connected, topics)
  if (protection === null) return { problems: [], deadLetterVeto: null }
  // An operator who lets the mirror change no ACLs manages the readers too.
  const due = protection.changes.filter(({ kind }) => kind === "close" || protection.obstacle === null)
  const failures = yield* applyChanges(connected, protection, due, log)
  yield* connected.controlLog.write(protection.forgotten.map((acl) => planProtectionAcl(aclKey(acl), null)))
  const describe = ([{ kind, topic: { name } }, why]: readonly [ProtectionChange, string]): string =>
    kind === "close"
      ? `topic ${name} ${explainExposure(protection, name, why)}`
      : `the ACLs of ${name} on "${connected.flow.target}" could not be changed: ${why}`
  const isNew = ([{ kind, topic }]: readonly [ProtectionChange, string]) => kind === "close" && topic.state === "new"
  const report = (message: string, remedies: Finding["remedies"] = []) =>
    makeFinding("protection-incomplete", aboutFlow(connected.flow.name), message, { remedies })
  const veto = [...failures].find((failure) => isNew(failure) && failure[0].topic.role === "dead-letter")
  return {
    problems: [
      ...describeRemarks(protection, ["exposed", "assumed", "too wide"]).map(({ message, remedies }) =>
        report(message, remedies)
      ),
      // The topic refresh reports a new copy.
      ...[...failures].filter((failure) => !isNew(failure)).slice(0, MAX_PROBLEMS).map((one) => report(describe(one)))
    ],
    deadLetterVeto: veto === undefined ? null : describe(veto)
  }
})
