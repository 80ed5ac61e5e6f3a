/**
 * Moves an application to or from a service as an operator would: `init`, `check`, `run` and `promote`, with the file as `init` wrote
 * it. The other cluster is Apache Kafka with ACLs.
 */
import { Deferred, Effect } from "effect"
import { parse } from "yaml"
import { decodeRecords } from "../../src/kafka/wire/batch/records.ts"
import { runInLoop } from "../drill/clusters.ts"
import { runAclCommand } from "../kit/embedded/aclCommand.ts"
import { offsetKey } from "../kit/embedded/model/groupOffsets.ts"
import { isReadable } from "../kit/embedded/model/partitionLog.ts"
import type { Scene } from "./scene.ts"
import { FILE, openSite, type Site, type SiteCluster } from "./site.ts"

export const ROLES = ["target", "source"] as const
export type Role = typeof ROLES[number]

export interface MoveOutcome {
  /** What `init` has printed, on one line. */
  readonly init: string
  readonly mode?: string
  readonly checkCode?: number | null
  /** As `status` reports it. */
  readonly guarantee?: string | null | undefined
  /** The target has each record once, and in order. */
  readonly isCopied?: boolean
  /** The codes of the problems that stop the first `promote`. */
  readonly stops?: ReadonlyArray<string>
  /** After a stop, that of a second `promote`, for which the operator has made the printed grants. */
  readonly promoteCode?: number | null
  /** On the target, the group goes on with the record that it would have read next. */
  readonly isGroupMoved?: boolean
  /** The target's ACLs let the applications read and write. Null if it has none, or if they decide nothing for its logins. */
  readonly hasAccess?: boolean | null
  readonly transcript: ReadonlyArray<string>
}

const TOPIC = "orders"
const PARTITIONS = [0, 1]
/** Long enough for a start that waits for a config to take effect. */
const START_TIMEOUT_MS = 120_000
const SYNC_MS = 7_000

const makeScene = (name: string, role: Role): Scene => ({
  seed: 1,
  site: { file: "migration", applications: ["assigns", "restricted"] },
  settings: {},
  ...role === "target" ? { source: "closed-acls", target: [name] } : { source: name, target: ["closed-acls"] },
  topics: [{ name: TOPIC, partitions: PARTITIONS.length, configs: { "retention.ms": "259200000" } }]
})

const readValues = ({ state }: SiteCluster, partition: number, from = 0): string => {
  const log = state.topics.get(TOPIC)?.partitions[partition]?.log
  return (log?.batches ?? []).filter((batch) => isReadable(log!, batch)).flatMap(({ view }) => decodeRecords(view))
    .filter(({ offset }) => offset >= from).map(({ value }) => value).join()
}

const isCopied = ({ east, west }: Site): boolean =>
  PARTITIONS.every((partition) => readValues(east, partition) === readValues(west, partition))

const readUnconsumed = (cluster: SiteCluster): string | null => {
  const committed = cluster.state.groups.get("billing")?.offsets.get(offsetKey(TOPIC, 0))
  return committed === undefined ? null : readValues(cluster, 0, committed.offset)
}

const ACCESS = [`billing READ topic ${TOPIC}`, "billing READ group billing", `shop WRITE topic ${TOPIC}`]

const hasAccess = ({ west: { acls, profiles } }: Site): boolean | null =>
  acls === null || profiles[0]?.acls?.exemptsLogin === true ? null : ACCESS.every((request) => acls.allows(request))

/** Makes the grants of a report's commands, if need be in the service's console. None of their arguments has a space. */
const followAclCommands = ({ west }: Site, report: string): void => {
  for (const [line] of report.matchAll(/kafka-acls\.sh .*/g)) {
    const [, ...args] = line.replaceAll("'", "").split(" ")
    runAclCommand({ west: west.acls! }, ["kafka-acls.sh", ...args])
  }
}

const move = Effect.fnUntraced(function*(site: Site) {
  const { east, transcript, west } = site
  const execute = Effect.fnUntraced(function*(...args: ReadonlyArray<string>) {
    const { code, out } = yield* site.execute(...args)
    transcript.push(out)
    return { code, out }
  })
  const awaitCopy = Effect.gen(function*() {
    for (let ms = 0; ms < START_TIMEOUT_MS && !isCopied(site); ms += 500) yield* Effect.sleep(500)
  })
  const isWritten = yield* site.writeFile
  const init = site.initOutput.replaceAll(/\s+/g, " ")
  if (!isWritten) return { init }
  // A source that lists its accounts under numbers gets their names on the target only through the mapping.
  const accounts = { "User:billing": "User:billing", "User:shop": "User:shop" }
  if (east.acls?.listedNames.size) site.configure({ "acls.principal.mapping": accounts })
  const check = yield* execute("check", FILE)
  const mirror = yield* site.start("run", FILE)
  yield* awaitCopy
  // By now the flow has changed the ACLs, which must not keep it from writing.
  yield* Effect.sleep(SYNC_MS)
  east.append(TOPIC, 0, [{ key: "later", value: "later" }])
  yield* awaitCopy
  const status = mirror.code === null ? yield* mirror.status ?? Effect.succeed(null) : null
  // A source without ACLs has none to copy, so the operator grants the access, and vouches for it with --allow.
  if (east.acls === null) west.acls?.add(...ACCESS.map((request) => `ALLOW ${request}`))
  const first = yield* execute("promote", FILE)
  if (first.code !== 0) followAclCommands(site, first.out)
  const allowed = east.acls === null ? ["--allow", "clients-unknown"] : []
  const last = first.code === 0 ? first : yield* execute("promote", FILE, ...allowed)
  mirror.signal("SIGTERM")
  yield* Deferred.await(mirror.exited)
  return {
    init,
    mode: parse(site.files.get(FILE)!).flows[0]["group.protocol"] as string,
    checkCode: check.code,
    guarantee: status?.flows[0]?.guarantee?.effective,
    isCopied: isCopied(site),
    stops: [...new Set(first.out.matchAll(/(?:problem|risk): \[([\w-]+)]/g).map(([, code]) => code!))],
    promoteCode: last.code,
    isGroupMoved: readUnconsumed(west) === readUnconsumed(east),
    hasAccess: hasAccess(site)
  }
})

export const runMove = (name: string, role: Role): Promise<MoveOutcome> =>
  runInLoop(
    1,
    Effect.gen(function*() {
      const site = yield* openSite(makeScene(name, role))
      return { ...yield* move(site), transcript: site.transcript }
    })
  )
