/** Reads from a MirrorMaker 2 file where MirrorMaker stores its source offsets, so that a flow can resume from them. */
import { Effect } from "effect"
import { readText } from "../readText.ts"
import { COMPANION_KINDS } from "./connectors.ts"
import { findProperty, readMm2 } from "./parse.ts"
import type { Mm2File } from "./types.ts"

/** The names of a flow's clusters in the file. */
interface FlowEnds {
  readonly source: string
  readonly target: string
}

/** Connect's workers, which may run other connectors too. */
export interface SharedWorkers {
  /** The names that their status topic may have. */
  readonly statusTopics: ReadonlyArray<string>
  /** MirrorMaker's connectors, as far as the file names them. */
  readonly connectors: ReadonlyArray<string>
  /** A KafkaMirrorMaker2 resource defines them. */
  readonly isStrimzi?: boolean
}

/** The topics and the group are on the workers' cluster, normally the target. */
export interface OffsetStore extends FlowEnds {
  /** The Connect worker's offsets topic, which holds MirrorMaker's source offsets. */
  readonly offsetsTopic: string
  /** The connector's own offsets topic (`offsets.storage.topic`). Its offsets override the worker's. */
  readonly connectorOffsetsTopic?: string
  /** The workers' group, which has members while they run. */
  readonly workerGroup: string
  /** Absent in dedicated mode. */
  readonly shared?: SharedWorkers
  /** Outside dedicated mode, the workers may use either cluster. */
  readonly mayBeOnSource?: boolean
}

/** The names in Connect's sample worker configuration. */
const CONNECT_OFFSETS = "connect-offsets"
const CONNECT_STATUS = "connect-status"
const CONNECT_GROUP = "connect-cluster"

/** A connector's configuration does not name the worker group. Strimzi calls it `X` and the offsets topic `X-offsets`. */
const guessWorkerGroup = (offsetsTopic: string): string =>
  offsetsTopic !== CONNECT_OFFSETS && offsetsTopic.endsWith("-offsets")
    ? offsetsTopic.slice(0, -"-offsets".length)
    : CONNECT_GROUP

/** Workers usually name their topics alike, as in `connect-offsets` and `connect-status`. */
const guessStatusTopics = (offsetsTopic: string): ReadonlyArray<string> => {
  const [, before, after] = /^(.*)offsets?(.*)$/s.exec(offsetsTopic) ?? []
  return before === undefined ? [CONNECT_STATUS] : [`${before}status${after}`, `${before}statuses${after}`]
}

const describeWorkers = (
  offsetsTopic: string,
  statusTopic: string | undefined,
  rest: Omit<SharedWorkers, "statusTopics">
) => ({
  shared: { statusTopics: statusTopic === undefined ? guessStatusTopics(offsetsTopic) : [statusTopic], ...rest },
  mayBeOnSource: true
})

const nameStrimziConnectors = ({ source, target }: FlowEnds): ReadonlyArray<string> =>
  ["Source", ...COMPANION_KINDS].map((kind) => `${source}->${target}.Mirror${kind}Connector`)

const locateOffsets = (
  { connectorNames = [], properties, style }: Mm2File,
  { source, target }: FlowEnds
): OffsetStore => {
  const get = (key: string) => findProperty(properties, key)?.value
  const topLevel = get("offset.storage.topic")
  const connectorOffsetsTopic = get(`${style === "connector" ? "" : `${source}->${target}.`}offsets.storage.topic`)
  const flow = { source, target, ...(connectorOffsetsTopic ? { connectorOffsetsTopic } : {}) }
  if (style === "connector") {
    const offsetsTopic = topLevel ?? CONNECT_OFFSETS
    const workers = describeWorkers(offsetsTopic, get("status.storage.topic"), { connectors: connectorNames })
    return { ...flow, offsetsTopic, workerGroup: guessWorkerGroup(offsetsTopic), ...workers }
  }
  // The top-level setting overrides the target cluster's (MirrorMakerConfig.workerConfig).
  const offsetsTopic = topLevel ?? get(`${target}.offset.storage.topic`) ?? `mm2-offsets.${source}.internal`
  const statusTopic = get(`${target}.status.storage.topic`)
  return {
    ...flow,
    offsetsTopic,
    workerGroup: get(`${target}.group.id`) ?? `${source}-mm2`,
    ...style === "strimzi"
      ? describeWorkers(offsetsTopic, statusTopic, { connectors: nameStrimziConnectors(flow), isStrimzi: true })
      : {}
  }
}

/** One result per flow. Empty if the file is not MirrorMaker's, or is unreadable, which the loader reports. */
export const readOffsetStores = (
  path: string,
  flows: ReadonlyArray<FlowEnds>
): Effect.Effect<ReadonlyArray<OffsetStore>> =>
  readText(path).pipe(
    Effect.map((text) => {
      const file = readMm2(path, text)
      return file === null ? [] : flows.map((flow) => locateOffsets(file, flow))
    }),
    Effect.catch(() => Effect.succeed([]))
  )
