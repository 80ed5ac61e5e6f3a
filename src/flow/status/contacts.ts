/** When each of a flow's clusters last responded to this process, across the flow's restarts. */
import type { Cluster } from "../../kafka/wire/cluster.ts"

type WatchedClient = Pick<Cluster, "findLastResponse" | "name">

export class ClusterContacts {
  readonly #clients = new Set<WatchedClient>()
  readonly #earlierMs = new Map<string, number>()

  watch(client: WatchedClient): void {
    this.#clients.add(client)
  }

  /** Takes a client that is being closed, and keeps only its time. */
  release(client: WatchedClient): void {
    const atMs = this.find(client.name)
    if (atMs !== null) this.#earlierMs.set(client.name, atMs)
    this.#clients.delete(client)
  }

  /** A wall-clock time, or null if the cluster has never responded. */
  find(alias: string): number | null {
    const current = [...this.#clients].filter(({ name }) => name === alias).map((client) => client.findLastResponse())
    const times = [this.#earlierMs.get(alias) ?? null, ...current].filter((atMs) => atMs !== null)
    return times.length === 0 ? null : Math.max(...times)
  }
}
