/** `onceover status`: fetches /status from a running service, and prints it once or until it is stopped. */
import { Effect, Exit, Option, Schedule, Schema } from "effect"
import { unescape } from "node:querystring"
import { REVERSE_SUFFIX } from "../config/flowSettings.ts"
import { ConfigError, problem } from "../config/problems.ts"
import type { ResolvedConfig } from "../config/types.ts"
import { partitionNameOf } from "../kafka/wire/partitionName.ts"
import { hasStrayUserInfo, HIDDEN, holdsSecret } from "../kafka/wire/settings.ts"
import { type FlowStatus, StatusDocument, type StatusInput, TOPIC_STATES } from "../metrics/status.ts"
import { hasCurrentLatency } from "../metrics/page/format.js"
import { compareFlows, findState, findTrouble, hasTopics, MAX_UNTABULATED } from "../metrics/page/overall.js"
import { escapeControls, escapeDocument, escapeStrings } from "../util/escapeControls.ts"
import { plainError } from "../util/plainError.ts"
import { pluralize } from "../util/plural.ts"
import { sum } from "../util/sum.ts"
import { formatMoment, listFirst } from "../util/text.ts"
import { ALL_OPTION, FLOW_OPTION, type Options, reject, suggest, UsageError } from "./arguments.ts"
import { inStep, showProgress } from "../commands/progress.ts"
import {
  type CommandIo,
  defineCommand,
  EXIT_OK,
  findAudience,
  loadFile,
  printError,
  reportFailure,
  type Screen,
  type WithAll
} from "./command.ts"
import { type Audience, type Detail, fitReport, listNames, renderTable, shortenLines, takeShown } from "./detail.ts"
import { describeMoved } from "./failoverLines.ts"
import { pointToReference, renderAdviceStatus, renderFindings } from "./findingLines.ts"
import { announceFlows, renderFlowTable } from "./flowTable.ts"
import { guaranteeLines } from "./guaranteeLines.ts"
import { announceFlow, renderSummary, renderSymptoms, renderWarnings } from "./summaryLines.ts"
import { indent } from "./table.ts"

type StatusAddress = { readonly url: URL } | { readonly file: string }
type StatusArgs = StatusAddress & { readonly json: boolean; readonly watch: boolean; readonly flow?: string }

const DEFAULT_URL = "http://127.0.0.1:8080"

const parseUrl = (text: string): URL | null => {
  const url = URL.parse(text.includes("://") ? text : `http://${text}`)
  return url !== null && /^https?:$/.test(url.protocol) && !hasStrayUserInfo(url) ? url : null
}

const parseStatusAddress = ({ has, text }: Options, [file, extra]: ReadonlyArray<string>): StatusAddress => {
  if (file !== undefined) {
    const isAddress = /:\/\/|:\d+$/.test(file) || holdsSecret(file)
    if (extra !== undefined || has("url") || isAddress) reject("status takes either one file or an address with --url")
    return { file }
  }
  const url = text("url") ?? DEFAULT_URL
  return { url: parseUrl(url) ?? reject(`--url is "${holdsSecret(url) ? HIDDEN : url}"; allowed: http://HOST:PORT`) }
}

export class StatusError extends plainError("StatusError") {}

const TIMEOUT_MS = 10_000

const REASONS: Readonly<Record<string, string>> = {
  ECONNREFUSED: "connection refused",
  ENOTFOUND: "unknown host",
  EHOSTUNREACH: "the host is unreachable",
  TimeoutError: `no response within ${TIMEOUT_MS / 1000} seconds`
}

const describeError = (error: unknown): string => {
  if (!(error instanceof Error)) return String(error)
  const cause = error.cause instanceof Error ? error.cause : error
  const code = "code" in cause ? String(cause.code) : cause.name
  return REASONS[code] ?? cause.message
}

/** A proxy may require basic authentication. fetch rejects credentials in the URL, and would quote them in its error. */
const toAuthHeader = ({ password, username }: URL): Readonly<Record<string, string>> =>
  username === "" && password === ""
    ? {}
    : { authorization: `Basic ${Buffer.from(`${unescape(username)}:${unescape(password)}`).toString("base64")}` }

