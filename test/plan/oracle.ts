/** Holds `check` to what `run` then does. README.md lists the rules. */
import { Deferred, Effect } from "effect"
import { isDeepStrictEqual } from "node:util"
import type { CheckedFlow, CheckReport } from "../../src/commands/check/check.ts"
import { leaderGroupId } from "../../src/flow/control/leader.ts"
import { describeFinding } from "../../src/flow/findings/finding.ts"
import { listStopping } from "../../src/flow/findings/policy.ts"
import type { Change } from "../../src/kafka/admin/changes.ts"
import { decodeRecords } from "../../src/kafka/wire/batch/records.ts"
import { listInternalTopics } from "../../src/offsets/internalTopics.ts"
import { runInLoop } from "../drill/clusters.ts"
import type { Process } from "../drill/process.ts"
import { isReadable } from "../kit/embedded/model/partitionLog.ts"
import { type ServiceProfile, toStoredConfigs } from "../kit/embedded/serviceProfile.ts"
import { Dice } from "../simulation/dice.ts"
import { observe, type Observation, type Observed } from "./observe.ts"
import { Operator } from "./operator.ts"
import { DEAD_LETTERS, type Scene } from "./scene.ts"
import { openSite, type Site, type SiteCluster } from "./site.ts"

export type Rule =
  | "check changes nothing"
  | "init writes a file that mirrors"
  | "a remedy works"
  | "run mirrors"
  | "check announces each change"
  | "run makes each change"
  | "the log names each change"
  | "a second check announces nothing"

export interface Violation {
  readonly rule: Rule
  readonly detail: string
}

export interface Result {
  readonly violations: ReadonlyArray<Violation>
  readonly transcript: ReadonlyArray<string>
}

/** How often the operator follows the remedies, and checks again. */
const MAX_ROUNDS = 4
const ARRIVAL_TIMEOUT_MS = 40_000
/** After the last record, the leader's syncs get this long. */
const SYNC_MS = 7_000

/** Whether no validation shows what the service stores. Then `check` can announce only what the flow asks for. */
const hidesStoredConfigs = ({ apis, topics }: ServiceProfile): boolean =>
  topics?.validatesWithDefaults === true || (apis?.maxVersions?.["CreateTopics"] ?? Infinity) < 5

/** The announced change, with the configs that such a service makes of the announced ones. */
const toExpected = ({ profiles }: SiteCluster, change: Change): Change => {
  const hiding = profiles.find(hidesStoredConfigs)
  if (hiding === undefined || change.kind !== "create-topic" || change.cluster !== "west") return change
  const stored = toStoredConfigs(hiding, Object.entries(change.configs).map(([name, value]) => ({ name, value })))
  return { ...change, configs: Object.fromEntries(stored.map(({ name, value }) => [name, value])) }
}

const isMatch = (announced: Change, made: Observed): boolean => {
  const agrees = (...fields: ReadonlyArray<string>): boolean =>
    fields.every((field) => isDeepStrictEqual(Reflect.get(announced, field), Reflect.get(made, field)))
  if (!agrees("kind", "cluster")) return false
  switch (made.kind) {
    case "create-topic":
      return agrees("topic", "partitions", "configs")
    case "add-partitions":
      return agrees("topic", "to")
    case "set-config":
      return agrees("name", "config", "to")
    case "commit-offsets":
      return agrees("group")
    default:
      return agrees("acl")
  }
}

/** What one line of the log must have. Null for records and offsets, which flow all the time. */
const listLogWords = (made: Observed): ReadonlyArray<string> | null => {
  switch (made.kind) {
    case "create-topic":
      return [made.topic, "created"]
    case "add-partitions":
      return [made.topic, `to ${made.to} partitions`]
    case "set-config":
      return [made.name, made.config]
    case "create-acl":
    case "delete-acl":
      return [made.resourceName]
    default:
      return null
  }
}

const listTargets = ({ topics }: CheckedFlow): ReadonlyArray<string> =>
  topics.flatMap(({ otherTargets = [], target }) => [target, ...otherTargets])

