/** `onceover init`: composes a first file that fits two clusters and a purpose. Changes nothing on the clusters. */
import { Effect, Schema } from "effect"
import { createHash } from "node:crypto"
import { SAFE_REPLICAS } from "../../admin/createTopics.ts"
import { describeBrokerConfigs } from "../../admin/describeConfigs.ts"
import { findTopics } from "../../admin/findTopics.ts"
import { findTopic } from "../../admin/internalTopic.ts"
import { endOffsets, startOffsets, toPartitionCounts, toTopicLogs } from "../../admin/listOffsets.ts"
import { parseConfig } from "../../config/load.ts"
import { renderProblem } from "../../config/problems.ts"
import type { Environment } from "../../config/references.ts"
import type { ResolvedFlow } from "../../config/types.ts"
import { connectFlow, type FlowClusters } from "../../mirror/connect.ts"
import { controlTopicName } from "../../mirror/control/controlLog.ts"
import { shareGroupConfigs } from "../../mirror/ledger/start/prepareShareGroup.ts"
import { shareClusters } from "../../mirror/sharedClusters.ts"
import { readTopicMapping } from "../../mirror/topics/readMapping.ts"
import type { MirroredTopic } from "../../mirror/topics/selectTopics.ts"
import { prepareGroup } from "../../share/groupConfig.ts"
import { listTopics } from "../../util/plural.ts"
import type { Cluster } from "../../wire/cluster.ts"
import { partitionNames } from "../../wire/partitionName.ts"
import { referToCredentials } from "./credentials.ts"
import { type FirstFile, type Line, type Purpose, renderFirstFile } from "./firstFile.ts"

export interface InitRequest {
  readonly purpose: Purpose
  readonly out: string
  readonly source: InitCluster
  readonly target: InitCluster
  /** null: every topic. */
  readonly topics: ReadonlyArray<string> | null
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
  /** The source topics that the file mirrors now. */
  readonly topics: ReadonlyArray<string>
  readonly warnings: ReadonlyArray<string>
}

/** An argument or a client.properties is invalid. Exit code 2. */
export class InitArgumentError extends Schema.TaggedError<InitArgumentError>()("InitArgumentError", {
  message: Schema.String
}) {}

const SAME_NAMES: Line = [
  "replication.policy",
  "identity",
  "Topics keep their names, so clients change only their address."
]

const STRICT: Line = [
  "failover.strict",
  true,
  "promote and reverse stop for a risk too, until you fix it or accept it with --allow."
]

const TEMPLATES = {
  migration: {
    aliases: ["old", "new"],
    header:
      "Moves applications to a new cluster. Once the mirror has caught up, stop the clients and run onceover promote.",
    flow: [SAME_NAMES, STRICT]
  },
  recovery: {
    aliases: ["primary", "standby"],
    header:
      "Keeps a standby cluster. If the source is lost, run onceover promote --force, so keep this file outside its site.",
    flow: [SAME_NAMES, STRICT]
  },
  aggregation: {
    aliases: ["site", "central"],
    header:
      "Collects topics on a central cluster as ALIAS.TOPIC. Give each source its own alias, before the first run.",
    flow: [["sync.group.offsets.enabled", false, "The source's applications stay there."], [
      "sync.topic.acls.enabled",
      false
    ]]
  }
} as const satisfies Record<Purpose, { aliases: unknown; header: string; flow: ReadonlyArray<Line> }>

const toPattern = (topic: string): string => topic.replaceAll(/[^\w-]/g, "\\$&")
const shortHash = (text: string): string => createHash("sha256").update(text).digest("hex").slice(0, 6)

const readCluster = Effect.fnUntraced(function*(request: InitRequest, end: "source" | "target") {
  const { address, properties } = request[end]
  const credentials = properties === null ? [] : yield* Effect.mapError(
    referToCredentials(properties, request.out),
    (what) => new InitArgumentError({ message: `--${end}-config ${properties} ${what}` })
  )
  return [["bootstrap.servers", address], ...credentials] satisfies ReadonlyArray<Line>
})

/** Loads the file as `run` will. */
const loadDraft = (file: FirstFile, { out }: InitRequest, env: Environment) =>
  parseConfig(renderFirstFile(file), env, out).pipe(
    Effect.map((config) => ({ config, flow: config.flows[0] as ResolvedFlow })),
    Effect.mapError(({ problems }) => new InitArgumentError({ message: problems.map(renderProblem).join("\n") }))
  )

const chooseMode = Effect.fnUntraced(
  function*(source: Cluster, flow: ResolvedFlow): Effect.fn.Return<Line, { message: string }> {
    if (((yield* source.retrying(source.features)).get("share.version") ?? 0) === 0) {
      return ["group.protocol", "consumer", "The source has no share groups."]
    }
    const [denied] = (yield* prepareGroup({ cluster: source, ...shareGroupConfigs(flow), mode: "validate" })).warnings
    return denied === undefined
      ? ["group.protocol", "share", "The source has share groups, so workers can outnumber partitions."]
      : [
        "group.protocol",
        "consumer",
        `Share mode needs the group config ${denied.key}, which the source does not let onceover set.`
      ]
  }
)