const decode = Schema.decodeUnknownEffect(Schema.fromJsonString(StatusDocument))
const decodeService = Schema.decodeUnknownOption(
  Schema.fromJsonString(Schema.Struct({ service: StatusDocument.fields.service }))
)

const describeUnreadable = ({ href }: URL, text: string): string =>
  Option.match(decodeService(text), {
    onNone: () => `${href} did not return an onceover status document`,
    onSome: ({ service }) =>
      `${href} is served by onceover ${
        escapeControls(service.version)
      }, whose status this release cannot read. Run the status command of that release, or open its status page`
  })

/** The address at which this machine reaches the service of a file. Returns a message if the file does not determine one. */
const locateService = ({ http, path }: ResolvedConfig): URL | string => {
  if (http === null) return `${path} turns the HTTP server off; set http.listen and restart the service`
  // "::" accepts IPv4 too, and a container may have no ::1.
  const host = http.host === "0.0.0.0" || http.host === "::" ? "127.0.0.1" : http.host
  const url = http.port === 0 ? null : URL.parse(`http://${host.includes(":") ? `[${host}]` : host}:${http.port}`)
  return url ?? `${path} does not determine the service's address; pass the one that it logged with --url`
}

/** Fetches and decodes /status under `base`. */
export const fetchStatus = Effect.fnUntraced(function*(
  base: URL
): Effect.fn.Return<{ readonly text: string; readonly status: StatusDocument }, StatusError> {
  const url = new URL("status", base.pathname.endsWith("/") ? base : new URL(`${base.href.replace(/[?#].*$/, "")}/`))
  const login = toAuthHeader(url)
  url.username = ""
  url.password = ""
  const text = yield* Effect.tryPromise({
    try: async () => {
      const response = await fetch(url, {
        signal: AbortSignal.timeout(TIMEOUT_MS),
        headers: { accept: "application/json", ...login }
      })
      if (!response.ok) throw new Error(`the server responded with ${response.status} ${response.statusText}`)
      return response.text()
    },
    catch: (error) =>
      new StatusError({
        what: `cannot read ${url.href}: ${
          describeError(error)
        }. Start the service with onceover run, or pass its address with --url`
      })
  })
  const status = yield* decode(text).pipe(
    Effect.mapError(() => new StatusError({ what: describeUnreadable(url, text) }))
  )
  return { text, status }
})

type FetchedStatus = Effect.Success<ReturnType<typeof fetchStatus>>

/** Keeps a flow and its reverse flow. The text keeps the fields that only a later release knows. */
export const selectFlow =
  (name: string | undefined) => (fetched: FetchedStatus): Effect.Effect<FetchedStatus, StatusError> => {
    if (name === undefined) return Effect.succeed(fetched)
    const { status, text } = fetched
    const isSelected = (flow: { readonly name: string }) => flow.name === name || flow.name === name + REVERSE_SUFFIX
    if (!status.flows.some(isSelected)) {
      const names = status.flows.map((flow) => flow.name)
      const what = `the service runs no flow "${name}"; it runs ${listFirst(names, 10)}${suggest(name, names)}`
      return Effect.fail(new StatusError({ what }))
    }
    const raw = JSON.parse(text) as StatusInput
    return Effect.succeed({
      status: { ...status, flows: status.flows.filter(isSelected) },
      text: `${JSON.stringify({ ...raw, flows: raw.flows.filter(isSelected) }, null, 2)}\n`
    })
  }

// Each flow's details.

const number = (n: number | null): string => n === null ? "?" : Math.round(n).toLocaleString("en-US")

/** Low rates keep their decimals, so a slow flow is not shown as stalled. */
const rate = (n: number): string => n > 0 && n < 10 ? String(Number(n.toPrecision(2))) : number(n)

const seconds = (n: number | null): string =>
  n === null ? "?" : n < 1 ? `${Math.max(1, Math.round(n * 1000))} ms` : `${n < 60 ? n.toFixed(1) : number(n)} s`

