/** Addresses one of Kafka's own tools to a cluster of the file. A command never holds a login, so it reveals no secret. */
import type { ResolvedConfig } from "../../../config/types.ts"
import { type CommandOptions, type CommandWords, toOptionWords } from "./commandText.ts"

/** A cluster, as a command addresses it. */
export interface ClusterAddress {
  readonly alias: string
  readonly bootstrap: string
  /** Kafka's tools need no client settings for this listener. */
  readonly isPlaintext: boolean
}

export const toClusterAddress = ({ clusters }: ResolvedConfig, alias: string): ClusterAddress => {
  const settings = clusters.get(alias)?.settings ?? {}
  const protocol = settings["security.protocol"] ?? "PLAINTEXT"
  return { alias, bootstrap: settings["bootstrap.servers"] ?? "", isPlaintext: protocol.toUpperCase() === "PLAINTEXT" }
}

export const makeAdminCommand = (
  tool: string,
  { alias, bootstrap, isPlaintext }: ClusterAddress,
  options: CommandOptions
): CommandWords => [
  tool,
  ...toOptionWords({
    "bootstrap-server": bootstrap,
    "command-config": isPlaintext ? null : `${alias}-admin.properties`,
    ...options
  })
]

/** The file of client settings that the operator has to provide for a command, if any. */
export const findSettingsFile = (command: CommandWords): string | undefined =>
  command.find((_, n) => command[n - 1] === "--command-config")

/** Sets a config for all brokers of a cluster. */
export const makeBrokerConfigCommand = (cluster: ClusterAddress, name: string, value: string | number): CommandWords =>
  makeAdminCommand("kafka-configs.sh", cluster, {
    alter: true,
    "entity-type": "brokers",
    "entity-default": true,
    "add-config": `${name}=${value}`
  })
