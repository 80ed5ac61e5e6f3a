/** When a command stops waiting for a flow that makes no progress. Pure. */
import { STALL_MS } from "../../service/catchUp/goal.ts"

/** Past the deadline of `--wait`, a drain goes on only while it makes progress. */
const LATE_STALL_MS = 10_000

export const isStalled = (movedAtMs: number, atMs: number, deadlineMs: number): boolean =>
  atMs - movedAtMs >= (atMs < deadlineMs ? STALL_MS : LATE_STALL_MS)
