/** `onceover init`: composes a first file that fits two clusters and a purpose. Changes nothing on the clusters. */
import { Effect, Schema } from "effect"
import { createHash } from "node:crypto"
import { parseFileText } from "../../config/load.ts"
import { type ConfigProblem, locateProblem, renderProblem } from "../../config/problems.ts"
import type { Environment } from "../../config/references.ts"
import type { ResolvedConfig, ResolvedFlow } from "../../config/types.ts"
import { checkGroupRead } from "../../kafka/admin/authorizedOperations.ts"
import { leaderGroupId } from "../../flow/control/leader.ts"
import type { FlowClusters } from "../../flow/connect.ts"
import { shareClusters } from "../../flow/sharedClusters.ts"
import { makeFileFilter } from "../../topics/naming.ts"
import { sum } from "../../util/sum.ts"
import {
  chooseAccess,
  chooseHeader,
  chooseMode,
  warnOfClients,
  warnOfFailback,
  warnOfFallback,
  warnOfTransactions
} from "./choices.ts"
import { referToClientFile } from "./clientFile.ts"
import { excludeGroups, excludeTopics, findExclusions, isPlatformTopic, warnOfNamedTopics } from "./exclusions.ts"
import {
  type FilePart,
  type FirstFile,
  type Line,
  NO_PART,
  type Purpose,
  renderFirstFile,
  toPattern
} from "./firstFile.ts"
import type { OpenError, RequirementsUnmet, Unavailable } from "../../flow/errors.ts"
import { findUnmetRequirements, toRequirementsError } from "../../flow/requirements.ts"
import { inStep } from "../progress.ts"
import { warnOfAbsentTopics, warnOfUnexamined, warnOfUnselected } from "./topicWarnings.ts"
import { requireKnown } from "../../flow/findings/observed.ts"
import { connectForPreview } from "../session/flowSession.ts"
import { readDraftMapping } from "../session/read/draftMapping.ts"
import { checkStateLimits } from "../session/preview/checkStateLimits.ts"
import { existsSync } from "node:fs"
import { dirname, relative, resolve } from "node:path"
import { fileURLToPath, pathToFileURL } from "node:url"
import { readGuarantee } from "../session/read/flowParts.ts"

// The comment that points an editor to the JSON Schema of this installation.

const INSTALLED_SCHEMA = fileURLToPath(new URL("../../../onceover.schema.json", import.meta.url))

/**
 * Returns the first line of the file at `out`, or "" if the installation has no schema, as in the container image.
 * A schema below the file's directory gets a relative path, which stays valid in other checkouts of that directory.
 */
export const referToSchema = (out: string, schema = INSTALLED_SCHEMA): string => {
  if (!existsSync(schema)) return ""
  const path = relative(dirname(resolve(out)), schema)
  // The language server reads the location only up to the first space, so an unusual path is written as a URL.
  const isPortable = !path.startsWith("../") && /^[\w./@+-]+$/.test(path)
  return `# yaml-language-server: $schema=${isPortable ? `./${path}` : pathToFileURL(schema).href}\n`
}

export interface InitRequest {
  readonly purpose: Purpose
  readonly out: string
  readonly source: InitCluster
  readonly target: InitCluster
  /** null: every topic. */
  readonly topics: ReadonlyArray<string> | null
  /** Default: translated. */
  readonly offsets?: "translated" | "equal" | undefined
}

interface InitCluster {
  readonly address: string
  /** null: a default that fits the purpose. */
  readonly alias: string | null
  /** The path of a client.properties. */
  readonly properties: string | null
}

export interface InitReport {
  readonly yaml: string
  readonly mode: string
  /** Why that mode was chosen, as a sentence. */
  readonly modeReason: string
  /** The mirror lacks ACLs, so it may not see all topics yet. The file stays valid once it has them. */
  readonly needsGrants: boolean
  /** The source topics that the file mirrors now. */
  readonly topics: ReadonlyArray<string>
  readonly warnings: ReadonlyArray<string>
}

/** Takes a warning that may explain a failure, and so cannot wait for the report. */
type OnWarning = (message: string) => void

/** An argument or a client.properties is invalid. Exit code 2. */
export class InitArgumentError extends Schema.TaggedError<InitArgumentError>()("InitArgumentError", {
  message: Schema.String
}) {}

const SAME_NAMES: Line = [
  "replication.policy",
  "identity",
  "Topics keep their names, so clients change only their address."
]

const DEBEZIUM: Line = [
  "failover.debezium.enabled",
  true,
  "promote appends an empty record to each Debezium schema history, without which Debezium cannot recover it."
]

const EQUAL_OFFSETS: Line = [
  "offsets",
  "equal",
  "Records keep their offsets, so stored offsets and checkpoints stay valid. onceover reverse cannot mirror such a flow back."
]

const PAST_GAPS: Line = [
  "on.source.gap",
  "continue",
  "If retention deletes records before they are mirrored, the flow reports that and keeps running."
]

