import { Effect } from "effect"
import { FlowState } from "../../../../src/flow/status/flowState.ts"
import { describeFinding } from "../../../../src/flow/findings/finding.ts"
import { isNote } from "../../../../src/flow/status/problems.ts"
import { describeState } from "../../../../src/flow/status/statusDocument.ts"
import { reportConditions } from "../../../../src/service/summary/conditions.ts"

/** The state of an exactly-once flow in consumer mode that has just started. */
export const makeFlowState = (): FlowState =>
  new FlowState({
    name: "flow",
    source: "east",
    target: "west",
    mode: "consumer",
    lanes: 1,
    wanted: "exactly-once",
    wallMs: 0
  })

/** Such a state whose store of problems runs, with its log lines and every value of its metric. */
export const watchFlowState = Effect.gen(function*() {
  const state = makeFlowState()
  const lines: Array<string> = []
  const counts: Array<number> = []
  state.problems.attach({
    clock: yield* Effect.clockWith(Effect.succeed),
    log: (level, message) => void (level === "debug" || lines.push(`${level} ${message}`)),
    setCount: (_task, count) => void counts.push(count)
  }, [])
  yield* Effect.forkChild(state.problems.run)
  return { counts, lines, state }
})

/** Undefined if /status does not list the task. */
export const findTask = (state: FlowState, name: string) => {
  const task = state.problems.listTasks().find((one) => one.name === name)
  return task && {
    state: task.isElsewhere ? "elsewhere" : task.problems.every(isNote) ? "ok" : "problem",
    reasons: task.problems.map(describeFinding)
  }
}

/** The flow's `state` and `reason` in /status at this time. */
export const describeStateAt = (state: FlowState, wallMs: number) => {
  reportConditions(state, (command) => [command], wallMs)
  return describeState(state)
}