/** Whether the change is the flow's daily work: its progress, and records in the topics that `check` has listed. */
const isRoutine = (flow: CheckedFlow, made: Observed): boolean => {
  if (made.kind === "commit-offsets") return made.cluster === "east" && made.group === flow.groupId
  if (made.kind === "delete-records") return listInternalTopics(flow.name).includes(made.topic)
  if (made.kind !== "append") return false
  const isCreated = flow.changeDetails.some((change) =>
    change.kind === "create-topic" && change.cluster === made.cluster && change.topic === made.topic
  )
  const written = [...listTargets(flow), DEAD_LETTERS, "east.heartbeats", ...listInternalTopics(flow.name)]
  return isCreated || (made.cluster === "west" && written.includes(made.topic))
}

/** The changes that a start is certain to make. An ACL request has no validation that would show an authorizer that takes none. */
const listDue = ({ changeDetails }: CheckedFlow, { profiles }: SiteCluster) => {
  const excused = profiles.some(({ acls }) => acls?.isReadOnly === true) ? ["note", "create-acl"] : ["note"]
  return changeDetails.filter(({ isOnDemand, kind }) => !excused.includes(kind) && isOnDemand !== true)
}

class Trial {
  readonly violations: Array<Violation> = []
  readonly #site: Site
  readonly #operator: Operator

  constructor(site: Site) {
    this.#site = site
    this.#operator = new Operator(site, new Dice(site.scene.seed, "operator"))
  }

