/** The errors of a flow. Their messages appear in the log, in /status and at exit. */
import { Schema } from "effect"
import { escapeControls } from "../util/escapeControls.ts"
import { plainError } from "../util/plainError.ts"
import { BrokerError, ConnectionError, type WireError } from "../kafka/wire/errors.ts"
import { isRetriable } from "../kafka/wire/retry.ts"
import type { PackageUnavailable } from "../util/lazyRequire.ts"
import type { SettingsError } from "../kafka/wire/settings.ts"

/** The flow needs an operator and is not restarted, for example after its ledger was deleted. */
export class FlowStopped extends plainError("FlowStopped") {}

/** The flow could be wrong with the ACLs and settings that it has. One that has run keeps trying, because a grant may follow. */
export class StartRefused extends FlowStopped {}

/** Where a record is on the source. */
export interface RecordPosition {
  readonly topic: string
  readonly partition: number
  readonly offset: number
}

/** The flow has stopped cleanly to switch to another binding, and restarts at once. */
export class GuaranteeChanged extends plainError("GuaranteeChanged") {}

/** The flow has stopped cleanly to start a replay, to open its offset map or to pass an accepted gap, and restarts at once. */
export class RestartRequested extends plainError("RestartRequested") {}

/** The brokers respond, but lack something that the flow needs (requirements.ts). More brokers may yet join, so the flow retries. */
export class RequirementsUnmet extends plainError("RequirementsUnmet") {}

/** The source or the target cannot be used: it is unreachable, is not Kafka, or rejects the login. */
export class ClusterUnusable extends Schema.TaggedError<ClusterUnusable>()("ClusterUnusable", {
  end: Schema.Literals(["source", "target"]),
  /** The cluster's name in the configuration. */
  alias: Schema.String,
  what: Schema.String,
  /** The failure may end by itself, unlike a rejected login or a wrong setting. */
  isOutage: Schema.optionalKey(Schema.Boolean)
}) {
  override get message(): string {
    return `the ${this.end} "${this.alias}" cannot be used: ${this.what}`
  }
}

/** Whether a cluster could not be reached, or cannot serve requests yet. */
export const isOutage = (error: unknown): boolean =>
  error instanceof ClusterUnusable
    ? error.isOutage === true
    : (error instanceof ConnectionError || error instanceof BrokerError) && isRetriable(error)

/** Why a flow's clusters and internal topics could not be opened. */
export type OpenError = WireError | ClusterUnusable | FlowStopped | SettingsError | PackageUnavailable

/** A step needs something that is missing or could not be read, such as the offset map or a part of a snapshot. */
export class Unavailable extends plainError("Unavailable") {}

/** Why one flow has stopped or could not start, or a record on which a transform's failure has blocked a job. */
export interface FlowFailure extends Partial<RecordPosition> {
  readonly flow: string
  /** What the program's transform has thrown or failed with, as the same value. Otherwise it is onceover's error. */
  readonly cause: unknown
}

/** The failure of the whole service, with one line per reason. */
export class ServiceError
  extends Schema.TaggedError<ServiceError>()("ServiceError", { lines: Schema.Array(Schema.String) })
{
  // No field of the schema, so that a log or JSON never has it: a cause may quote a record, or be circular.
  readonly #failures: ReadonlyArray<FlowFailure>

  constructor(
    { failures = [], ...fields }: {
      readonly lines: ReadonlyArray<string>
      readonly failures?: ReadonlyArray<FlowFailure>
    },
    options?: Schema.MakeOptions
  ) {
    super(fields, options)
    this.#failures = failures
  }

  /** One entry for each flow that has stopped or could not start, and for each partition that a transform has blocked. */
  get failures(): ReadonlyArray<FlowFailure> {
    return this.#failures
  }

  override get message(): string {
    return this.lines.map(escapeControls).join("\n")
  }
}

/** The last resort when a flow's progress cannot be trusted. */
export const START_OVER =
  "To mirror everything again, which duplicates what the target has, use a new flow name and group.id with on.already.mirrored: continue"
