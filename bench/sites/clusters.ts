/** A centre and its sites, each behind a traffic meter. */
import { Effect, type Scope } from "effect"
import { makeEmbedded } from "../../test/kit/embedded/embedded.ts"
import { serve } from "../../test/kit/embedded/server.ts"
import { startCluster } from "../../test/kit/kafka.ts"
import type { Bootstrap } from "../../test/kit/loader.ts"
import { releasePorts, takePorts } from "../../test/kit/ports.ts"
import { BROKER_PROPERTIES } from "../scale/deployment.ts"
import { TrafficMeter } from "../scale/traffic.ts"

export interface Site extends Bootstrap {
  readonly alias: string
  /** The mirror's address. The benchmark's own clients bypass the meter, if the cluster is a real one. */
  readonly metered: string
  readonly meter: TrafficMeter
}

const LISTENER = "METERED"

const portOf = (address = ""): number => Number(address.split(":")[1])

const acquire = <A>(open: () => Promise<A>, close: (opened: A) => unknown): Effect.Effect<A, never, Scope.Scope> =>
  Effect.acquireRelease(Effect.promise(open), (opened) => Effect.promise(async () => void await close(opened)))

/** Returns the addresses for the benchmark's clients, and for the meter. Its broker advertises `meterPort`. */
type StartBroker = (
  alias: string,
  meterPort: number
) => Effect.Effect<Bootstrap & { readonly behindMeter: string | undefined }, never, Scope.Scope>

const startReal: StartBroker = (alias, meterPort) => {
  const listeners = [{ name: LISTENER, protocol: "PLAINTEXT", advertised: [meterPort] }] as const
  const start = () => startCluster({ name: alias, jvm: ["-Xmx2g"], properties: BROKER_PROPERTIES, listeners })
  return Effect.map(
    acquire(start, ({ stop }) => stop()),
    (cluster) => ({ bootstrap: cluster.bootstrap, behindMeter: cluster.listeners[LISTENER] })
  )
}

const startEmbedded: StartBroker = Effect.fnUntraced(function*(alias, meterPort) {
  const embedded = yield* makeEmbedded({ clusterId: alias.padEnd(22, "-"), seed: meterPort })
  const { bootstrap } = yield* Effect.orDie(serve(embedded))
  for (const broker of embedded.state.brokers.values()) broker.port = meterPort
  return { bootstrap, behindMeter: bootstrap }
})

export const startSite = Effect.fnUntraced(function*(alias: string, isReal: boolean) {
  const [port = 0] = yield* acquire(() => takePorts(1), releasePorts)
  const { behindMeter, bootstrap } = yield* (isReal ? startReal : startEmbedded)(alias, port)
  const meter = new TrafficMeter()
  yield* acquire(() => meter.forward(port, portOf(behindMeter)), (stop) => stop())
  return { alias, bootstrap, metered: `127.0.0.1:${port}`, meter } satisfies Site
})
