/** How one of Kafka's own tools reaches a cluster. */
import { type ClientSettings, text } from "./settings.ts"

/** A cluster, as a command addresses it. */
export interface ClusterAddress {
  readonly alias: string
  readonly bootstrap: string
  /** Kafka's tools need no client settings for this listener. */
  readonly isPlaintext: boolean
}

export const readClusterAddress = (alias: string, settings: ClientSettings): ClusterAddress => {
  const protocol = text(settings, "security.protocol") ?? "PLAINTEXT"
  return {
    alias,
    bootstrap: text(settings, "bootstrap.servers") ?? "",
    isPlaintext: protocol.toUpperCase() === "PLAINTEXT"
  }
}

export const toConnectionWords = ({ alias, bootstrap, isPlaintext }: ClusterAddress): ReadonlyArray<string> => [
  "--bootstrap-server",
  bootstrap,
  ...isPlaintext ? [] : ["--command-config", `${alias}-admin.properties`]
]