  #fail(rule: Rule, detail: string): null {
    this.violations.push({ rule, detail })
    return null
  }

  /** Null if `check` has printed no report. */
  readonly #check = Effect.gen({ self: this }, function*() {
    const site = this.#site
    const finish = observe(site)
    const { code, out } = yield* site.execute("check", site.file, "--json")
    const { changes, mutations } = finish()
    for (const one of [...changes, ...mutations]) this.#fail("check changes nothing", JSON.stringify(one))
    const flow = (JSON.parse(out || "{}") as Partial<CheckReport>).flows?.find(({ enabled }) => enabled)
    if (flow === undefined) return this.#fail("a remedy works", `check exits with ${code}, and has no report`)
    const findings = flow.runFindings.map((finding) =>
      `${finding.outcome} ${finding.code}: ${describeFinding(finding)}`
    )
    site.transcript.push(...[...findings, ...flow.changes, `exit ${code}`].map((line) => `  ${line}`))
    return { ...flow, passes: code === 0 }
  })

  /** `init` cannot know the operator's later edits, and changes nothing about the topics that the target has or rejects. */
  #judgeFirstFile({ runFindings }: CheckedFlow): void {
    const { file, settings } = this.#site.scene
    if (file === "minimal" || file === "mirrormaker" || Object.keys(settings).length > 0) return
    for (const { code, message, subject } of listStopping(runFindings)) {
      if (subject.kind !== "topic") this.#fail("init writes a file that mirrors", `${code}: ${message}`)
    }
  }

  /** Follows the remedies until `check` passes, and returns its last report. */
  readonly #passCheck = Effect.gen({ self: this }, function*() {
    for (let round = 0;; round++) {
      const flow = yield* this.#check
      if (flow === null || flow.passes) return flow
      if (round === 0) this.#judgeFirstFile(flow)
      const problems = listStopping(flow.runFindings)
      const open = round === MAX_ROUNDS ? problems : problems.filter((problem) => !this.#operator.follow(problem))
      // The remedy for one problem may end the others.
      if (open.length === problems.length) return this.#fail("a remedy works", `${open[0]?.code}: ${open[0]?.message}`)
    }
  })

  /** The records that the target lacks, or has too often. */
  #listMisplaced(flow: CheckedFlow): ReadonlyArray<string> {
    const { records, scene, west } = this.#site
    const readValues = (topic: string) =>
      (west.state.topics.get(topic)?.partitions ?? []).flatMap(({ log }) =>
        log.batches.filter((batch) => isReadable(log, batch))
          .flatMap(({ view }) => decodeRecords(view).map(({ value }) => String(value)))
      )
    const values = [...new Set(listTargets(flow))].flatMap(readValues)
    const mirrored = new Set(flow.topics.map(({ source }) => source))
    // `init` leaves out a topic that is in use on the target, and says so in the file.
    const isLeftOut = (topic: string): boolean =>
      this.#operator.excluded.has(topic) ||
      (!mirrored.has(topic) && scene.topics.some(({ name, onTarget }) => name === topic && onTarget?.isInUse === true))
    const { copied = [], failed = [] } = Object.groupBy(
      records.filter(({ topic }) => !isLeftOut(topic)),
      ({ isBroken }) => isBroken && scene.settings["transforms"] === "mask" ? "failed" : "copied"
    )
    const most = flow.guarantee.effective === "exactly-once" ? 1 : Infinity
    const wrong = copied.flatMap(({ id }) => {
      const count = values.filter((value) => value.includes(id)).length
      return count === 0 || count > most ? [`${id} has ${count} copies`] : []
    })
    const deadLetters = readValues(DEAD_LETTERS).length
    return deadLetters < failed.length ? [...wrong, `${deadLetters} of ${failed.length} dead-letter records`] : wrong
  }

  #judgeRun(flow: CheckedFlow, process: Process, guarantee: unknown): void {
    const [misplaced] = this.#listMisplaced(flow)
    const starts = process.lines.filter((line) => line.startsWith(`reading "east" through`)).length
    if (process.code !== null) this.#fail("run mirrors", `run exits with ${process.code}: ${process.lines.at(-1)}`)
    else if (starts !== 1) this.#fail("run mirrors", `the flow starts ${starts} times`)
    else if (misplaced !== undefined) this.#fail("run mirrors", misplaced)
    else if (guarantee !== flow.guarantee.effective) this.#fail("run mirrors", `the guarantee is ${guarantee}`)
  }

  #judgeChanges(flow: CheckedFlow, { lines }: Process, { changes, mutations }: Observation): void {
    const isOwn = (owner: string | null): boolean =>
      owner === null || [flow.groupId, leaderGroupId(flow.name)].includes(owner) || owner.startsWith("onceover.")
    const isMade = (announced: Change, made: Observed) => isMatch(toExpected(this.#site.west, announced), made)
    for (const { api, kind, owner } of mutations) {
      if (kind === "visible" || (kind === "session" && isOwn(owner))) continue
      this.#fail("check announces each change", `the oracle cannot classify ${api} for ${owner}`)
    }
    for (const made of changes.filter((one) => !isRoutine(flow, one))) {
      const isAnnounced = flow.changeDetails.some((announced) => isMade(announced, made))
      if (!isAnnounced) this.#fail("check announces each change", JSON.stringify(made))
      const words = listLogWords(made)
      const isLogged = words === null || lines.some((line) => words.every((word) => line.includes(word)))
      if (!isLogged) this.#fail("the log names each change", JSON.stringify(made))
    }
    for (const announced of listDue(flow, this.#site.west)) {
      if (!changes.some((made) => isMade(announced, made))) this.#fail("run makes each change", announced.message)
    }
  }

  readonly #run = Effect.fnUntraced({ self: this }, function*(this: Trial, flow: CheckedFlow) {
    const site = this.#site
    const finish = observe(site)
    const process = yield* site.start("run", site.file)
    const isWaiting = (): boolean => process.code === null && this.#listMisplaced(flow).length > 0
    for (let ms = 0; ms < ARRIVAL_TIMEOUT_MS && isWaiting(); ms += 500) yield* Effect.sleep(500)
    yield* Effect.sleep(SYNC_MS)
    const status = process.code === null ? yield* process.status ?? Effect.succeed(null) : null
    this.#judgeRun(flow, process, status?.flows.find(({ name }) => name === flow.name)?.guarantee?.effective)
    process.signal("SIGTERM")
    yield* Deferred.await(process.exited)
    // A flow that did not mirror has left other work undone too.
    if (this.violations.length === 0) this.#judgeChanges(flow, process, finish())
  })

  readonly run = Effect.gen({ self: this }, function*() {
    if (!(yield* this.#site.writeFile)) return void this.#fail("init writes a file that mirrors", "init fails")
    const flow = yield* this.#passCheck
    if (flow === null || flow.topics.length === 0) return
    yield* this.#run(flow)
    const again = this.violations.length === 0 ? yield* this.#check : null
    if (again?.passes === false) this.#fail("a second check announces nothing", "it fails")
    for (const { message } of again === null ? [] : listDue(again, this.#site.west)) {
      this.#fail("a second check announces nothing", message)
    }
  })
}

export const judgeScene = (scene: Scene): Promise<Result> =>
  runInLoop(
    scene.seed,
    Effect.gen(function*() {
      const site = yield* openSite(scene)
      const trial = new Trial(site)
      yield* trial.run
      return { violations: trial.violations, transcript: site.transcript }
    })
  )
