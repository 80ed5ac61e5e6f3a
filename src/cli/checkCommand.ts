/** `onceover check`, also with `--sample` and `--print-acls`. */
import { formatWords } from "../flow/findings/commandText.ts"
import { Effect } from "effect"
import { describeMissingAcl } from "../sync/acls/missingAcls.ts"
import type { CheckReport } from "../commands/check/check.ts"
import type {
  DecodedPart,
  SampledBytes,
  SampledContent,
  SampledRecord
} from "../commands/session/preview/sampledRecord.ts"
import { readOffsetStores } from "../config/mm2/offsetStores.ts"
import type { ResolvedConfig } from "../config/types.ts"
import { listTargetNames } from "../mirror/transforms/routed.ts"
import { pluralize } from "../util/plural.ts"
import { ALL_OPTION, FLOW_OPTION, JSON_OPTION, type Options, parseFile, reject } from "./arguments.ts"
import { type CommandIo, defineCommand, EXIT_OK, loadFile, printResult, runReporter } from "./command.ts"
import { type Detail, layOutReport, shortenLines, takeShown } from "./detail.ts"
import { renderReadiness } from "./failoverLines.ts"
import { countStopping, pointToReference, renderFindings } from "./findingLines.ts"
import { guaranteeLines } from "./guaranteeLines.ts"
import { indent, table } from "./table.ts"
import { listStopping } from "../flow/findings/policy.ts"
import { kafkaError } from "../kafka/wire/protocol/kafkaErrors.ts"

export interface CheckArgs {
  readonly file: string
  readonly json: boolean
  readonly flow?: string
  readonly sample?: number
  readonly printsAcls?: true
}

const parseCheck = ({ has, read, text }: Options, positionals: ReadonlyArray<string>): CheckArgs => {
  const flow = text("flow")
  const args = { file: parseFile("check", positionals), json: has("json"), ...flow !== null && { flow } }
  const sample = read(
    "sample",
    "a number of records from 1 to 9999",
    (given) => /^[1-9]\d{0,3}$/.test(given) ? Number(given) : null
  )
  if (sample === null) return has("print-acls") ? { ...args, printsAcls: true } : args
  return has("print-acls") ? reject("--sample cannot be combined with --print-acls") : { ...args, sample }
}

const MAX_LENGTH = 2_000

const formatField = (bytes: SampledBytes, decoded?: DecodedPart): string => {
  if (bytes === null) return "(null)"
  const raw = typeof bytes === "string" ? bytes : `(base64) ${bytes.base64}`
  const text = decoded === undefined ? raw : `(${decoded.format}) ${decoded.json}`
  return text.length > MAX_LENGTH ? `${text.slice(0, MAX_LENGTH)}... (--json has all of it)` : text
}

const formatContent = (
  label: string,
  { decodedKey, decodedValue, headers, key, timestamp, topic, value }: SampledContent
): ReadonlyArray<string> =>
  [
    `topic ${topic}, timestamp ${timestamp}, key ${formatField(key, decodedKey)}`,
    ...headers.map((header) => `header ${header.key}: ${formatField(header.value)}`),
    `value ${formatField(value, decodedValue)}`
  ].map((line, n) => `  ${(n === 0 ? label : "").padEnd(8)}${line}`)

const renderSamples = (samples: ReadonlyArray<SampledRecord>): ReadonlyArray<string> =>
  samples.length === 0 ?
    ["", "no record was found to sample"] :
    samples.flatMap(({ after, before, error, isBeforeStart, offset, partition, whyUntranslated }) => [
      "",
      `${before.topic}-${partition} offset ${offset}${isBeforeStart ? " (the flow would start after it)" : ""}`,
      ...formatContent("before", before),
      ...after === null ? [`  after   ${error ?? "dropped"}`] : formatContent("after", after),
      ...whyUntranslated === undefined ? [] : [`  note    ${whyUntranslated}`]
    ])

type Flow = CheckReport["flows"][number]
type Cluster = CheckReport["clusters"][number]

const clusterRow = (cluster: Cluster): ReadonlyArray<string> => [
  cluster.alias,
  cluster.clusterId ?? "unreachable",
  String(cluster.brokers),
  cluster.reason ?? Object.entries(cluster.features).map(([name, level]) => `${name}=${level}`).join(" ")
]

const renderTopics = ({ topics }: Flow, detail: Detail): string => {
  if (topics.length === 0) return "no topics to show"
  if (takeShown(topics, detail).length < topics.length) {
    const partitions = pluralize(topics.reduce((sum, topic) => sum + topic.partitions, 0), "partition")
    const missing = topics.filter(({ exists }) => !exists).length
    return `${topics.length} topics with ${partitions}; ${pluralize(missing, "topic")} to be created (--all lists them)`
  }
  const hasTransforms = topics.some(({ transforms }) => transforms !== undefined)
  return table(
    ["topic", "target topic", "partitions", ...hasTransforms ? ["transforms"] : [], ""],
    topics.map((topic) => [
      topic.source,
      listTargetNames(topic).join(" or "),
      String(topic.partitions),
      ...hasTransforms ? [topic.transforms?.join(", ") || "none"] : [],
      topic.exists ? "" : "to be created"
    ]),
    new Set([2])
  )
}

/** A denied request can end the check before it lists the missing ACLs. */
const lacksAcls = ({ rights, runFindings }: Flow): boolean =>
  rights.length > 0 ||
  listStopping(runFindings).some(({ cause, code }) =>
    code === "acl-missing" ||
    (cause?.errorCode !== undefined && kafkaError(cause.errorCode).class === "authorization")
  )

