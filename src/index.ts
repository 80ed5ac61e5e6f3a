/**
 * onceover as a library, to run the service inside another Effect program.
 *
 * ```ts
 * import { loadConfig, Mirror } from "onceover"
 * import { Effect, Layer } from "effect"
 *
 * const mirror = Layer.unwrap(Effect.map(loadConfig("onceover.yaml", process.env), Mirror.layer))
 * const program = Effect.gen(function*() {
 *   const { ended, status } = yield* Mirror
 *   yield* Effect.log((yield* status).flows.map((flow) => `${flow.name}: ${flow.state}`).join(", "))
 *   yield* ended
 * })
 * const terminated = Effect.callback<void>((resume) => void process.once("SIGTERM", () => resume(Effect.void)))
 * await Effect.runPromise(Effect.raceFirst(Effect.provide(program, mirror), terminated))
 * ```
 *
 * The layer is ready once the first flow is running, and fails with ServiceError if no flow can start. Closing its scope stops the
 * flows gracefully. The library handles no signal itself. Logs go to the host program's logger and metrics to its Metric.MetricRegistry.
 * `http: { listen: false }` disables the HTTP server.
 *
 * Only the exports of this file are public API. Everything else may change in any version.
 */
/// <reference types="node" preserve="true" />
import { Context, Effect, Layer } from "effect"
import type { ResolvedConfig } from "./config/types.ts"
import type { ServiceError } from "./flow/errors.ts"
import { type RunningService, startService } from "./service/service.ts"

export { type CommandOutput, executeCommand } from "./cli/executeCommand.ts"
export {
  checkService,
  offsetsOf,
  promote,
  type PromoteOptions,
  verify,
  type VerifySelection,
  type DeadLettersOptions,
  replayDeadLetters
} from "./commands/library.ts"
export type { OffsetRow, OffsetsQuestion, OffsetsRequest } from "./commands/offsets.ts"
export type { DeadLettersReport } from "./commands/operate/replayDeadLetters.ts"
export type { PromoteReport } from "./commands/promote/report.ts"
export type { VerifyReport } from "./commands/verify/report.ts"
export type { ClusterInput, ConfigInput, FlowInput } from "./config/input.ts"
export { loadConfig, parseConfig, resolveConfig } from "./config/load.ts"
export { ConfigError } from "./config/problems.ts"
export type { ResolvedConfig, ResolvedFlow } from "./config/types.ts"
export { CommandError } from "./flow/commands/sender.ts"
export { type FlowFailure, ServiceError } from "./flow/errors.ts"
export { readiness, StatusDocument, type StatusInput } from "./metrics/status.ts"
export type {
  CreateTransform,
  Transform,
  TransformContext,
  TransformHeader,
  TransformInstance,
  TransformParams,
  TransformRecord,
  TransformResult
} from "./mirror/transforms/api.ts"
export { type ProvidedTransform, provideTransforms } from "./mirror/transforms/provided.ts"
export { runService, type RunningService, startService } from "./service/service.ts"
export { VERSION } from "./version.ts"

/** The running service. RunningService describes its members. */
export class Mirror extends Context.Service<Mirror, RunningService>()("onceover/Mirror") {
  /** Logs the configuration's warnings, and runs every enabled flow until the layer's scope closes. */
  static readonly layer = (config: ResolvedConfig): Layer.Layer<Mirror, ServiceError> =>
    Layer.effect(
      Mirror,
      Effect.forEach(config.warnings, (warning) => Effect.logWarning(warning)).pipe(
        Effect.andThen(startService(config)),
        Effect.tap((service) => service.started)
      )
    )
}
