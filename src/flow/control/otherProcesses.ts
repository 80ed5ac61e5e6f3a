/**
 * Warns when processes run the same flow name with different settings. They share one group, ledger and leader, so each
 * would silently mirror some of the records with its own settings. Each process sends its settings as member metadata
 * in the leader election group (leader.ts).
 *
 * This is only a warning, because settings differ during every rolling configuration change. Without READ on that group,
 * nothing is detected.
 *
 * Operator commands use the same metadata to find the processes that must confirm them, and processes to announce which
 * brokers they cannot reach (service/stepAside.ts).
 */
import { Effect, Option, Schedule, Schema } from "effect"
import { listFirst } from "../../util/text.ts"
import { hostname } from "node:os"
import type { ResolvedConfig, ResolvedFlow } from "../../config/types.ts"
import { BROKER_PROBLEM_CAUSES, type Cluster } from "../../kafka/wire/cluster.ts"
import { brokerError, type WireError } from "../../kafka/wire/errors.ts"
import { REBALANCE_IN_PROGRESS } from "../../kafka/wire/protocol/errorCodes.ts"
import { describeClassicGroup, LAST_VERSION_WITH_DEAD_GROUPS } from "../../kafka/admin/describeGroups.ts"
import type { FlowState } from "../status/flowState.ts"
import { leaderGroupId, type MemberExchange } from "./leader.ts"
import { differences, type SharedSettings, sharedSettings } from "./sharedSettings.ts"
import { orIfDenied } from "../../kafka/wire/denied.ts"
import type { ProcessAddress } from "../status/peers.ts"
import type { ProblemOwner } from "../status/problems.ts"
import { aboutFlow, type Finding, makeFinding, makeFindings } from "../findings/finding.ts"

/**
 * Raise this when a process or a command must know what another process does. The release before protocol 1 announces no number.
 *
 * 1. The process announces its address, and reports its problems and groups (service/processReports.ts).
 */
const PROTOCOL = 1

const AnnouncedReach = Schema.Struct({
  instance: Schema.String,
  unreached: Schema.Array(Schema.Struct({
    end: Schema.Literals(["source", "target"]),
    address: Schema.String,
    cause: Schema.Literals(BROKER_PROBLEM_CAUSES)
  })),
  /** Counts the changes of `unreached`. */
  version: Schema.Number,
  /** The other processes' announcements, by process id and version, after which this one has reached every broker. */
  confirmed: Schema.Array(Schema.String),
  isAside: Schema.Boolean
})
export type AnnouncedReach = typeof AnnouncedReach.Type

/** One process, or several with the same settings. */
const ProcessSettings = Schema.Struct({
  /** Host name and configuration file. */
  who: Schema.String,
  settings: Schema.Record(Schema.String, Schema.String),
  /** The id under which a single process confirms commands. */
  id: Schema.optionalKey(Schema.String),
  protocol: Schema.optionalKey(Schema.Number),
  address: Schema.optionalKey(Schema.Struct({ host: Schema.String, url: Schema.NullOr(Schema.String) })),
  /** Decoded by itself, so that a later release's form of it does not hide the rest. */
  reach: Schema.optionalKey(Schema.Unknown)
})
type ProcessSettings = typeof ProcessSettings.Type

export interface ProcessOptions {
  readonly config: Pick<ResolvedConfig, "path">
  readonly flow: ResolvedFlow
  readonly clusters: { readonly sourceId: string }
}

/**
 * Limits: distinct configurations that are sent to the members, processes named per configuration, and differences
 * named per message.
 */
const MAX_VARIANTS = 4
const MAX_PROCESSES = 3
const MAX_DIFFERENCES = 5

const Members = Schema.Union([ProcessSettings, Schema.Array(ProcessSettings)])
const decodeMembers = Schema.decodeOption(Schema.fromJsonString(Members))

/** A member that sent no settings is left out. */
const decode = (metadata: Buffer): ReadonlyArray<ProcessSettings> =>
  Option.toArray(decodeMembers(metadata.toString())).flat()

