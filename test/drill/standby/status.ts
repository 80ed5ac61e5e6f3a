/** Reads /status from every process, as an operator or a monitoring system does. */
import { Effect } from "effect"
import type { StatusInput } from "../../../src/metrics/status.ts"
import type { Oracle } from "../oracle/oracle.ts"
import type { Process } from "../process.ts"
import type { Route } from "../setup.ts"
import type { World } from "../world.ts"

/** What one process says about one flow. */
export interface Statement {
  readonly process: Process
  readonly flow: StatusInput["flows"][number]
  /** The topics that this direction of the flow mirrors now. */
  readonly oracles: ReadonlyArray<Oracle>
}

export const nameDirection = ({ flow, turns }: Route): string => turns % 2 === 0 ? flow : `${flow}.reverse`

export const isMirrored = (oracle: Oracle): boolean =>
  oracle.is("mirroring") && !oracle.isReversing && oracle.isStarted && oracle.sources.length > 0

export const saysReady = ({ flow }: Statement): boolean => flow.failover?.ready === true

export const readStatements = Effect.fnUntraced(function*(world: World) {
  const statements: Array<Statement> = []
  for (const process of world.liveServices) {
    if (process.isFrozen || process.status === null) continue
    for (const flow of (yield* process.status).flows) {
      const oracles = world.oracles.filter((oracle) => nameDirection(oracle.route) === flow.name && isMirrored(oracle))
      statements.push({ process, flow, oracles })
    }
  }
  return statements
})

export const describeVerdict = ({ flow: { failover, name }, process }: Statement): string => {
  const verdict = !failover ? "has no verdict" : failover.ready ? "is ready" : "is not ready"
  const codes = new Set(failover?.findings.filter(({ severity }) => severity !== "note").map(({ code }) => code))
  return [`${process.name} says that ${name} ${verdict}`, ...codes].join(", ")
}
