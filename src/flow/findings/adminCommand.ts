/** Addresses one of Kafka's own tools to a cluster of the file. A command never holds a login, so it reveals no secret. */
import type { ResolvedConfig } from "../../config/types.ts"
import { type CommandOptions, type CommandWords, toOptionWords } from "./commandText.ts"
import type { GroupKind } from "../../kafka/admin/groupOffsets.ts"
import { type ClusterAddress, readClusterAddress, toConnectionWords } from "../../kafka/wire/clusterAddress.ts"

export const toClusterAddress = ({ clusters }: ResolvedConfig, alias: string): ClusterAddress =>
  readClusterAddress(alias, clusters.get(alias)?.settings ?? {})

export const makeAdminCommand = (
  tool: string,
  cluster: ClusterAddress,
  options: CommandOptions
): CommandWords => [tool, ...toConnectionWords(cluster), ...toOptionWords(options)]

/** The tool takes a regular expression. */
export const makeTopicDeletion = (cluster: ClusterAddress, topics: Iterable<string>): CommandWords => {
  const topic = Array.from(topics, (name) => name.replaceAll(".", "[.]")).join("|")
  return makeAdminCommand("kafka-topics.sh", cluster, { delete: true, topic })
}

export const makeGroupCommand = (kind: GroupKind, cluster: ClusterAddress, options: CommandOptions): CommandWords =>
  makeAdminCommand(kind === "share" ? "kafka-share-groups.sh" : "kafka-consumer-groups.sh", cluster, options)

/** The file of client settings that the operator has to provide for a command, if any. */
export const findSettingsFile = (command: CommandWords): string | undefined =>
  command.find((_, n) => command[n - 1] === "--command-config")

/** Sets a topic's config, or removes its override if `value` is null. */
export const makeTopicConfigCommand = (
  cluster: ClusterAddress,
  topic: string,
  name: string,
  value: string | null
): CommandWords =>
  makeAdminCommand("kafka-configs.sh", cluster, {
    alter: true,
    "entity-type": "topics",
    "entity-name": topic,
    ...value === null
      ? { "delete-config": name }
      : { "add-config": `${name}=${value.includes(",") ? `[${value}]` : value}` }
  })

/** Sets a config for all brokers of a cluster. */
export const makeBrokerConfigCommand = (cluster: ClusterAddress, name: string, value: string | number): CommandWords =>
  makeAdminCommand("kafka-configs.sh", cluster, {
    alter: true,
    "entity-type": "brokers",
    "entity-default": true,
    "add-config": `${name}=${value}`
  })
