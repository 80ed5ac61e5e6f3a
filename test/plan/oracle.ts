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
import { REFUSALS } from "../drill/site/combinations.ts"
import { findPurpose } from "../drill/site/table.ts"
import { isReadable } from "../kit/embedded/model/partitionLog.ts"
import { type ServiceProfile, toStoredConfigs } from "../kit/embedded/serviceProfile.ts"
import { Dice } from "../simulation/dice.ts"
import { observe, type Observation, type Observed } from "./observe.ts"
import { Operator } from "./operator.ts"
import { DEAD_LETTERS, type Scene } from "./scene.ts"
import { openSite, type Side, type Site } from "./site.ts"

export type Rule =
  | "check changes nothing"
  | "init writes a file that mirrors"
  | "a remedy works"
  | "run mirrors"
  | "check announces each change"
  | "run makes each change"
  | "the log names each change"
  | "a second check announces nothing"
  | "check refuses by name"
  | "the drill's invariants hold"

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
const toExpected = (site: Site, change: Change): Change => {
  if (change.kind !== "create-topic") return change
  const hiding = site[change.cluster as Side].profiles.find(hidesStoredConfigs)
  if (hiding === undefined) return change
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
  if (made.kind === "commit-offsets") return made.cluster === flow.source && made.group === flow.groupId
  if (made.kind === "delete-records") return listInternalTopics(flow.name).includes(made.topic)
  if (made.kind !== "append") return false
  const isCreated = flow.changeDetails.some((change) =>
    change.kind === "create-topic" && change.cluster === made.cluster && change.topic === made.topic
  )
  const written = [...listTargets(flow), DEAD_LETTERS, `${flow.source}.heartbeats`, ...listInternalTopics(flow.name)]
  return isCreated || (made.cluster === flow.target && written.includes(made.topic))
}

/** The changes that a start is certain to make. An ACL request has no validation that would show an authorizer that takes none. */
const listDue = ({ changeDetails, target }: CheckedFlow, site: Site) => {
  const excused = site[target as Side].security.isReadOnly ? ["note", "create-acl"] : ["note"]
  return changeDetails.filter(({ isOnDemand, kind }) => !excused.includes(kind) && isOnDemand !== true)
}

/**
 * `check` previews each flow by itself. It does not foresee which of two flows creates their common topic, and with which configs, nor
 * that a flow mirrors the heartbeats which the opposite one is about to emit.
 */
const dependsOnOtherFlow = (flows: ReadonlyArray<CheckedFlow>, change: Change | Observed): boolean => {
  const name = "topic" in change
    ? change.topic
    : "resourceName" in change
    ? change.resourceName
    : Reflect.get(change, "name")
  const writers = flows.filter((flow) =>
    flow.target === change.cluster && [...listTargets(flow), DEAD_LETTERS].includes(name)
  )
  const isBothWays = new Set(flows.map(({ source }) => source)).size > 1
  return writers.length > 1 || (isBothWays && String(name).endsWith(".heartbeats"))
}

/** What `check` has reported of all the scene's files. */
interface Checked {
  readonly flows: ReadonlyArray<CheckedFlow>
  readonly passes: boolean
}