/** Empty if the target's default is safe. */
const chooseReplicas = Effect.fnUntraced(function*(target: Cluster) {
  const key = "default.replication.factor"
  const wanted = Math.min(SAFE_REPLICAS, (yield* target.retrying(target.brokers)).length)
  const configs = yield* Effect.orElseSucceed(describeBrokerConfigs(target, [key]), () => null)
  const line: Line = ["replication.factor", wanted, `The target's ${key} is lower, or could not be read.`]
  return Number(configs?.get(key) ?? 1) < wanted ? [line] : []
})

/** The source topics whose target topic holds records that this flow did not write, such as the target's own `_schemas`. */
const findOccupied = Effect.fnUntraced(
  function*({ target }: FlowClusters, flow: ResolvedFlow, topics: ReadonlyArray<MirroredTopic>) {
    if (topics.length === 0 || (yield* findTopic(target, controlTopicName(flow.name))) !== undefined) return []
    const counts = toPartitionCounts(yield* findTopics(target, topics.map((topic) => topic.target)))
    const starts = yield* startOffsets(target, toTopicLogs(counts))
    const ends = yield* endOffsets(target, toTopicLogs(counts), false)
    return topics.filter(({ target: name }) =>
      partitionNames(name, counts.get(name) ?? 0).some((at) => ends.get(at) !== starts.get(at))
    ).map(({ source }) => source)
  }
)

const compose = Effect.fnUntraced(function*(request: InitRequest, env: Environment) {
  const template = TEMPLATES[request.purpose]
  const settings = [yield* readCluster(request, "source"), yield* readCluster(request, "target")] as const
  const target = request.target.alias ?? template.aliases[1]
  const draft = (source: string, ...lines: ReadonlyArray<Line>): FirstFile => ({
    header: template.header,
    clusters: [[source, settings[0]], [target, settings[1]]],
    flow: [["source", source], ["target", target], ...template.flow, ...lines]
  })
  const alias = request.source.alias ?? template.aliases[0]
  if (alias === target) {
    return yield* new InitArgumentError({ message: `both clusters have the alias "${alias}"; pass two different ones` })
  }
  const first = yield* loadDraft(draft(alias), request, env)
  const clusters = yield* connectFlow(first.config, first.flow)
  // Files for other clusters or topics must not get the same topic prefix, internal topics or group.
  const source = request.purpose === "aggregation"
    ? request.source.alias ?? `${alias}-${shortHash(clusters.sourceId)}`
    : alias
  const scope = [clusters.sourceId, clusters.targetId, ...request.topics?.toSorted() ?? []]
  const name = `${source}-to-${target}-${shortHash(scope.join(" "))}`
  const identity: ReadonlyArray<Line> = [
    ["name", name, "The flow's progress is stored under these two names: keep them once it has run."],
    ["group.id", `onceover-${name}`],
    ["topics", request.topics?.map(toPattern) ?? [".*"], "Regular expressions on the whole name."]
  ]
  const { config, flow } = yield* loadDraft(draft(source, ...identity), request, env)
  const { topics } = yield* readTopicMapping(config, flow, clusters)
  const occupied = request.topics === null ? yield* findOccupied(clusters, flow, topics) : []
  const exclude: Line = [
    "topics.exclude",
    [...flow.topicsExclude, ...occupied.map(toPattern)],
    `The first ${flow.topicsExclude.length} are the default. The other topics have records on the target already; remove one to append to it.`
  ]
  const mode = yield* chooseMode(clusters.source, flow)
  const replicas = yield* chooseReplicas(clusters.target)
  const mirrored = topics.map((topic) => topic.source).filter((topic) => !occupied.includes(topic))
  const absent = request.topics?.filter((topic) => !mirrored.includes(topic)) ?? []
  return {
    yaml: renderFirstFile(draft(source, ...identity, ...occupied.length === 0 ? [] : [exclude], mode, ...replicas)),
    mode: String(mode[1]),
    topics: mirrored,
    warnings: [
      ...occupied.length === 0 ? [] : [
        `topics.exclude leaves out ${
          listTopics(occupied)
        }, because the target has records there already. If another mirror wrote them, run onceover with that mirror's file instead`
      ],
      ...absent.length === 0 ? [] : [`the source has no topic ${listTopics(absent)} to mirror now`]
    ]
  } satisfies InitReport
})

export const composeFirstFile = (
  request: InitRequest,
  env: Environment
): Effect.Effect<InitReport, { readonly message: string }> => shareClusters(Effect.scoped(compose(request, env)))
