/** The two mirrors, each with a flow from every site for its sales, and one to it for the prices. */
import { startMirrorMaker } from "../../test/kit/mirrorMaker.ts"
import { startOnceover } from "../../test/kit/onceover.ts"
import { until } from "../../test/kit/until.ts"
import type { Site } from "./clusters.ts"

export const SALES = "sales"
export const PRICES = "prices"

export interface Chain {
  readonly centre: Site
  readonly sites: ReadonlyArray<Site>
  /** Extra settings of onceover's flows. */
  readonly flow: Readonly<Record<string, string>>
}

export interface ChainMirror {
  readonly pid: number
  readonly output: () => string
  readonly stop: () => Promise<void>
  /** Stops the process as a rolling update does, and starts another. MirrorMaker 2 has no readiness to wait for. */
  readonly replace?: () => Promise<Replacement>
}

export interface Replacement extends ChainMirror {
  readonly untilReady: () => Promise<unknown>
}

export const START_TIMEOUT_MS = 600_000

const listFlows = ({ centre, sites }: Chain) =>
  sites.flatMap(({ alias }) => [
    { source: alias, target: centre.alias, topics: SALES },
    { source: centre.alias, target: alias, topics: PRICES }
  ])

const startOwn = async (chain: Chain): Promise<Replacement> => {
  const clusters = [chain.centre, ...chain.sites].map(({ alias, metered }) => [alias, { "bootstrap.servers": metered }])
  const flows = listFlows(chain).map((flow) => ({ ...flow, "failover.enabled": false, ...chain.flow }))
  const config = { clusters: Object.fromEntries(clusters), flows }
  const { dispose, exit, get, kill, output, pid } = await startOnceover({ config })
  const isReady = async () => (await get("/health/ready")).status === 200
  return {
    pid,
    output,
    stop: dispose,
    untilReady: () => until(isReady, { what: "the process to be ready", timeoutMs: START_TIMEOUT_MS, everyMs: 1_000 }),
    replace: async () => {
      await kill("SIGTERM")
      await exit()
      return startOwn(chain)
    }
  }
}

/** As in Kafka's connect-mirror-maker.sh. A larger heap would only fill with garbage. */
const PEER_JVM = ["-Xms256m", "-Xmx2g"]

/** It does nothing but copy records, which favors it. */
const startPeer = (chain: Chain): Promise<ChainMirror> => {
  const all = [chain.centre, ...chain.sites]
  return startMirrorMaker({
    clusters: all.map(({ alias }) => alias).join(","),
    ...Object.fromEntries(all.map(({ alias, metered }) => [`${alias}.bootstrap.servers`, metered])),
    ...Object.fromEntries(
      listFlows(chain).flatMap(({ source, target, topics }) => [
        [`${source}->${target}.enabled`, "true"],
        [`${source}->${target}.topics`, topics]
      ])
    ),
    "plugin.discovery": "service_load",
    "emit.heartbeats.enabled": "false",
    "emit.checkpoints.enabled": "false",
    "sync.topic.acls.enabled": "false"
  }, PEER_JVM)
}

export const MIRRORS = { onceover: startOwn, mm2: startPeer } as const
