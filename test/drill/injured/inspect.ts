/** Invariant 26: each difference between the clusters needs a refusal or a warning that names it, and a loss needs a remedy. */
import { Effect } from "effect"
import { ACCESS_FINDINGS } from "../../../src/catalog/codes/access.ts"
import type { Finding } from "../../../src/flow/findings/finding.ts"
import type { JudgedFinding } from "../../../src/flow/findings/policy.ts"
import { expect, readFlows } from "../healthy/monitor.ts"
import { listFindings, startCommand } from "../healthy/operator.ts"
import type { HealthySite } from "../healthy/site.ts"
import { isReversible } from "../healthy/steps.ts"
import { startApplications, stopApplications } from "../healthy/teams.ts"
import type { Process } from "../process.ts"
import { FILE } from "../setup.ts"
import { awaitCommand, awaitRemedies, followAclAdvice, followHeldLanes, followRemedy } from "./advice.ts"
import {
  compareAccess,
  compareGroups,
  compareTopics,
  type Difference,
  type DifferenceKind,
  listLostStarts
} from "./differences.ts"
import { APPLICATION, doHarm } from "./harms.ts"
import type { Harm, InjuredStepOf } from "./steps.ts"

const LOSS_CODES = [
  "copies-deleted",
  "copy-changed",
  "copy-incomplete",
  "copy-refilling",
  "differences",
  "source-topic-hidden"
]

/** A finding about another matter does not name a difference, even if it has the same subject. */
const CODES: Readonly<Record<DifferenceKind, ReadonlyArray<string>>> = {
  "lost records": LOSS_CODES,
  "missing records": [...LOSS_CODES, "copy-starts-later"],
  "further records": ["copy-starts-earlier", "copy-has-duplicates", "differences", "records-on-standby"],
  "foreign records": ["copy-has-duplicates", "differences", "records-on-standby"],
  "other keys": ["deleted-keys", "keys-not-compared", "copy-changed", "differences"],
  "a group that skips records": ["unread-records", "unread-deleted", "group-ahead", "group-not-movable"],
  "a sound group that skips records": ["unread-records", "group-ahead", "group-not-movable"],
  "a group that reads further records": ["group-reads-deleted", "group-rereads", "group-ahead", "group-not-movable"],
  "an application that is locked out": [...Object.keys(ACCESS_FINDINGS), "not-checked"]
}

/** Two failover checks and a config sync. */
const NOTICE_MS = 75_000
const MAX_ROUNDS = 5

const hasSameKeys = ({ scene, transforms }: HealthySite): boolean =>
  transforms.length === 0 && scene.naming !== "router" &&
  (scene.naming === undefined || scene.settings["schemas.mode"] !== "translate-ids")

const fail = (site: HealthySite, rule: string, detail: string): void => site.fail({ invariant: 26, rule, detail })

/** A finding about access has a principal or the flow as its subject, so its message must name the application or the topic. */
const isNamed = (site: HealthySite, findings: ReadonlyArray<JudgedFinding>, difference: Difference): boolean => {
  const { kind, subject: name } = difference
  // `keys` cannot compare keys that a transform may have changed, so the warning about the purge must do.
  const codes = [...CODES[kind], ...kind === "other keys" && !hasSameKeys(site) ? ["copy-starts-earlier"] : []]
  return findings.some(({ code, message, outcome, severity, subject }) =>
    codes.includes(code) && (severity !== "note" || outcome === "allowed") &&
    (kind === "an application that is locked out"
      ? message.includes(`User:${APPLICATION}`) || message.includes(name) || /more topics/.test(message)
      : subject.name === name)
  )
}

/** The service sees no loss within a merged range of the offset map, which only tiny budgets make here. */
const judgeStatus = Effect.fnUntraced(function*(site: HealthySite) {
  const before = listLostStarts(site)
  yield* Effect.sleep(NOTICE_MS)
  if (Object.keys(site.scene.budgets ?? {}).length > 0) return
  const lost = listLostStarts(site).filter((topic) => before.includes(topic))
  for (const [host, process] of site.services) {
    const flow = (yield* readFlows(process)).find(({ source }) => source === site.primary)
    if (lost.length > 0 && flow?.failover?.ready === true) fail(site, "ready with lost records", `${host}: ${lost[0]}`)
  }
})

