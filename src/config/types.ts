/**
 * The resolved configuration: defaults applied, references replaced and names validated. These are plain read-only
 * values, independent of YAML.
 *
 * `loadConfig` returns only consistent configurations (source and target exist and differ, group ids do not collide,
 * patterns compile), so the rest of the program does not validate them again.
 */

import type { Effect } from "effect"
import type { ControlSettings } from "./controlSettings.ts"
import type { FieldsOf } from "./flowRole.ts"
import type { ComposedFlow, directSettings } from "./flowSettings.ts"
import type { OffsetSettings } from "./offsetSettings.ts"

/** Kafka client settings as strings. They include secrets, so never log them. */
export type ClientSettingValues = Readonly<Record<string, string>>

export interface ResolvedCluster {
  readonly alias: string
  /** Includes the settings of the cluster's schema registry, which Kafka's clients ignore. */
  readonly settings: ClientSettingValues
}

export type LogLevel = "trace" | "debug" | "info" | "warn" | "error" | "fatal"
export type LogFormat = "auto" | "json" | "pretty"

export interface PredicateSpec {
  readonly name: string
  /** Short type name: "TopicNameMatches", "HasHeaderKey", "RecordIsTombstone". */
  readonly type: string
  readonly params: ReadonlyMap<string, string>
}

/** A mask's parameters for some topics, with its `hash.secret`. */
export type MaskParams = ReadonlyMap<string, string>

export interface MaskEntry {
  /** For the names of source topics, as the file has it. */
  readonly pattern: string
  /** The records of a public topic pass unchanged. */
  readonly params: MaskParams | "public"
}

export interface TransformSpec {
  readonly name: string
  /** A key of TRANSFORM_TYPES (transforms.ts). */
  readonly type: string
  /** For "module", `path` is absolute. */
  readonly params: ReadonlyMap<string, string>
  /** The parameter `topics` of a Mask. Look a topic up with maskTable.ts. */
  readonly table?: ReadonlyArray<MaskEntry>
  readonly predicate: PredicateSpec | null
  /** Applies the transform to records that do not match the predicate. */
  readonly negate: boolean
}

/** Most fields are named and described by their settings, in flowSettings.ts. Match patterns with `compilePatterns`. */
export interface ResolvedFlow extends ComposedFlow, FieldsOf<typeof directSettings> {
  /** Recreated topics, config sync, ACL sync and loop prevention. */
  readonly control: ControlSettings
  /** The offset map, group offset sync, and MirrorMaker 2's internal topics. */
  readonly offsets: OffsetSettings
  readonly isolationLevel: "read_committed" | "read_uncommitted"
  readonly transforms: ReadonlyArray<TransformSpec>
  readonly shutdownTimeoutMs: number
  /** The keys have no `*.override.` prefix. `group.protocol` is not included. */
  readonly consumerOverrides: ClientSettingValues
  readonly producerOverrides: ClientSettingValues
  readonly adminOverrides: ClientSettingValues
  /** Set on a reverse flow (reverseFlow.ts): the flow of the file whose topics it mirrors back. */
  readonly reverses?: ResolvedFlow
  /** Set while `reverse` checks this direction: the topics that it will open. */
  readonly opensTopics?: ReadonlyArray<string>
}

export interface ResolvedConfig {
  /** The file's path as given on the command line. */
  readonly path: string
  /** Only a program has the configuration, so `path` is just a label (noFile.ts). */
  readonly hasNoFile?: boolean
  readonly clusters: ReadonlyMap<string, ResolvedCluster>
  /** All flows, including disabled ones, in file order. */
  readonly flows: ReadonlyArray<ResolvedFlow>
  /** null: no HTTP server. */
  readonly http: { readonly host: string; readonly port: number } | null
  /** Default "partition". */
  readonly metricsLevel?: "partition" | "topic"
  readonly log: { readonly level: LogLevel; readonly format: LogFormat }
  /** null: use the host name and a number that is free on the host. */
  readonly instanceId: string | null
  /** The longest shutdown timeout of any enabled flow. */
  readonly shutdownTimeoutMs: number
  /** Messages to log once at startup, for example about settings that have no effect. */
  readonly warnings: ReadonlyArray<string>
  /** The file is MirrorMaker 2's, so its flows start no topic that MirrorMaker has left out (topics/unstartedTopics.ts). */
  readonly isMirrorMakerFile?: boolean
  /** For a file of MirrorMaker 2: what the take-over changes for the target's consumers. */
  readonly consumerChanges?: ReadonlyArray<string>
  /**
   * The same configuration with the current content of the files that it refers to. While one of them is invalid, it returns the
   * last valid result. Absent if the configuration refers to no file.
   */
  readonly rereadReferences?: Effect.Effect<ResolvedConfig>
}