type Partition = FlowStatus["partitions"][number]

/** The topics that are not in the state "mirroring". */
const listStopped = ({ topics }: FlowStatus): ReadonlyMap<string, string> =>
  new Map(topics.filter(({ state }) => state !== "mirroring").map(({ state, topic }) => [topic, state]))

const formatPartitionState = (
  stopped: ReadonlyMap<string, string>,
  { blockedIn, isUnknown, lastKnownLag, reason, state, topic }: Partition,
  detail: Detail
): string =>
  // In an outage, every partition has the reason that the summary gives.
  reason !== null && (detail === "full" || lastKnownLag === undefined)
    ? `${state}: ${reason}${blockedIn === undefined ? "" : ` (in instance ${blockedIn})`}`
    : state === "running"
    ? stopped.get(topic) ?? (lastKnownLag === undefined && isUnknown !== true ? state : "unknown")
    : state

const BLOCKED_RANK = 2 ** 48

/** An unknown lag is not healthy. In an outage, the last known lag counts, whichever process has the partition. */
const rankPartition = ({ lag, lastKnownLag, state }: Partition): number =>
  lastKnownLag === undefined ? (state === "blocked" ? BLOCKED_RANK : 0) + (lag ?? 0.5) : lastKnownLag + 0.5

const formatPartitions = (flow: FlowStatus, detail: Detail): string => {
  if (flow.partitions.length === 0) return "no partitions"
  const stopped = listStopped(flow)
  if (
    takeShown(flow.partitions, detail).length < flow.partitions.length &&
    flow.partitions.every(({ lastKnownLag }) => lastKnownLag === 0)
  ) {
    return `the lag of ${
      number(flow.partitions.length)
    } partitions is unknown, and was 0 when last known (--all lists them)`
  }
  return renderTable(flow.partitions.toSorted((a, b) => rankPartition(b) - rankPartition(a)), detail, {
    head: ["partition", "target topic", "position", "lag", "records/s", "latency", "state"],
    toRow: (p) => [
      partitionNameOf(p),
      p.targetTopic,
      number(p.position),
      p.lastKnownLag === undefined ? number(p.lag) : `was ${number(p.lastKnownLag)}`,
      rate(p.rate),
      hasCurrentLatency(p) || p.latencySeconds === null ? seconds(p.latencySeconds) : "-",
      formatPartitionState(stopped, p, detail)
    ],
    right: [2, 3, 4, 5],
    urgency: rankPartition,
    describeHealthy: (count) => `${pluralize(number(count), "partition has", "partitions have")} no lag`
  })
}

/** Summarizes a flow's rate and lag. The latency is that of its slowest active partition. */
const formatProgress = (flow: FlowStatus): string => {
  const latencies = flow.partitions.filter(hasCurrentLatency).flatMap((p) => p.latencySeconds ?? [])
  const latency = latencies.length === 0 ? "" : `, latency ${seconds(Math.max(...latencies))}`
  const age = (flow.lagSeconds ?? 0) > 0 ? ` (${seconds(flow.lagSeconds)})` : ""
  const lags = flow.partitions.flatMap((p) => p.lag ?? [])
  const lag = number(lags.length === 0 ? null : sum(lags))
  const unknown = lags.length === 0 ? 0 : flow.partitions.length - lags.length
  const caveat = unknown === 0 ? "" : `; the lag of ${pluralize(unknown, "more partition")} is unknown`
  return `${rate(sum(flow.partitions.map((p) => p.rate)))} records/s, lag ${lag}${age}${latency}${caveat}`
}

/** Lists the non-zero counts of records that were not mirrored normally. */
const formatExceptions = ({ totals }: FlowStatus): ReadonlyArray<string> => {
  const all: ReadonlyArray<readonly [number, string]> = [
    [totals.recordsRepaired, "repaired"],
    [totals.recordsSkipped - totals.loopsPrevented, "skipped"],
    [totals.loopsPrevented, "not sent back to the cluster that they came from"],
    [totals.deadLetters, "sent to the dead-letter topic"],
    [totals.sourceGapRecords, "deleted from the source before they were mirrored"]
  ]
  const some = all.filter(([n]) => n > 0).map(([n, what]) => `${number(n)} ${what}`)
  return some.length === 0 ? [] : [`records    ${some.join(", ")}`]
}

