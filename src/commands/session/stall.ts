/** When a command stops waiting for a flow that makes no progress. Pure. */
import { STALL_MS } from "../../service/catchUp/goal.ts"

/** Past the deadline of `--wait`, or once the flow itself reports a stall, a command waits only while there is progress. */
const LATE_STALL_MS = 10_000

export const isStalled = (movedAtMs: number, atMs: number, patientUntilMs: number): boolean =>
  atMs - movedAtMs >= (atMs < patientUntilMs ? STALL_MS : LATE_STALL_MS)
