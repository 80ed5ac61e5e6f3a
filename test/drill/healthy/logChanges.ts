/** The ordinary changes to a log. None takes any time, so each can come between two requests of a check. */
import type { TopicPartition } from "../client.ts"
import { noteInterruption } from "./records.ts"
import type { HealthySite } from "./site.ts"
import type { Race, Role } from "./steps.ts"
import { compact, expire, purge } from "./storage.ts"
import { write } from "./teams.ts"

type LogChange = (site: HealthySite, role: Role, at: TopicPartition) => void

const LOG_CHANGES: Readonly<Record<Race["change"], LogChange>> = {
  expire,
  compact,
  purge: (site, _, at) => {
    // Kafka rejects DeleteRecords for a topic that is only compacted.
    if (site.readConfig("primary", at.topic, "cleanup.policy").includes("delete")) purge(site, at)
  },
  write: (site, _, at) => write(site, at),
  elect: (site, role, { partition, topic }) => {
    noteInterruption(site)
    site.cluster(role).moveLeader(site.nameOn(role, topic), partition)
  }
}

export const changeLogs = (site: HealthySite, change: Race["change"], role: Role, topic?: string): void => {
  for (const at of site.listPartitions(role, topic)) LOG_CHANGES[change](site, role, at)
}

export const armRace = (site: HealthySite, { change, on, skips = 0 }: Race): void => {
  // The copy of a compacted topic would keep the purged keys, which is a harm of the theme `injured`.
  const isHarm = ({ topic }: TopicPartition) =>
    change === "purge" && site.readConfig("primary", topic, "cleanup.policy").includes("compact")
  site.races[site[on]] = [
    ...Array.from({ length: skips }, () => () => {}),
    ...site.listPartitions(on).map((at) => () => {
      if (!isHarm(at)) LOG_CHANGES[change](site, on, at)
    })
  ]
}