const formatTopicStates = ({ topics }: FlowStatus, detail: Detail): ReadonlyArray<string> =>
  TOPIC_STATES.flatMap((wanted) => {
    const names = topics.filter(({ state }) => state === wanted).map(({ topic }) => topic)
    return names.length === 0 ? [] : [`${wanted.padEnd(10)} ${listNames(names, detail)}`]
  })

const formatThrottling = ({ throttling = [] }: FlowStatus): ReadonlyArray<string> =>
  throttling.map(({ cluster, quota, seconds: total }) =>
    `throttled  ${cluster}: ${quota === null ? "not now" : `by ${quota}`}, ${seconds(total)} in total`
  )

const formatMasks = ({ masks = [] }: FlowStatus, detail: Detail): ReadonlyArray<string> =>
  shortenLines(
    masks.map(({ matches, records, topic, transform }) => {
      const counts = Object.entries(matches).map(([path, count]) => `${path} in ${number(count)}`)
      return `"${transform}" read ${pluralize(number(records), "record")} of ${topic}, and matched ${
        listNames(counts, detail)
      }`
    }),
    detail
  ).map((line) => `masks      ${line}`)

/** `isOutOfDate`: its offsets were all synced, but too long ago for its figures to hold. */
type JudgedGroup = FlowStatus["groups"][number] & { readonly isOutOfDate: boolean }

/** In /status, a group's `ready` covers only its offsets. The failover check may know of another obstacle. */
const judgeGroups = ({ failover, groups }: FlowStatus): ReadonlyArray<JudgedGroup> => {
  const stopped = new Set(
    failover?.findings.flatMap(({ outcome, subject }) =>
      outcome === "stops" && subject.kind === "group" ? [subject.name] : []
    )
  )
  return groups.map((one) => ({
    ...one,
    ready: one.ready && !stopped.has(one.group),
    isOutOfDate: !one.ready && Object.keys(one.partitions).join() === "synced"
  }))
}

const formatRereads = (
  { behindBelow, behindRecords, isBehindUnknown, isOutOfDate, partitions }: JudgedGroup
): string => {
  if (behindBelow !== undefined) return `under ${number(behindBelow)}`
  if (isBehindUnknown === true || Object.keys(partitions).length === 0) return "unknown"
  return isOutOfDate ? `was ${number(behindRecords)}` : number(behindRecords)
}

/** Groups that are not ready come first, and then those that would read the most again. */
const formatGroups = (groups: ReadonlyArray<JudgedGroup>, detail: Detail): ReadonlyArray<string> =>
  groups.length === 0 ? [] : [
    "",
    renderTable(
      groups.toSorted((a, b) => Number(a.ready) - Number(b.ready) || b.behindRecords - a.behindRecords),
      detail,
      {
        head: ["group", "ready to fail over", "records read again", "partitions"],
        toRow: (group) => [
          group.group,
          group.ready ? "yes" : group.isUnknown ? "unknown" : group.isOutOfDate ? "out of date" : "no",
          formatRereads(group),
          group.behindBelow !== undefined
            ? "all synced"
            : Object.entries(group.partitions).map(([state, count]) => `${number(count)} ${state}`).join(", ")
        ],
        right: [2],
        urgency: ({ behindRecords, ready }) => ready ? 0 : 1 + behindRecords,
        describeHealthy: (count) => `${pluralize(number(count), "group is", "groups are")} ready to fail over`
      }
    )
  ]

type Task = FlowStatus["control"][number]

/** The summary has a task's problems, and the failover check may have its notes. */
const listOwnReasons = ({ failover }: FlowStatus, { reasonDetails, state }: Task): ReadonlyArray<string> => {
  if (state === "problem") return []
  const shown = new Set(failover?.findings.map(({ message }) => message))
  return reasonDetails.filter(({ message }) => !shown.has(message)).map(renderAdviceStatus)
}

