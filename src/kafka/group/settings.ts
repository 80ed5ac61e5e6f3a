/**
 * Parses the consumer settings in `consumer.override.*`, with defaults that suit a mirror. An invalid value is a
 * SettingsError. Connection settings are parsed in src/kafka/wire.
 */
import type { Effect } from "effect"
import {
  type ClientSettings,
  integer,
  oneOf,
  parsing,
  type SettingsError,
  text,
  wrongSetting
} from "../wire/settings.ts"

export interface GroupSettings {
  readonly readCommitted: boolean
  /** by_duration (KIP-1106) as milliseconds back from now. */
  readonly offsetReset: "earliest" | "latest" | "none" | { readonly backMs: number }
  readonly fetchMaxBytes: number
  readonly fetchMinBytes: number
  readonly fetchMaxWaitMs: number
  readonly partitionMaxBytes: number
  readonly maxPollIntervalMs: number
  readonly rack: string
}

const MAX_INT = 2_147_483_647
const DURATION = /^by_duration:P(?:(\d+)D)?(?:T(?:(\d+)H)?(?:(\d+)M)?(?:(\d+)S)?)?$/

/** The duration of a `by_duration:` value of auto.offset.reset; null for any other value. */
export const resetDurationMs = (offsetReset: string): number | null => {
  const parts = DURATION.exec(offsetReset)?.map((part) => Number(part ?? 0))
  if (parts === undefined) return null
  const [, days = 0, hours = 0, minutes = 0, seconds = 0] = parts
  return (((days * 24 + hours) * 60 + minutes) * 60 + seconds) * 1_000
}

const offsetReset = (settings: ClientSettings): GroupSettings["offsetReset"] => {
  const key = "auto.offset.reset"
  const given = text(settings, key) ?? "earliest"
  const backMs = resetDurationMs(given)
  if (backMs !== null) return { backMs }
  const known = (["earliest", "latest", "none"] as const).find((name) => name === given.toLowerCase())
  if (known === undefined) throw wrongSetting(settings, key, "earliest, latest, none, by_duration:PnDTnHnMnS")
  return known
}

export const parseGroupSettings = (settings: ClientSettings): Effect.Effect<GroupSettings, SettingsError> =>
  parsing(() => ({
    readCommitted:
      oneOf(settings, "isolation.level", "read_committed", ["read_committed", "read_uncommitted"]) === "read_committed",
    offsetReset: offsetReset(settings),
    // A response of this size is read without copying (RESERVED_BYTES in src/kafka/wire/network/frames.ts).
    fetchMaxBytes: integer(settings, "fetch.max.bytes", 8 * 1024 * 1024, 1, MAX_INT),
    fetchMinBytes: integer(settings, "fetch.min.bytes", 1, 0, MAX_INT),
    fetchMaxWaitMs: integer(settings, "fetch.max.wait.ms", 500, 0, MAX_INT),
    partitionMaxBytes: integer(settings, "max.partition.fetch.bytes", 4 * 1024 * 1024, 1, MAX_INT),
    maxPollIntervalMs: integer(settings, "max.poll.interval.ms", 300_000, 1_000, MAX_INT),
    rack: text(settings, "client.rack") ?? ""
  }))

/** group.instance.id (KIP-345), suffixed with the member's name because a process may run several. null if unset. */
export const instanceIdOf = (settings: ClientSettings, member: string): string | null => {
  const instance = text(settings, "group.instance.id")
  return instance === undefined || instance === "" ? null : `${instance}-${member}`
}
