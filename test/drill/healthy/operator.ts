/** What the operator does in the theme `healthy`: deployments and planned moves. The operator never follows a remedy. */
import { Effect } from "effect"
import { parse } from "yaml"
import { type Side, SIDES } from "../clusters.ts"
import type { FlowReport } from "../invocation.ts"
import type { Process } from "../process.ts"
import { FILE, type Settings } from "../setup.ts"
import { findPurpose } from "../site/table.ts"
import { armRace } from "./logChanges.ts"
import { converge, expect } from "./monitor.ts"
import { describeRecord, judgeNewCopies, lacksCopy, listUnmirrored, readSent } from "./records.ts"
import type { HealthySite } from "./site.ts"
import { type HealthyStepOf, isExactlyOnce, isReversible, keepsOrder } from "./steps.ts"
import { consume, listAssigned, listUnread, produce, startApplications, stopApplications } from "./teams.ts"
import { isLeftOut, toTransformSettings } from "./transforms.ts"

const FIRST_FILE = "/etc/onceover/first.yaml"
const PLAIN_FLOW = { source: "east", target: "west", topics: [".*"], "replication.policy": "identity" }
/** The default of `topics.exclude` keeps it out of the first flow. */
export const OTHER_TOPIC = "audit.replica"
export const OTHER_FLOW = {
  ...PLAIN_FLOW,
  name: "other",
  topics: [OTHER_TOPIC],
  "topics.exclude": [],
  "group.id": "onceover-other",
  "failover.enabled": false
}

export const listFindings = ({ out }: Process) => {
  const report: { readonly flows?: ReadonlyArray<FlowReport> } = out.startsWith("{") ? JSON.parse(out) : {}
  return report.flows?.flatMap((flow) => flow.findingDetails ?? []) ?? []
}

const noteExit = (site: HealthySite, command: Process): void => {
  site.note(`  ${command.name} exits with ${command.code}`)
  site.note(command.out, true)
}

/** Returns whether the command has succeeded, as it must. */
const finish = Effect.fnUntraced(function*(site: HealthySite, command: Process) {
  const [name] = command.args
  yield* expect(site, `the end of ${name}`, () => command.code !== null)
  noteExit(site, command)
  if (command.code === 0 || command.code === null) return command.code === 0
  const cause = listFindings(command).find(({ outcome }) => outcome === "stops")
  site.object(`${name} refuses for ${cause?.code ?? "an error"}`, cause?.message ?? command.lines.slice(-3).join(" "))
  return false
})

export const startCommand = (site: HealthySite, ...args: ReadonlyArray<string>) => site.launch(`c${site.next()}`, args)

export const writeFile = (site: HealthySite): void => {
  const { files, scene } = site
  const first: { readonly flows: readonly [Settings] } | null = parse(files.get(FIRST_FILE) ?? "")
  const toCluster = (side: Side) => ({
    "bootstrap.servers": site.embedded[side].bootstrap,
    ...site.shared.readLogin(side),
    ..."schemas.mode" in scene.settings && { "schema.registry.url": `http://${side}` },
    ...site.laterClusterSettings[side]
  })
  const flow = {
    ...first?.flows[0] ?? PLAIN_FLOW,
    "replication.policy": scene.naming === "prefix" ? "default" : "identity",
    ...scene.settings,
    ...site.laterSettings,
    ...toTransformSettings(scene, site.transforms)
  }
  const clusters = Object.fromEntries(SIDES.map((side) => [side, toCluster(side)]))
  files.set(FILE, site.shared.render({ ...first, clusters, flows: scene.hasOtherFlow ? [flow, OTHER_FLOW] : [flow] }))
  site.shared.access.grantUncopied()
}

export const writeFirstFile = Effect.fnUntraced(function*(site: HealthySite) {
  const { scene: { settings }, shared } = site
  const purpose = findPurpose(shared.values)
  if (purpose !== undefined) {
    const args = [
      ...["--source", site.embedded.east.bootstrap, "--source-alias", "east"],
      ...["--target", site.embedded.west.bootstrap, "--target-alias", "west"],
      ...["--for", purpose, "--out", FIRST_FILE],
      ...shared.passLogin("source", "east"),
      ...shared.passLogin("target", "west"),
      ...settings["offsets"] === "equal" ? ["--offsets", "equal"] : []
    ]
    yield* finish(site, yield* startCommand(site, "init", ...args))
  }
  writeFile(site)
})

/** Starts the processes that are not running, as the files in deploy/ do. */
export const startServices = Effect.fnUntraced(function*(site: HealthySite) {
  for (let number = 1; number <= site.scene.processes; number++) {
    const host = `p${number}`
    if (!site.services.has(host)) {
      site.services.set(host, yield* site.launch(host, ["run", FILE, "--wait-for-clusters"]))
    }
  }
})

const stopService = Effect.fnUntraced(function*(site: HealthySite, process: Process, signal: "SIGTERM" | "SIGKILL") {
  site.note(`${process.name} gets ${signal}`)
  site.services.delete(process.name)
  if (signal === "SIGKILL") site.killedAtMs = site.nowMs
  process.signal(signal)
  yield* expect(site, "the end of a process", () => process.code !== null)
})

export const stopServices = (site: HealthySite): Effect.Effect<void> =>
  Effect.forEach([...site.services.values()], (process) => stopService(site, process, "SIGTERM"), {
    concurrency: "unbounded",
    discard: true
  })

export const restart = Effect.fnUntraced(function*(site: HealthySite, isKilled = false) {
  for (const process of [...site.services.values()]) {
    yield* stopService(site, process, isKilled ? "SIGKILL" : "SIGTERM")
    yield* startServices(site)
    yield* Effect.sleep(5000)
  }
})

