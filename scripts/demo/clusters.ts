/**
 * The demo's clusters: Kafka's own brokers, or ours in this process (`--kafka=embedded`), which need no Java. For KIP-1289 one cluster
 * is both source and target, because a transaction cannot span two.
 */
import { Effect, Exit, Scope } from "effect"
import { DEFAULT_TIMEOUTS } from "../../test/kit/brokerProperties.ts"
import { makeEmbedded } from "../../test/kit/embedded/embedded.ts"
import type { ClusterState } from "../../test/kit/embedded/model/state.ts"
import { serve } from "../../test/kit/embedded/server.ts"
import { startClusters } from "../../test/kit/kafka.ts"
import type { Bootstrap } from "../../test/kit/loader.ts"
import { versions } from "../../test/kit/paths.ts"
import type { DemoContext } from "./context.ts"
import { type Endpoints, SHORT_SESSION, type Variant } from "./variant.ts"

interface DemoCluster extends Bootstrap {
  /** Only an embedded cluster shows it. */
  readonly state?: ClusterState
}

export interface DemoClusters extends Endpoints {
  readonly east: DemoCluster
}

/** Every timeout is Kafka's default, but a group may shorten its session. */
const BROKER_PROPERTIES = {
  ...DEFAULT_TIMEOUTS,
  "group.share.min.session.timeout.ms": String(SHORT_SESSION.timeoutMs),
  "group.share.min.heartbeat.interval.ms": String(SHORT_SESSION.heartbeatMs)
}

const startBrokers = async ({ defer }: DemoContext, names: ReadonlyArray<string>) => {
  const clusters = await startClusters(names.map((name) => ({ name, properties: BROKER_PROPERTIES })))
  defer(async () => void await Promise.all(clusters.map((cluster) => cluster.stop())))
  return clusters
}

const startEmbedded = async ({ defer }: DemoContext, names: ReadonlyArray<string>, kip1289: boolean) => {
  const scope = await Effect.runPromise(Scope.make())
  defer(() => Effect.runPromise(Scope.close(scope, Exit.void)))
  const start = Effect.fnUntraced(function*(name: string, index: number) {
    const embedded = yield* makeEmbedded({ clusterId: `embedded-${name}`, seed: index + 1, kip1289 })
    return { ...(yield* serve(embedded)), state: embedded.state }
  })
  return Effect.runPromise(Scope.provide(scope)(Effect.forEach(names, start)))
}

export const MODEL_NOTICE = "This broker is onceover's in-memory model of a draft of KIP-1289, not Apache Kafka."

export const startDemoClusters = async (context: DemoContext, { binding, kafka }: Variant): Promise<DemoClusters> => {
  const isKip1289 = binding === "kip-1289"
  const kind = kafka === "broker" ? `Apache Kafka ${versions.kafka}` : "in-memory"
  if (isKip1289) {
    const text = `starting one ${kind} cluster as both east and west, because a transaction cannot span two clusters`
    context.log(text, ...kafka === "embedded" ? [MODEL_NOTICE] : [])
  } else context.log(`starting two ${kind} clusters, east and west`)
  const names = isKip1289 ? ["east"] : ["east", "west"]
  const clusters = await (kafka === "broker" ? startBrokers(context, names) : startEmbedded(context, names, isKip1289))
  return { east: clusters[0]!, west: clusters.at(-1)! }
}