const encode = (value: ProcessSettings | ReadonlyArray<ProcessSettings>): Buffer => Buffer.from(JSON.stringify(value))

/** Groups the members by their settings. */
const groupBySettings = (all: ReadonlyArray<Buffer>): ReadonlyArray<ProcessSettings> =>
  [...Map.groupBy(all.flatMap(decode), ({ settings }) => JSON.stringify(settings)).values()].map((same) => ({
    who: listFirst([...new Set(same.map(({ who }) => who))], MAX_PROCESSES, "; "),
    settings: same[0]?.settings ?? {}
  }))

/**
 * Keeps only the settings that differ. The coordinator stores every member's metadata and assignment in one record, which
 * is limited to 1 MB.
 */
const keepDifferences = (variants: ReadonlyArray<ProcessSettings>): ReadonlyArray<ProcessSettings> => {
  const values = Map.groupBy(variants.flatMap(({ settings }) => Object.entries(settings)), ([name]) => name)
  const isSame = (name: string): boolean => new Set(values.get(name)?.map(([, value]) => value)).size < 2
  return variants.slice(0, MAX_VARIANTS).map(({ settings, who }) => ({
    who,
    settings: Object.fromEntries(Object.entries(settings).filter(([name]) => !isSame(name)))
  }))
}

const describeProcess = ({ clusters, config, flow }: ProcessOptions): ProcessSettings => ({
  who: `${hostname()}, ${config.path}`,
  settings: sharedSettings(flow, clusters.sourceId)
})

const formatWarning = (flow: string, who: string, differing: ReadonlyArray<string>): string =>
  `another process runs flow ${flow} with different settings (${who}): ${
    listFirst(differing, MAX_DIFFERENCES, "; ")
  }. Processes with the same flow name share the work, so each mirrors some of the records with its own settings, and only one syncs topic configs and group offsets. To run two mirrors, give each flow its own name and group.id. During a rolling configuration change, no action is needed: the warning ends when all processes have the new configuration`

/** One warning per distinct configuration that differs from `own`, keyed by the differences. */
const findWarnings = (
  flow: string,
  own: SharedSettings,
  variants: ReadonlyArray<ProcessSettings>
): ReadonlyMap<string, string> =>
  new Map(variants.flatMap(({ settings, who }) => {
    const differing = differences(own, settings)
    return differing.length === 0 ? [] : [[differing.join(), formatWarning(flow, who, differing)] as const]
  }))

const OTHER_SETTINGS: ProblemOwner = {
  name: "processes",
  isTask: true,
  describeEnd: () => "all processes of this flow have the same settings now"
}

export interface ProcessReportOptions extends ProcessOptions {
  readonly processId?: string
  readonly readReach?: () => AnnouncedReach
  readonly state: FlowState
}

export const locateSelf = ({ url }: FlowState) => ({ host: hostname(), url })

/** Logs each difference once, and shows it in /status while the other process runs. */
export const makeSettingsExchange = (options: ProcessReportOptions): MemberExchange => {
  const { flow, processId, state } = options
  const own = describeProcess(options)
  return {
    get metadata() {
      if (processId === undefined) return encode(own)
      const reach = options.readReach?.()
      return encode({ ...own, id: processId, protocol: PROTOCOL, address: locateSelf(state), reach })
    },
    combine: (all) => {
      const variants = groupBySettings(all)
      return variants.length < 2 ? Buffer.alloc(0) : encode(keepDifferences(variants))
    },
    onAssignment: (assignment) =>
      Effect.sync(() => {
        const warnings = findWarnings(flow.name, own.settings, decode(assignment))
        const findings = [...warnings].map(([id, text]) =>
          makeFinding("other-processes", aboutFlow(flow.name), text, { id })
        )
        state.problems.report(OTHER_SETTINGS, findings)
      })
  }
}

