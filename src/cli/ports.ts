/**
 * The interface between the commands and the pipeline. src/mirror is loaded only when a command runs, so --help and usage errors
 * return at once, without loading a native client.
 */
import { Effect } from "effect"

/** A pipeline error. Each line of `message` is a separate problem. */
export interface Failure {
  readonly message: string
}

const importPipeline = async () => ({
  runService: (await import("../mirror/service.ts")).runService,
  checkService: (await import("../tools/check/check.ts")).checkService,
  planService: (await import("../tools/plan/plan.ts")).planService,
  offsetsOf: (await import("../tools/offsets.ts")).offsetsOf,
  importMm2Offsets: (await import("../mirror/mm2/importOffsets.ts")).importMm2Offsets,
  verifyService: (await import("../tools/verify/verify.ts")).verifyService,
  operate: (await import("../tools/operate/operate.ts")).operate,
  reverseService: (await import("../tools/reverse/reverse.ts")).reverseService,
  promoteService: (await import("../tools/promote/promote.ts")).promoteService
})

export type Pipeline = Awaited<ReturnType<typeof importPipeline>>

/** The pipeline, loaded on first use. */
export const loadPipeline: Effect.Effect<Pipeline> = Effect.promise(importPipeline)