const TEMPLATES = {
  migration: {
    aliases: ["old", "new"],
    header:
      "Moves applications to a new cluster. Once the mirror has caught up, stop the clients and run onceover promote.",
    flow: [SAME_NAMES, DEBEZIUM]
  },
  recovery: {
    aliases: ["primary", "standby"],
    header:
      "Keeps a standby cluster. If the source is lost, run onceover promote --force, so keep this file outside its site.",
    flow: [SAME_NAMES, DEBEZIUM]
  },
  aggregation: {
    aliases: ["site", "central"],
    header:
      "Collects topics on a central cluster as ALIAS.TOPIC. Give each source its own alias, before the first run.",
    flow: [["failover.enabled", false, "The source's applications stay there, so neither groups nor ACLs are synced."]]
  }
} as const satisfies Record<Purpose, { aliases: unknown; header: string; flow: ReadonlyArray<Line> }>

const shortHash = (text: string): string => createHash("sha256").update(text).digest("hex").slice(0, 6)

/** A cluster's part of the file. */
interface ClusterPart extends FilePart {
  /** Describes a problem of one of its keys by the option that gave the value, because the file does not exist yet. */
  readonly describe: (problem: ConfigProblem) => string
}

const readCluster = Effect.fnUntraced(function*(
  request: InitRequest,
  end: "source" | "target",
  onWarning: OnWarning
): Effect.fn.Return<ClusterPart, InitArgumentError> {
  const { address, properties } = request[end]
  const addressLine: Line = ["bootstrap.servers", address]
  const describeAddress = (problem: ConfigProblem): string => renderProblem({ ...problem, path: `--${end}` })
  if (properties === null) return { lines: [addressLine], warnings: [], describe: describeAddress }
  const option = `--${end}-config ${properties}`
  const { lineNumbers, lines, lookalikes, unused } = yield* Effect.mapError(
    referToClientFile(properties, request.out),
    (what) => new InitArgumentError({ message: `${option} ${what}` })
  )
  for (const lookalike of lookalikes) onWarning(locateProblem(option, lookalike))
  return {
    lines: [addressLine, ...lines],
    warnings: unused.length === 0 ? [] : [`${option} has settings that are not used: ${unused.join("; ")}`],
    describe: (problem) =>
      problem.path === addressLine[0]
        ? describeAddress(problem)
        : locateProblem(option, { ...problem, line: lineNumbers.get(problem.path) ?? null })
  }
})

interface Draft {
  readonly config: ResolvedConfig
  readonly flow: ResolvedFlow
}

/** Loads the file as `run` will. `parts` are in the order of its clusters. */
const loadDraft = (file: FirstFile, parts: ReadonlyArray<ClusterPart>, { out }: InitRequest, env: Environment) => {
  // One alias may be the start of the other, so the longer one is tried first.
  const sections = file.clusters.map(([alias], n) => ({ prefix: `clusters.${alias}.`, part: parts[n] }))
    .sort((a, b) => b.prefix.length - a.prefix.length)
  const describe = (problem: ConfigProblem): string => {
    const section = sections.find(({ prefix }) => problem.path.startsWith(prefix))
    return section?.part?.describe({ ...problem, path: problem.path.slice(section.prefix.length) }) ??
      renderProblem(problem)
  }
  return parseFileText(renderFirstFile(file), env, out).pipe(
    Effect.map((config): Draft => ({ config, flow: config.flows[0] as ResolvedFlow })),
    Effect.mapError(({ problems }) => new InitArgumentError({ message: problems.map(describe).join("\n") }))
  )
}

/** Fails if no file can work. The other unmet requirements decide the mode, or are left to the operator. */
const checkRequirements = Effect.fnUntraced(function*({ config, flow }: Draft, clusters: FlowClusters) {
  const unmet = yield* findUnmetRequirements(config, flow, clusters)
  if (unmet.every(({ feature }) => feature !== null)) return unmet
  return yield* toRequirementsError(unmet.filter(({ feature }) => feature !== "share-mode"))
})

/** Precedes everything that reads the flow's group, because the source may lack the requests of the default mode. */
const fitMode = Effect.fnUntraced(
  function*(draft: Draft, clusters: FlowClusters) {
    const { config, flow } = draft
    const { source } = clusters
    const unmet = yield* checkRequirements(draft, clusters)
    const isSourceClosed = (yield* checkGroupRead(source, flow.groupId)) !== null
    const isSelected = makeFileFilter(config, flow)
    const topics = (yield* source.retrying(source.allTopics))
      .filter(({ name }) => isSelected(name) && !isPlatformTopic(name))
    const partitions = sum(topics.map((topic) => topic.partitions.length))
    const session = { ...draft, clusters: Effect.succeed(clusters) }
    const { barred, warnings } = yield* checkStateLimits(session, unmet.length === 0)
    const view = { needsGrants: isSourceClosed, partitions, unmet, barred }
    return { isSourceClosed, stateWarnings: warnings, ...yield* chooseMode(clusters, flow, view) }
  },
  inStep("choosing the mode")
)

