/** The interface of a mirror under measurement. */
import type { ReadRequest } from "../readTarget.ts"
import type { Child, Route } from "../session.ts"
import type { Shape } from "../shapes.ts"

export interface Job extends Route, Pick<Shape, "far" | "shareGroup" | "variant" | "workload"> {
  /** Unique to this run. It is the source's alias, and names the run's groups and internal topics. */
  readonly name: string
  /** The source topics are this prefix followed by a number. */
  readonly sourcePrefix: string
  /** Further settings of MirrorMaker 2's connector. */
  readonly connector?: Readonly<Record<string, string | number | boolean>>
}

export interface Mirror extends Pick<Child, "pid" | "running" | "output"> {
  /** How the target's records must differ from the source's. */
  readonly expected: Pick<ReadRequest, "header" | "schemaId">
  readonly stop: () => Promise<void>
}

/** A mirror's process stays up between runs, so that its code is compiled before it is measured. */
export interface Program {
  /** The target's topics are this prefix followed by a number. */
  readonly targetPrefix: (job: Job) => string
  readonly start: (job: Job) => Promise<Mirror>
  readonly exit: () => Promise<void>
}