/** In a brief report, the tasks that report the same share a line. */
const formatControl = (flow: FlowStatus, detail: Detail): ReadonlyArray<string> => {
  const reports = flow.control.flatMap((one) => {
    const { task } = one
    const state = one.isUnknown ? "unknown" : one.state
    const reasons = shortenLines(listOwnReasons(flow, one), detail, 2)
    return (reasons.length === 0 ? [state] : reasons.map((reason) => `${state}: ${reason}`)).map((text) => ({
      task,
      text
    }))
  })
  const lines = Map.groupBy(
    reports,
    ({ task, text }) => detail === "brief" || text === "problem" || text === "unknown" ? text : `${task} ${text}`
  )
  return [...lines.values()].map((same) => `control    ${same.map(({ task }) => task).join(", ")}: ${same[0]?.text}`)
}

/** The summary has the verdict, and every finding that is not a note. */
const formatFailover = (flow: FlowStatus, detail: Detail): ReadonlyArray<string> => {
  const { failover } = flow
  if (!failover) return []
  const hasBegun = [...failover.topics, ...failover.groups].some(({ moved }) => moved)
  return [
    ...(hasBegun ? [`moved      ${describeMoved(failover)}`] : []),
    ...renderFindings(failover.findings.filter(({ severity }) => severity === "note"), detail, "forecast", flow)
  ]
}

const formatContact = ({ contacts, offline }: FlowStatus, wallMs: number): ReadonlyArray<string> => {
  if (offline === undefined) return []
  const at = contacts.find(({ cluster }) => cluster === offline.cluster)?.at ?? null
  const when = at === null
    ? "has not responded to this process"
    : `last responded at ${formatMoment(Date.parse(at), wallMs)}`
  return [`contact    "${offline.cluster}" ${when}`]
}

/** Nothing for a lone process. */
const formatProcesses = ({ processes }: FlowStatus, detail: Detail): ReadonlyArray<string> => {
  if (processes === null) return ["processes  unknown"]
  const lines = processes.map(({ host, instance, isSelf, url }) =>
    `${instance ?? "a process"} on ${host}${isSelf ? " (this process)" : ""}${url === null ? "" : `: ${url}`}`
  )
  return lines.length < 2 ? [] : [
    ...shortenLines(lines, detail).map((line) => `process    ${line}`),
    "scope      Latency and the totals are this process's own. The rest describes the whole flow."
  ]
}

const renderFlow = (flow: FlowStatus, detail: Detail, wallMs: number, isFirst: boolean): string => {
  const heading = `${flow.name}  ${flow.source} -> ${flow.target}`
  if (detail !== "full" && !isFirst && !hasTopics(flow) && flow.summary.causes.length === 0) {
    return `${heading}  has no topics in this direction`
  }
  const { since, state } = findState(flow)
  const lines = [
    ...renderSummary(flow.summary, detail, wallMs, flow.isFailoverDisabled),
    "",
    ...renderSymptoms(flow.summary, detail),
    ...renderWarnings(flow.summary, detail),
    `state      ${state}${since === undefined ? "" : ` (since ${since})`}`,
    ...formatContact(flow, wallMs),
    ...formatFailover(flow, detail),
    ...guaranteeLines(flow.guarantee, "not known yet"),
    `group      ${flow.mode}, ${pluralize(flow.lanes, "member")}`,
    `progress   ${formatProgress(flow)}`,
    ...formatTopicStates(flow, detail),
    ...formatThrottling(flow),
    `mirrored   ${pluralize(number(flow.totals.recordsMirrored), "record")}, ${
      number(flow.totals.bytesMirrored)
    } bytes`,
    `prevented  ${pluralize(number(flow.totals.duplicatesPrevented), "duplicate")}; transactions: ${
      number(flow.totals.transactionsCommitted)
    } committed, ${number(flow.totals.transactionsAborted)} aborted, ${number(flow.totals.transactionsFenced)} fenced`,
    ...formatExceptions(flow),
    ...formatMasks(flow, detail),
    ...formatControl(flow, detail),
    ...formatProcesses(flow, detail),
    ...formatGroups(judgeGroups(flow), detail),
    "",
    formatPartitions(flow, detail)
  ]
  return `${heading}\n${indent(lines.join("\n"))}`
}