type Start = (site: HealthySite, ...args: ReadonlyArray<string>) => Effect.Effect<Process>

/** Retention goes on during a command, so only a difference from before and after it counts. */
const runAndCompare = Effect.fnUntraced(
  function*(site: HealthySite, args: ReadonlyArray<string>, start: Start = startCommand) {
    const command = yield* start(site, ...args)
    const before = new Set(compareTopics(site).map((one) => JSON.stringify(one)))
    yield* awaitCommand(site, command, args[0]!)
    return { command, differences: compareTopics(site).filter((one) => before.has(JSON.stringify(one))) }
  }
)

/** No command can see whether a denied name has a topic, so its warning about hr.* covers the differences there. */
const omitUnseen = (differences: ReadonlyArray<Difference>, hasWarned: boolean): ReadonlyArray<Difference> =>
  differences.filter(({ subject }) => !hasWarned || !subject.startsWith("hr."))

const judgeVerify = Effect.fnUntraced(function*(site: HealthySite) {
  const { command, differences } = yield* runAndCompare(site, ["verify", FILE])
  const hasWarned = /hides under hr\.\*/.test(command.out)
  for (const { detail, kind } of omitUnseen(differences, hasWarned)) {
    if (/^Equal\./m.test(command.out)) fail(site, `verify prints "Equal" despite ${kind}`, detail)
    const mustFail = kind === "lost records" || kind === "foreign records" ||
      (kind === "other keys" && hasSameKeys(site))
    if (command.code === 0 && mustFail) fail(site, `verify succeeds despite ${kind}`, detail)
  }
})

/** A flow that is not strict only warns of the names that it may not see. */
const isUnseenWarning = ({ code, outcome, subject }: JudgedFinding): boolean =>
  code === "source-topics-unseen" && outcome === "reported" && subject.name === "hr.*"

/** `isDeniedLate`: the DENY came during the command, so the operator could not follow the warning before. */
export const judgePromotion = (
  site: HealthySite,
  findings: ReadonlyArray<JudgedFinding>,
  all: ReadonlyArray<Difference>,
  isDeniedLate: boolean
): void => {
  for (const difference of omitUnseen(all, isDeniedLate && findings.some(isUnseenWarning))) {
    const { detail, kind, subject } = difference
    if (!isNamed(site, findings, difference)) fail(site, `promote hides ${kind}`, `${subject}: ${detail}`)
    else if (kind === "lost records") fail(site, "no remedy brings lost records back", `${subject}: ${detail}`)
  }
}

const keyOf = ({ code, subject }: Finding): string => `${code} ${subject.name}`

/**
 * Runs a command until it succeeds. The operator follows a remedy of each finding that stops it, and allows those that have none
 * or that stay. Damaged copies come first, because their remedies also end the findings about groups.
 */
export const insist = Effect.fnUntraced(
  function*(site: HealthySite, args: ReadonlyArray<string>, start: Start = startCommand) {
    const [followed, allowed] = [new Set<string>(), new Set<string>()]
    for (let round = 1;; round++) {
      const flags = [...allowed].flatMap((code) => ["--allow", code])
      const { command, differences } = yield* runAndCompare(site, [...args, "--json", ...flags], start)
      const findings = listFindings(command)
      if (command.code === 0) return { differences, findings }
      const stopping = findings.filter(({ outcome }) => outcome === "stops")
      if (round < MAX_ROUNDS && findings.length === 0 && followAclAdvice(site, command)) {
        yield* awaitRemedies
        continue
      }
      if (round === MAX_ROUNDS || stopping.length === 0) {
        const detail = stopping[0]?.message ?? command.lines.slice(-3).join(" ")
        fail(site, `${args[0]} has no way past ${stopping[0]?.code ?? "an error"}`, detail)
        return null
      }
      const repaired = new Set(followHeldLanes(site, findings))
      const [ofTopics, others] = ["topic", "other"].map((kind) =>
        stopping.filter(({ subject }) => (subject.kind === "topic") === (kind === "topic"))
      )
      for (const finding of [...ofTopics!, ...others!]) {
        const { allow, subject } = finding
        if (repaired.has(subject.name) || (subject.kind !== "topic" && repaired.size > 0)) continue
        if (!followed.has(keyOf(finding)) && (yield* followRemedy(site, finding))) repaired.add(subject.name)
        else if (allow !== null) allowed.add(allow)
        followed.add(keyOf(finding))
      }
      if (repaired.size > 0) yield* awaitRemedies
    }
  }
)