const listProblems = ({ flows }: Checked) => flows.flatMap(({ runFindings }) => listStopping(runFindings))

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
    const checked = { flows: [] as Array<CheckedFlow>, passes: true }
    for (const path of site.paths) {
      const finish = observe(site)
      const { code, out } = yield* site.execute("check", path, "--json")
      const { changes, mutations } = finish()
      for (const one of [...changes, ...mutations]) this.#fail("check changes nothing", JSON.stringify(one))
      const flows = (JSON.parse(out || "{}") as Partial<CheckReport>).flows?.filter(({ enabled }) => enabled) ?? []
      if (flows.length === 0) return this.#fail("a remedy works", `check exits with ${code}, and has no report`)
      const lines = flows.flatMap(({ changes, runFindings }) => [
        ...runFindings.map((finding) => `${finding.outcome} ${finding.code}: ${describeFinding(finding)}`),
        ...changes
      ])
      site.transcript.push(...[...lines, `exit ${code}`].map((line) => `  ${line}`))
      checked.flows.push(...flows)
      checked.passes &&= code === 0
    }
    return checked
  })

  /** `init` cannot know the operator's later edits, and changes nothing about the topics that the target has or rejects. */
  #judgeFirstFile(checked: Checked): void {
    const { scene: { flows = "one", settings }, shared: { values } } = this.#site
    const isEdited = Object.keys(settings).length > 0 || flows !== "one" || values.transform !== "none"
    if (findPurpose(values) === undefined || isEdited) return
    for (const { code, message, subject } of listProblems(checked)) {
      if (subject.kind !== "topic") this.#fail("init writes a file that mirrors", `${code}: ${message}`)
    }
  }

  /** Follows the remedies until `check` passes, and returns its last report. */
  readonly #passCheck = Effect.gen({ self: this }, function*() {
    for (let round = 0;; round++) {
      const checked = yield* this.#check
      if (checked === null || checked.passes) return checked
      if (round === 0) this.#judgeFirstFile(checked)
      const problems = listProblems(checked)
      const open = round === MAX_ROUNDS ? problems : problems.filter((problem) => !this.#operator.follow(problem))
      // The remedy for one problem may end the others.
      if (open.length === problems.length) return this.#fail("a remedy works", `${open[0]?.code}: ${open[0]?.message}`)
    }
  })

  /** Returns whether `check` has refused one of the files with these words. */
  readonly #isRefused = Effect.fnUntraced({ self: this }, function*(this: Trial, reason: RegExp) {
    for (const path of this.#site.paths) {
      const { code, lines, out } = yield* this.#site.execute("check", path)
      this.#site.transcript.push(out)
      if (code !== 0 && reason.test([out, ...lines].join(" ").replaceAll(/\s+/g, " "))) return true
    }
    return false
  })

  /** The records that a target lacks, or has too often. */
  #listMisplaced(flows: ReadonlyArray<CheckedFlow>): ReadonlyArray<string> {
    const site = this.#site
    const { records, scene } = site
    const readValues = (side: string, topic: string) =>
      (site[side as Side].state.topics.get(topic)?.partitions ?? []).flatMap(({ log }) =>
        log.batches.filter((batch) => isReadable(log, batch))
          .flatMap(({ view }) => decodeRecords(view).map(({ value }) => String(value)))
      )
    const findFlow = (topic: string) => flows.find(({ topics }) => topics.some(({ source }) => source === topic))
    // `init` leaves out a topic that is in use on the target, and says so in the file.
    const isLeftOut = (topic: string): boolean =>
      this.#operator.excluded.has(topic) ||
      (!findFlow(topic) && scene.topics.some(({ name, onTarget }) => name === topic && onTarget?.isInUse === true))
    const { copied = [], failed = [] } = Object.groupBy(
      records.filter(({ topic }) => !isLeftOut(topic)),
      ({ isBroken }) => isBroken && scene.settings["transforms"] === "mask" ? "failed" : "copied"
    )
    const wrong = [...Map.groupBy(copied, ({ topic }) => findFlow(topic))].flatMap(([flow, own]) => {
      const values = flow ? [...new Set(listTargets(flow))].flatMap((topic) => readValues(flow.target, topic)) : []
      const most = flow?.guarantee.effective === "exactly-once" ? 1 : Infinity
      return own.flatMap(({ id }) => {
        const count = values.filter((value) => value.includes(id)).length
        return count === 0 || count > most ? [`${id} has ${count} copies`] : []
      })
    })
    const deadLetters = readValues("west", DEAD_LETTERS).length
    return deadLetters < failed.length ? [...wrong, `${deadLetters} of ${failed.length} dead-letter records`] : wrong
  }

  readonly #judgeRun = Effect.fnUntraced({ self: this }, function*(
    this: Trial,
    flows: ReadonlyArray<CheckedFlow>,
    processes: ReadonlyArray<Process>
  ) {
    const ended = processes.find(({ code }) => code !== null)
    if (ended !== undefined) return this.#fail("run mirrors", `run exits with ${ended.code}: ${ended.lines.at(-1)}`)
    const starts = processes.flatMap(({ lines }) => lines).filter((line) => /reading "\w+" through/.test(line)).length
    if (starts !== flows.length) return this.#fail("run mirrors", `${flows.length} flows start ${starts} times`)
    const [misplaced] = this.#listMisplaced(flows)
    if (misplaced !== undefined) return this.#fail("run mirrors", misplaced)
    const shown = (yield* Effect.all(processes.map(({ status }) => status!))).flatMap((status) => status.flows)
    for (const flow of flows) {
      const guarantee = shown.find(({ name }) => name === flow.name)?.guarantee?.effective
      if (guarantee !== flow.guarantee.effective) this.#fail("run mirrors", `the guarantee is ${guarantee}`)
    }
    return null
  })

  #judgeChanges(flows: ReadonlyArray<CheckedFlow>, lines: ReadonlyArray<string>, observation: Observation): void {
    const { changes, mutations } = observation
    const foreseeable = changes.filter((one) => !dependsOnOtherFlow(flows, one))
    const groups = flows.flatMap(({ groupId, name }) => [groupId, leaderGroupId(name)])
    const isOwn = (owner: string | null): boolean =>
      owner === null || groups.includes(owner) || owner.startsWith("onceover.")
    const isMade = (announced: Change, made: Observed) => isMatch(toExpected(this.#site, announced), made)
    for (const { api, kind, owner } of mutations) {
      if (kind === "visible" || (kind === "session" && isOwn(owner))) continue
      this.#fail("check announces each change", `the oracle cannot classify ${api} for ${owner}`)
    }
    for (const made of foreseeable.filter((one) => !flows.some((flow) => isRoutine(flow, one)))) {
      const isAnnounced = flows.some(({ changeDetails }) => changeDetails.some((announced) => isMade(announced, made)))
      if (!isAnnounced) this.#fail("check announces each change", JSON.stringify(made))
      const words = listLogWords(made)
      const isLogged = words === null || lines.some((line) => words.every((word) => line.includes(word)))
      if (!isLogged) this.#fail("the log names each change", JSON.stringify(made))
    }
    for (const announced of flows.flatMap((flow) => listDue(flow, this.#site))) {
      if (dependsOnOtherFlow(flows, announced)) continue
      if (!changes.some((made) => isMade(announced, made))) this.#fail("run makes each change", announced.message)
    }
  }

  readonly #run = Effect.fnUntraced({ self: this }, function*(this: Trial, flows: ReadonlyArray<CheckedFlow>) {
    const site = this.#site
    const finish = observe(site)
    const processes = yield* Effect.forEach(site.paths, (path) => site.start("run", path))
    const isWaiting = (): boolean =>
      processes.every(({ code }) => code === null) && this.#listMisplaced(flows).length > 0
    for (let ms = 0; ms < ARRIVAL_TIMEOUT_MS && isWaiting(); ms += 500) yield* Effect.sleep(500)
    yield* Effect.sleep(SYNC_MS)
    yield* this.#judgeRun(flows, processes)
    site.shared.judge()
    for (const process of processes) process.signal("SIGTERM")
    for (const { exited } of processes) yield* Deferred.await(exited)
    // A flow that did not mirror has left other work undone too.
    if (this.violations.length === 0) this.#judgeChanges(flows, processes.flatMap(({ lines }) => lines), finish())
  })

  readonly run = Effect.gen({ self: this }, function*() {
    const site = this.#site
    const { refusal } = site.scene
    if (!(yield* site.writeFile)) {
      const isRefused = refusal !== undefined && REFUSALS[refusal]!.reason.test(site.initOutput)
      return isRefused ? undefined : void this.#fail("init writes a file that mirrors", "init fails")
    }
    if (refusal !== undefined) {
      if (yield* this.#isRefused(REFUSALS[refusal]!.reason)) return
      // The run shows what harm the refusal prevents.
      this.#fail("check refuses by name", refusal)
    }
    const checked = yield* this.#passCheck
    if (checked === null || checked.flows.some(({ topics }) => topics.length === 0)) return
    yield* this.#run(checked.flows)
    const again = this.violations.length === 0 ? yield* this.#check : null
    if (again?.passes === false) this.#fail("a second check announces nothing", "it fails")
    for (const { message } of again?.flows.flatMap((flow) => listDue(flow, site)) ?? []) {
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
      const shared = [...site.violations.values()].map(({ detail, invariant, rule }): Violation => (
        { rule: "the drill's invariants hold", detail: `invariant ${invariant}: ${rule}: ${detail}` }
      ))
      return { violations: [...trial.violations, ...shared], transcript: site.transcript }
    })
  )
