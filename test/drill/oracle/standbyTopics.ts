/** A topic that is first created on the standby of a reversed flow stays there until a failback, and the service says so. */
import type { World } from "../world.ts"
import type { Oracle } from "./oracle.ts"

export const isReportedOnStandby = ({ oracles, processes }: World, { isStarted, route, targets }: Oracle): boolean => {
  const others = oracles.filter((other) => other.route !== route && other.route.flow === route.flow)
  const isFlowReversed = others.length > 0 && others.every((other) => other.route.source === route.target)
  const report = `${route.topic} is not mirrored from "${route.source}" to "${route.target}": the flow is reversed`
  return isFlowReversed && !isStarted && targets.length === 0 &&
    processes.some(({ lines }) => lines.some((line) => line.includes(report)))
}