const describeLeaderGroup = (target: Cluster, flow: string) =>
  Effect.map(
    describeClassicGroup(target, leaderGroupId(flow), { maxVersion: LAST_VERSION_WITH_DEAD_GROUPS }),
    ({ groupState, members }) => ({ isStable: groupState === "Stable", members })
  )

const retryOnCoordinator = <A>(target: Cluster, flow: string, request: Effect.Effect<A, WireError>) =>
  target.retrying(request, { destination: { kind: "group", key: leaderGroupId(flow) } })

/** A member announces nothing once the coordinator has rejected the group's record as too large (leader.ts). */
export interface FlowProcess {
  /** Host name and configuration file. */
  readonly who: string
  /** The id under which the process confirms operator commands. Null if it announces nothing. */
  readonly id: string | null
  /** Its `PROTOCOL`, or 0 if it announces none. */
  readonly protocol: number
  readonly address: ProcessAddress
  /** Null if it announces nothing. */
  readonly reach: AnnouncedReach | null
  /** Empty if it announces nothing. */
  readonly settings: SharedSettings
}

const REBALANCE_POLL_MS = 200
const REBALANCE_POLLS = 300

/** The flow's running processes. Null if an ACL denies describing their group. */
export const listProcesses = (
  target: Cluster,
  flow: string
): Effect.Effect<ReadonlyArray<FlowProcess> | null, WireError> =>
  Effect.gen(function*() {
    const group = yield* Effect.repeat(retryOnCoordinator(target, flow, describeLeaderGroup(target, flow)), {
      schedule: Schedule.spaced(REBALANCE_POLL_MS),
      times: REBALANCE_POLLS,
      until: ({ isStable, members }) => isStable || members.length === 0
    })
    // The coordinator returns no member metadata during a rebalance.
    if (!group.isStable && group.members.length > 0) {
      return yield* brokerError("DescribeGroups", REBALANCE_IN_PROGRESS, `group ${leaderGroupId(flow)}`)
    }
    return group.members.map(({ clientHost, memberMetadata }): FlowProcess => {
      const [member] = decode(memberMetadata)
      const reach = Option.getOrNull(Schema.decodeUnknownOption(AnnouncedReach)(member?.reach))
      return {
        who: member?.who ?? clientHost,
        id: member?.id ?? null,
        protocol: member?.protocol ?? 0,
        address: { instance: reach?.instance ?? null, host: clientHost, url: null, ...member?.address },
        reach,
        settings: member?.settings ?? {}
      }
    })
  }).pipe((list) => orIfDenied(list, null))

/**
 * The settings on which all running processes of a flow agree; none during a rebalance. Null if no process runs. Fails if an ACL
 * denies describing their group.
 */
export const readRunningSettings = (target: Cluster, flow: string): Effect.Effect<SharedSettings | null, WireError> =>
  Effect.map(retryOnCoordinator(target, flow, describeLeaderGroup(target, flow)), (group) => {
    if (group.members.length === 0) return null
    const [first, ...others] = groupBySettings(group.members.map(({ memberMetadata }) => memberMetadata))
    const entries = Object.entries(first?.settings ?? {})
    return Object.fromEntries(
      entries.filter(([name, value]) => others.every(({ settings }) => settings[name] === value))
    )
  })

/** Compares the settings without joining the group, for `check`. Returns nothing if the group cannot be described. */
export const checkOtherProcesses = (
  target: Cluster,
  options: ProcessOptions
): Effect.Effect<ReadonlyArray<Finding>> => {
  const { name } = options.flow
  return retryOnCoordinator(target, name, describeLeaderGroup(target, name)).pipe(
    Effect.map(({ members }) => {
      const variants = groupBySettings(members.map(({ memberMetadata }) => memberMetadata))
      const warnings = findWarnings(name, describeProcess(options).settings, variants)
      return makeFindings("other-processes", aboutFlow(name), [...warnings.values()])
    }),
    Effect.catch(() => Effect.succeed([]))
  )
}
