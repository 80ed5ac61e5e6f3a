/** Limits the control records that follow the groups' commits. Groups commit all the time, and every command reads the whole topic. */
import type { ControlRecord } from "../../flow/control/recordKind.ts"
import { TokenBucket } from "../../util/tokenBucket.ts"

const BURST_BYTES = 256 * 1024
/** About 3 MB a week, which is how long a broker by default leaves a segment uncompacted. */
const MS_PER_BYTE = 200

export class WriteBudget extends TokenBucket {
  constructor() {
    super(BURST_BYTES, MS_PER_BYTE)
  }

  get isSpent(): boolean {
    return this.tokens <= 0
  }

  spend([key, value]: ControlRecord): void {
    this.tokens -= key.length + (value?.length ?? 0)
  }
}
