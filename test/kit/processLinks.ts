/** Gives each of two processes its own route to the brokers of a cluster, so that a test can cut off one of them. */
import { Link } from "../standby/link.ts"
import { type ClusterOptions, type KafkaCluster, startCluster } from "./kafka.ts"
import { portLock, releasePorts, takePorts } from "./ports.ts"
import { startReaper } from "./reaper.ts"

export const LINK_FAULTS = ["refuse", "silence"] as const
export type LinkFault = (typeof LINK_FAULTS)[number]

export interface ProcessLinks {
  readonly bootstrap: string
  /** Without a broker's id, it cuts the links to all. */
  readonly cut: (fault: LinkFault, brokerId?: number) => void
  /** The open connections fall silent, and new ones work. */
  readonly drop: () => void
  /** Returns the next request to this broker that contains the text, in place of delivering it. The broker is then refused. */
  readonly hold: (text: string, brokerId: number) => Promise<Buffer>
  readonly restore: () => Promise<void>
}

export interface LinkedCluster extends KafkaCluster {
  /** Of process 0 or 1. Other clients use `bootstrap`, and are never cut off. */
  readonly linksOf: (process: number) => ProcessLinks
}

const LISTENERS = ["FIRST", "SECOND"]

const toProcessLinks = (ports: ReadonlyArray<number>, links: ReadonlyArray<Link>): ProcessLinks => ({
  bootstrap: ports.map((port) => `127.0.0.1:${port}`).join(),
  cut: (fault, brokerId) => {
    for (const link of brokerId === undefined ? links : [links[brokerId - 1]!]) {
      if (fault === "refuse") link.close()
      else link.setSilent(true)
    }
  },
  drop: () => links.forEach((link) => link.forgetConnections()),
  hold: (text, brokerId) => links[brokerId - 1]!.hold(text),
  restore: async () => {
    for (const link of links) link.setSilent(false)
    await Promise.all(links.map((link) => link.listen()))
  }
})

/** `delayMs` applies in each direction. */
export const startLinkedCluster = async (options: ClusterOptions, delayMs = 0): Promise<LinkedCluster> => {
  const ports = await Promise.all(LISTENERS.map(() => takePorts(options.brokers ?? 1)))
  const reaper = startReaper(ports.flat().map(portLock))
  const listeners = LISTENERS.map((name, n) => ({ name, protocol: "PLAINTEXT", advertised: ports[n]! } as const))
  const cluster = await startCluster({ ...options, listeners })
  const links = await Promise.all(listeners.map(({ advertised, name }) => {
    const brokerPorts = cluster.listeners[name]!.split(",").map((address) => Number(address.split(":")[1]))
    return Promise.all(advertised.map((port, n) => Link.open(port, brokerPorts[n]!, delayMs)))
  }))
  return {
    ...cluster,
    linksOf: (process) => toProcessLinks(ports[process]!, links[process]!),
    stop: async () => {
      for (const link of links.flat()) link.close()
      await cluster.stop()
      releasePorts(ports.flat())
      reaper.end()
    }
  }
}