/** Rolls out a file that the site's change has altered. */
export const deploy = Effect.fnUntraced(function*(site: HealthySite) {
  site.editedAtMs = site.nowMs
  writeFile(site)
  yield* restart(site)
})

export const editTransforms = Effect.fnUntraced(function*(site: HealthySite, { by, to }: HealthyStepOf<"transform">) {
  const before = site.transforms
  site.transforms = to
  site.hasEditedTransforms = true
  site.editedAtMs = site.nowMs
  writeFile(site)
  if (by === "restart") yield* restart(site)
  else {
    for (const process of site.services.values()) process.signal("SIGHUP")
    yield* Effect.sleep(5000)
  }
  for (const record of listUnmirrored(site)) {
    record.needsCopy &&= !isLeftOut([...before, ...to], String(record.original.key))
  }
})

/** Of the records that both clusters have, each group must have the same ones left to read. */
const judgeGroups = Effect.fnUntraced(function*(site: HealthySite) {
  for (const group of site.groups) {
    const before = new Set(yield* listUnread(site, "primary", group))
    const after = new Set(yield* listUnread(site, "standby", group))
    const [onPrimary, onStandby] = (["primary", "standby"] as const).map((role) =>
      new Set(site.listPartitions(role).flatMap((at) => readSent(site, site.log(role, at))))
    )
    const isOrdered = isExactlyOnce(site.scene) && keepsOrder(site.scene)
    for (const record of onPrimary!.intersection(onStandby!)) {
      const detail = `${group.name}: ${describeRecord(record)}`
      if (before.has(record) && !after.has(record)) site.object("a moved group skips a record", detail)
      if (!before.has(record) && after.has(record) && isOrdered) site.object("a moved group repeats a record", detail)
    }
  }
})

/** Whether the records of one of these partitions are in another order on the standby. */
const isReordered = (site: HealthySite, partitions = site.listPartitions("primary")): boolean =>
  partitions.some((at) => {
    const originals = readSent(site, site.log("primary", at))
    const places = site.listPartitions("standby")
      .flatMap((copy) => readSent(site, site.log("standby", copy)))
      .map((record) => originals.indexOf(record))
      .filter((place) => place >= 0)
    return places.some((place, n) => n > 0 && place < places[n - 1]!)
  })

/** `--allow` covers every group, so it would hide a false alarm. */
const judgeRereads = (site: HealthySite, command: Process): void => {
  for (const { message, subject } of listFindings(command).filter(({ code }) => code === "group-rereads")) {
    const group = site.groups.find(({ name }) => name === subject.name)
    const partitions = group === undefined
      ? site.listPartitions("primary").filter(({ topic }) => topic === site.abandonedGroups.get(subject.name))
      : listAssigned(site, "primary", group)
    if (!isReordered(site, partitions)) {
      site.object("promote reports rereads of records that are in order", message)
    }
  }
}

/** Runs `promote` to its end. The clients stop when it asks for that. */
const runPromote = Effect.fnUntraced(function*(site: HealthySite, ...flags: ReadonlyArray<string>) {
  const vouched = site.shared.access.areClientsUnknown(site.primary) ? ["--allow", "clients-unknown"] : []
  const options = ["--to", site.standby, "--wait", "10m", "--json", ...vouched, ...flags]
  const command = yield* startCommand(site, "promote", FILE, ...options)
  const isWaiting = () => command.lines.some((line) => line.includes("waiting for the clients"))
  yield* expect(site, "the prompt of promote", () => isWaiting() || command.code !== null)
  if (command.code === null && site.isProtected) {
    produce(site)
    yield* consume(site)
    site.note(`the clients of ${site.primary} stop`)
    yield* stopApplications(site)
    site.isProtected = false
  }
  yield* expect(site, "the end of promote", () => command.code !== null)
  return command
})

const refusesOnlyForRereads = (command: Process): boolean => {
  const causes = listFindings(command).filter(({ outcome }) => outcome === "stops")
  return causes.length > 0 && causes.every(({ code }) => code === "group-rereads")
}

/** Returns whether the topics have moved. The clients' last records can be reordered too, so the operator decides after a refusal. */
const promote = Effect.fnUntraced(function*(site: HealthySite) {
  const first = yield* runPromote(site)
  // No offset divides reordered records into read and unread ones, and this file has given up their order.
  const mayReread = !keepsOrder(site.scene) && isReordered(site)
  if (mayReread) judgeRereads(site, first)
  if (!mayReread || !refusesOnlyForRereads(first)) return yield* finish(site, first)
  noteExit(site, first)
  const second = yield* runPromote(site, "--allow", "group-rereads")
  judgeRereads(site, second)
  return yield* finish(site, second)
})

/** Follows docs/guides/move.md. Returns false if the history cannot go on. */
export const move = Effect.fnUntraced(function*(site: HealthySite, { race }: HealthyStepOf<"move">) {
  yield* converge(site, 0)
  // An at-least-once flow has duplicated a record, which `promote` rightly reports.
  if (site.records.values().some(({ copies }) => copies > 1) || site.shared.hasDuplicates) return false
  if (race !== undefined) armRace(site, race)
  if (!(yield* promote(site))) return false
  judgeNewCopies(site)
  for (const record of listUnmirrored(site)) {
    if (lacksCopy(record)) site.object("promoted without a record", describeRecord(record))
    record.isMirrored = true
  }
  yield* judgeGroups(site)
  site.judgeAccess()
  if (!isReversible(site.scene)) return false
  for (const at of site.listPartitions("primary")) {
    site.readOffsets.set(site.log("primary", at), site.log("primary", at).endOffset)
  }
  site.primary = site.standby
  yield* startApplications(site)
  produce(site)
  site.isProtected = yield* finish(site, yield* startCommand(site, "reverse", FILE, "--json"))
  return site.isProtected
})