/** One sentence for each flow that does not simply run, the worst first. */
const makeHeadlines = (flows: ReadonlyArray<FlowStatus>): ReadonlyArray<string> => {
  const lines = flows.flatMap(announceFlow)
  return lines.length === 0 ? ["Every flow is running."] : lines
}

/** What fits two screens. The worst flow's details take half of that. */
const TABLE_ROWS = 80

export const renderStatus = (document: StatusDocument, detail: Detail = "full"): string => {
  const { service, startedAt, uptimeSeconds } = document
  const wallMs = Date.parse(startedAt) + uptimeSeconds * 1000
  const flows = document.flows.map((flow) => escapeStrings({ ...flow })).toSorted(compareFlows)
  const hasTable = flows.length > MAX_UNTABULATED
  const notable = flows.filter((flow) => findTrouble(flow) !== undefined || flow.summary.lacksStandby === true)
  const detailed = hasTable && detail !== "full" ? notable.slice(0, 1) : flows
  const top = [
    ...hasTable ? announceFlows(flows) : makeHeadlines(flows),
    escapeStrings(`${service.name} ${service.version}, up for ${number(uptimeSeconds)} s`)
  ]
  const hint = pointToReference(detailed.flatMap(({ control, failover, summary }) => [
    ...summary.causes,
    ...failover?.findings ?? [],
    ...control.flatMap(({ reasonDetails }) => reasonDetails)
  ]))
  const sections = [
    top.join("\n"),
    ...hasTable ? [renderFlowTable(flows, wallMs, detail, detailed.length === 0 ? TABLE_ROWS : TABLE_ROWS / 2)] : [],
    ...detailed.map((flow, n) => renderFlow(flow, detail, wallMs, n === 0)),
    ...detailed.length < flows.length ? ["To see the details of a flow, add --flow NAME."] : [],
    ...hint
  ]
  return `${sections.join("\n\n")}\n`
}

// With --watch, the command redraws a terminal and restores it on exit. Otherwise it prints each status after the previous one. If the
// service does not respond, it prints the error and keeps polling, because the service may be restarting.

interface Outputs {
  readonly out: (text: string) => void
  readonly err: (text: string) => void
  /** null if standard output is not a terminal. */
  readonly screen: Screen | null
}

const POLL_INTERVAL = "2 seconds"

/** The size assumed for a terminal that reports none. */
const DEFAULT_SIZE = { rows: 24, columns: 80 }

const ENTER = "\u001b[?1049h\u001b[?25l"
const LEAVE = "\u001b[?25h\u001b[?1049l"
const HOME = "\u001b[H"
const END_OF_LINE = "\u001b[K"
const END_OF_SCREEN = "\u001b[J"

const colourize = (colour: number, text: string): string => `\u001b[${colour}m${text}\u001b[0m`
const COLOURS: Readonly<Record<string, number>> = { running: 32, blocked: 31, failed: 31, problem: 31 }
const colourOf = (state: string): number => COLOURS[state] ?? 33

/** Colours the state of a flow or partition. Truncate the line first, so that no escape sequence is cut. */
const paint = (line: string): string =>
  line
    .replace(
      /^( {2}state {6})((?:partly )?\w+)/,
      (_, head: string, state: string) => head + colourize(colourOf(state), state)
    )
    .replace(
      /^( {2}.* {2})(blocked|failed)(: |$)/,
      (_, head: string, state: string, tail: string) => head + colourize(colourOf(state), state) + tail
    )

