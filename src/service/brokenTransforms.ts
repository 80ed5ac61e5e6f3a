/**
 * Finds the transforms that have failed on every call since this process loaded them. With a dead-letter topic or errors.tolerance,
 * such a flow keeps running, so only this keeps a rolling update from replacing the healthy processes too. Without them it blocks
 * partitions, but not for long if a healthy member of its share group takes the records over.
 */
import { isDeepStrictEqual } from "node:util"
import { adviseReload } from "../config/noFile.ts"
import { aboutFlow, makeFinding } from "../flow/findings/finding.ts"
import { inOrder } from "../flow/findings/remedy.ts"
import type { FlowState } from "../flow/status/flowState.ts"
import { BROKEN_TRANSFORMS } from "../flow/status/transformCalls.ts"
import type { FlowHandle } from "./flowHandle.ts"

/** Many sites' flows have the same transform. If it works in one of them, the fault is in another one's records. */
const worksInAnyFlow = (name: string, own: FlowHandle, all: ReadonlyArray<FlowHandle>): boolean => {
  const findSpec = ({ flow }: FlowHandle) => flow.transforms.find((spec) => spec.name === name)
  return all.some((one) => one.state.transformCalls.hasWorked(name) && isDeepStrictEqual(findSpec(one), findSpec(own)))
}

/**
 * The cause is outside this process if the transform now fails in a process in which it has worked. If it has worked in none, only
 * its request for a retry tells an outage from a fault in its code.
 */
const isOutageShared = (name: string, { peers, transformCalls }: FlowState): boolean => {
  const failing = peers.failingTransforms.filter((one) => one.name === name)
  const isEverywhere = failing.length + 1 === peers.processes?.length
  return failing.some(({ hasWorked }) => hasWorked) || (isEverywhere && transformCalls.isFailureTemporary(name))
}

/** The finding records-failing prints these commands too, but it ends with the restart that corrects the transform. */
const REPLAY_DEAD_LETTERS = {
  text:
    "Then mirror the dead-lettered records of each topic with replay --dead-letters, or a compacted topic with replay --from earliest"
}

const describeBroken = (name: string): string =>
  `transform "${name}" has failed on every record since a process loaded it, so that one is not ready`

/** A flow that is not running has its own finding. So has a partition that the transform blocks, with the command that skips its record. */
export const checkTransforms = (all: ReadonlyArray<FlowHandle>, path: string): void => {
  const text = "If the transform or its settings have changed, roll that back. Otherwise restore the service that it " +
    `calls, or correct it and ${adviseReload(path)}. The log has the errors, and the first call that succeeds ends this`
  for (const handle of all) {
    const { flow, state } = handle
    const failing = state.state === "running" ? state.transformCalls.listFailing() : []
    const broken = failing.filter(({ name }) => !worksInAnyFlow(name, handle, all) && !isOutageShared(name, state))
    state.transformCalls.whyBroken = broken[0] === undefined ? null : describeBroken(broken[0].name)
    const blocking = new Set(state.failedRecords.values().map(({ transform }) => transform))
    const remedies = inOrder({ text }, ...flow.deadLetter ? [REPLAY_DEAD_LETTERS] : [])
    state.problems.report(
      BROKEN_TRANSFORMS,
      broken.filter(({ name }) => !blocking.has(name)).map(({ name }) =>
        makeFinding("transform-broken", aboutFlow(flow.name), describeBroken(name), { remedies })
      )
    )
  }
}