/** Makes the other decisions that depend on the clusters. The draft has its mode. */
const fitToClusters = Effect.fnUntraced(
  function*(
    draft: Draft,
    clusters: FlowClusters,
    named: InitRequest["topics"],
    { isSourceClosed, stateWarnings }: {
      readonly isSourceClosed: boolean
      readonly stateWarnings: ReadonlyArray<string>
    }
  ) {
    const { config, flow } = draft
    const { source, target } = clusters
    const unmet = yield* checkRequirements(draft, clusters)
    const session = { ...draft, clusters: Effect.succeed(clusters) }
    const { isDenied, mapping } = yield* readDraftMapping(config, flow, clusters)
    const selected = [...mapping.found, ...mapping.unclaimed].map(({ topic }) => topic)
      .sort((a, b) => a.source < b.source ? -1 : 1)
    const names = selected.map((topic) => topic.source)
    const exclusions = yield* findExclusions(target, flow, selected, mapping)
    const excluded = new Set(named === null ? exclusions.flatMap((exclusion) => exclusion.topics) : [])
    const needsGrants = isSourceClosed || isDenied || (yield* checkGroupRead(target, leaderGroupId(flow.name))) !== null
    const mirrored = names.filter((name) => !excluded.has(name))
    const parts: ReadonlyArray<FilePart> = [
      named === null ? excludeTopics(flow, exclusions) : warnOfNamedTopics(exclusions),
      warnOfUnexamined(mapping),
      warnOfUnselected(named, names, mapping),
      isSourceClosed ? NO_PART : warnOfAbsentTopics(named, names, mapping, source.principal),
      yield* excludeGroups(source, flow),
      warnOfTransactions(unmet),
      isSourceClosed ? NO_PART : yield* warnOfClients(source, flow, mirrored),
      warnOfFallback(yield* readGuarantee(session), needsGrants),
      { lines: [], warnings: stateWarnings },
      yield* chooseHeader(clusters, flow, names),
      yield* warnOfFailback(source, flow),
      yield* chooseAccess(flow, clusters)
    ]
    return { needsGrants, parts, topics: mirrored }
  },
  inStep("examining the clusters")
)

const compose = Effect.fnUntraced(function*(request: InitRequest, env: Environment, onWarning: OnWarning) {
  const template = TEMPLATES[request.purpose]
  const settings = [
    yield* readCluster(request, "source", onWarning),
    yield* readCluster(request, "target", onWarning)
  ] as const
  const target = request.target.alias ?? template.aliases[1]
  const isEqual = request.offsets === "equal"
  const draft = (source: string, ...lines: ReadonlyArray<Line>): FirstFile => ({
    header: template.header,
    clusters: [[source, settings[0].lines], [target, settings[1].lines]],
    flow: [
      ["source", source],
      ["target", target],
      ...template.flow,
      isEqual ? EQUAL_OFFSETS : PAST_GAPS,
      ...lines
    ]
  })
  const alias = request.source.alias ?? template.aliases[0]
  if (alias === target) {
    return yield* new InitArgumentError({ message: `both clusters have the alias "${alias}"; pass two different ones` })
  }
  const first = yield* loadDraft(draft(alias), settings, request, env)
  const clusters = yield* Effect.flatMap(connectForPreview(first), requireKnown)
  // Files for other clusters, topics or offsets must not get the same topic prefix, internal topics or group.
  const source = request.purpose === "aggregation"
    ? request.source.alias ?? `${alias}-${shortHash(clusters.sourceId)}`
    : alias
  const scope = [
    clusters.sourceId,
    clusters.targetId,
    ...request.topics?.toSorted() ?? [],
    ...isEqual ? ["offsets=equal"] : []
  ]
  const name = `${source}-to-${target}-${shortHash(scope.join(" "))}`
  const identity: ReadonlyArray<Line> = [
    ["name", name, "The flow's progress is stored under these two names: keep them once it has run."],
    ["group.id", `onceover-${name}`],
    ["topics", request.topics?.map(toPattern) ?? [".*"], "Regular expressions on the whole name."]
  ]
  const withoutMode = yield* loadDraft(draft(source, ...identity), settings, request, env)
  const { mode, reason: modeReason, ...known } = yield* fitMode(withoutMode, clusters)
  const chosen: ReadonlyArray<Line> = [...identity, ["group.protocol", mode, modeReason]]
  const withMode = yield* loadDraft(draft(source, ...chosen), settings, request, env)
  const { needsGrants, parts, topics } = yield* fitToClusters(withMode, clusters, request.topics, known)
  return {
    yaml: referToSchema(request.out) +
      renderFirstFile(draft(source, ...chosen, ...parts.flatMap(({ lines }) => lines))),
    mode,
    modeReason,
    needsGrants,
    topics,
    warnings: [...settings, ...parts].flatMap(({ warnings }) => warnings)
  } satisfies InitReport
})

export const composeFirstFile = (
  request: InitRequest,
  env: Environment,
  onWarning: OnWarning = () => {}
): Effect.Effect<InitReport, OpenError | RequirementsUnmet | Unavailable | InitArgumentError> =>
  shareClusters(Effect.scoped(compose(request, env, onWarning)))