/** Renders one full screen, truncated so that the terminal does not scroll. */
export const renderFrame = (text: string, screen: Screen): string => {
  const lines = text.trimEnd().split("\n")
  const rows = Math.max(2, screen.rows() || DEFAULT_SIZE.rows) - 1
  const columns = screen.columns() || DEFAULT_SIZE.columns
  const over = lines.length - rows
  const shown = over <= 0
    ? lines
    : [...lines.slice(0, rows - 1), `... ${over + 1} more lines; onceover status shows all`]
  const drawn = shown.map((line) => {
    const truncated = line.slice(0, columns)
    return (screen.colours ? paint(truncated) : truncated) + END_OF_LINE
  })
  return `${HOME}${drawn.join("\r\n")}\r\n${END_OF_SCREEN}`
}

/** Runs until it is interrupted. */
export const watchStatus = (
  fetch: Effect.Effect<{ readonly text: string; readonly status: StatusDocument }, StatusError>,
  json: boolean,
  { err, out, screen }: Outputs,
  audience: Audience = "pipe"
): Effect.Effect<never> => {
  const drawn = json ? null : screen
  const refresh = Effect.gen(function*() {
    const exit = yield* Effect.exit(fetch)
    if (Exit.isSuccess(exit)) {
      const { status } = exit.value
      if (json) out(`${escapeControls(JSON.stringify(JSON.parse(exit.value.text)))}\n`)
      else {
        const text = fitReport((detail) => renderStatus(status, detail), audience)
        out(drawn === null ? `${text}\n` : renderFrame(text, drawn))
      }
    } else {
      const errors = exit.cause.reasons.flatMap((reason) => reason._tag === "Fail" ? [reason.error.message] : [])
      const message = escapeControls(errors.join("; "))
      if (drawn === null) err(`onceover: ${message}\n`)
      else out(renderFrame(message, drawn))
    }
  })
  const watch = Effect.andThen(Effect.repeat(refresh, Schedule.spaced(POLL_INTERVAL)), Effect.never)
  return drawn === null ? watch : Effect.acquireUseRelease(
    Effect.sync(() => out(ENTER)),
    () => watch,
    () => Effect.sync(() => out(LEAVE))
  )
}

const INVALID_FILE =
  "a service that is running has not applied this file. To see its status, pass its address with --url, in place of the file"

const loadServiceFile = (file: string, io: CommandIo, flow?: string | null) =>
  Effect.mapError(
    loadFile(file, io, flow),
    (error) =>
      error instanceof ConfigError
        ? new ConfigError({ file, problems: [...error.problems, problem("", INVALID_FILE)] })
        : error
  )

const runStatus = Effect.fnUntraced(function*(args: WithAll<StatusArgs>, io: CommandIo) {
  const url = "url" in args ? args.url : locateService(yield* loadServiceFile(args.file, io, args.flow))
  if (typeof url === "string") return yield* new UsageError({ what: url })
  const audience = findAudience(args, io)
  const read = Effect.flatMap(fetchStatus(url), selectFlow(args.flow))
  if (args.watch) return yield* watchStatus(read, args.json, io, audience)
  const fetch = inStep("waiting for the service")(read)
  const exit = yield* Effect.exit(showProgress((line) => printError(io, line))(fetch))
  if (Exit.isFailure(exit)) return reportFailure(exit.cause, io)
  const { status: document, text } = exit.value
  io.out(args.json ? escapeDocument(text) : fitReport((detail) => renderStatus(document, detail), audience))
  return EXIT_OK
})

export const statusCommand = defineCommand({
  argument: "[FILE]",
  text: "show the live state of a running service",
  options: {
    url: { value: "URL", text: "the address of the service (default: that of FILE, or http://127.0.0.1:8080)" },
    flow: FLOW_OPTION,
    watch: { value: null, text: "refresh until Ctrl+C" },
    all: ALL_OPTION,
    json: { value: null, text: "print one JSON document; with --watch, one per line" }
  },
  parse: (options, positionals): StatusArgs => {
    const flow = options.text("flow")
    return {
      ...parseStatusAddress(options, positionals),
      json: options.has("json"),
      watch: options.has("watch"),
      ...flow !== null && { flow }
    }
  },
  run: runStatus
})