const adviseOnAcls = (flow: Flow): ReadonlyArray<string> => {
  if (!lacksAcls(flow)) return []
  const removals = new Set(flow.rights.flatMap((one) => one.removals ?? []).map((command) => formatWords(command)))
  const grant = "to get every grant at once, run this command with --print-acls"
  if (removals.size === 0) return [`${grant}. Also remove any DENY for the mirror`]
  const remove = ["no ALLOW overrides a DENY. To remove the DENYs, run:", ...removals].join(`\n${" ".repeat(13)}`)
  return flow.rights.every((one) => one.removals !== undefined) ? [remove] : [remove, grant]
}

const renderFailover = (flow: Flow, detail: Detail): ReadonlyArray<string> => {
  if (flow.findingDetails === undefined) return []
  return flow.isFailoverDisabled === true
    ? renderFindings(flow.findingDetails, detail, "own", flow)
    : renderReadiness(flow.findingDetails, detail, flow)
}

const renderFlow = (flow: Flow, detail: Detail): string => {
  const labelLines = (label: string, texts: ReadonlyArray<string>) =>
    shortenLines(texts, detail).map((text) => `${label.padEnd(10)} ${text}`)
  const verdict = !flow.enabled
    ? "is disabled"
    : listStopping(flow.runFindings).length === 0
    ? "would run"
    : "would not run"
  const lines = [
    `group      ${flow.groupId} (${flow.mode})`,
    ...guaranteeLines(flow.guarantee, "none"),
    ...renderFindings(flow.runFindings, detail, "own", flow),
    ...labelLines("ACL", flow.rights.map(describeMissingAcl)),
    ...labelLines("ACL", adviseOnAcls(flow)),
    ...labelLines("change", flow.changes),
    ...renderFailover(flow, detail),
    "",
    renderTopics(flow, detail),
    ...(flow.routingTransforms ?? []).map((name) =>
      `transform ${name} runs your code, which may choose other target topics`
    ),
    ...(flow.samples === undefined ? [] : renderSamples(flow.samples))
  ]
  return `${flow.name}  ${flow.source} -> ${flow.target}  ${verdict}\n${indent(lines.join("\n"))}`
}

const summarize = ({ flows, ok }: CheckReport, detail: Detail): string => {
  if (!flows.some(({ enabled }) => enabled)) return "No flow is enabled, so run would not start."
  if (!ok) return `Not every flow would run. Fix the problems ${detail === "brief" ? "below" : "above"}.`
  const verdict = flows.every(({ enabled }) => enabled) ? "Every flow would run." : "Every enabled flow would run."
  const stopping = countStopping(flows)
  if (stopping !== "") {
    return `${verdict} A failover would stop for ${stopping} ${detail === "brief" ? "below" : "above"}.`
  }
  return detail === "brief"
    ? `${verdict}\nRead any findings below. If the service is not running yet, start it with onceover run.`
    : verdict
}

export const renderCheck = (report: CheckReport, detail: Detail = "full"): string => {
  const clusters = table(["cluster", "id", "brokers", "features"], report.clusters.map(clusterRow), new Set([2]))
  const flows = report.flows.map((flow) => renderFlow(flow, detail))
  const hint = pointToReference(
    report.flows.flatMap(({ findingDetails = [], runFindings }) => [...runFindings, ...findingDetails])
  )
  return layOutReport(summarize(report, detail), [clusters, ...flows, ...hint], detail)
}

const load = async () => ({ checkService: (await import("../commands/check/check.ts")).checkService })

const check = Effect.fnUntraced(
  function*(
    { checkService }: Awaited<ReturnType<typeof load>>,
    config: ResolvedConfig,
    { flow, sample }: CheckArgs
  ) {
    for (const warning of [...config.warnings, ...config.consumerChanges ?? []]) yield* Effect.logWarning(warning)
    const offsetStores = yield* readOffsetStores(config.path, config.flows)
    return yield* checkService(config, { checksFailover: true, flow: flow ?? null, offsetStores, sample })
  }
)

const printAcls = Effect.fnUntraced(function*({ file, flow, json }: CheckArgs, io: CommandIo) {
  const { planGrants, renderGrants } = yield* Effect.promise(() => import("../commands/check/printAcls.ts"))
  const config = yield* loadFile(file, io, flow)
  const stores = yield* readOffsetStores(file, config.flows)
  printResult(io, json, planGrants(config, stores, flow), renderGrants)
  return EXIT_OK
})

export const checkCommand = defineCommand({
  argument: "FILE",
  text: "test the file against the clusters; mirrors nothing",
  options: {
    flow: FLOW_OPTION,
    "print-acls": { value: null, text: "only print the commands that grant the mirror its ACLs; needs no cluster" },
    sample: { value: "N", text: "show N records of each flow before and after its transforms" },
    all: ALL_OPTION,
    json: JSON_OPTION
  },
  parse: parseCheck,
  load,
  run: (args, io) =>
    args.printsAcls === true ?
      printAcls(args, io) :
      runReporter({ ...args, request: { flow: args.flow ?? null } }, io, {
        usesLogLevel: true,
        execute: (code, config) => check(code, config, args),
        render: renderCheck,
        chooseAudience: (usual) => args.sample === undefined ? usual : "all",
        isOk: ({ ok }) => ok
      })
})