/** These findings only warn, unless the flow is strict. Their remedies must bring the records to the standby too. */
export const followWarnings = Effect.fnUntraced(function*(site: HealthySite) {
  const isDenied = site.cluster("primary").acls.list().some(({ principal }) => principal === "User:ANONYMOUS")
  const restores = compareTopics(site).some(({ kind }) => kind === "missing records") && site.dice.chance(0.5)
  if (!isDenied && !restores) return
  const { command, differences } = yield* runAndCompare(site, [
    "promote",
    FILE,
    "--to",
    site.standby,
    "--dry-run",
    "--json"
  ])
  const wanted = isDenied ? "source-topics-unseen" : "copy-starts-later"
  const warning = listFindings(command).find(({ code }) => code === wanted)
  const isMissing = ({ kind, subject }: Difference) => kind === "missing records" && subject === warning?.subject.name
  if (warning === undefined || (!isDenied && !differences.some(isMissing))) return
  // Where a replay cannot bring the records back, the warning has no steps.
  if (!(yield* followRemedy(site, warning)) && !isDenied) return
  yield* awaitRemedies
  const left = compareTopics(site).find(isMissing)
  if (left !== undefined) fail(site, "no remedy brings missing records back", left.detail)
})

/** Starts `promote --wait` while the applications run, and stops them after the harm. It may refuse before it waits, and so before the harm. */
const harmWaitingCommand = Effect.fnUntraced(function*(site: HealthySite, harm: Harm, args: ReadonlyArray<string>) {
  yield* startApplications(site)
  const command = yield* startCommand(site, ...args)
  const isWaiting = () => command.lines.some((line) => line.includes("waiting for the clients"))
  yield* expect(site, "the wait of promote", () => command.code !== null || isWaiting())
  const isHarmed = command.code === null
  if (isHarmed) {
    site.note(`while promote waits: ${JSON.stringify(harm)}`)
    yield* doHarm(site, harm)
    yield* Effect.sleep(site.dice.pick([0, 0, 3000, 40_000]))
  }
  yield* stopApplications(site)
  return { command, isHarmed }
})

/** Returns false if the history cannot go on. */
export const inspect = Effect.fnUntraced(function*(site: HealthySite, step: InjuredStepOf<"inspect">) {
  const { goesOn, waits } = step
  yield* judgeStatus(site)
  yield* stopApplications(site)
  yield* judgeVerify(site)
  yield* followWarnings(site)
  let findLockedOut = compareAccess(site)
  let { meanwhile } = step
  const start: Start = Effect.fnUntraced(function*(_, ...args) {
    if (meanwhile === undefined) return yield* startCommand(site, ...args)
    const { command, isHarmed } = yield* harmWaitingCommand(site, meanwhile, args)
    if (isHarmed) meanwhile = undefined
    findLockedOut = compareAccess(site)
    return command
  })
  const promoted = yield* insist(
    site,
    ["promote", FILE, "--to", site.standby, ...waits ? ["--wait", "10m"] : []],
    start
  )
  if (promoted === null) return false
  const differences = [...promoted.differences, ...findLockedOut(), ...yield* compareGroups(site)]
  judgePromotion(site, promoted.findings, differences, step.meanwhile?.do === "denyMirror")
  site.judgeAccess()
  if (goesOn !== true || !isReversible(site.scene)) return false
  site.primary = site.standby
  yield* startApplications(site)
  return (yield* insist(site, ["reverse", FILE])) !== null
})
