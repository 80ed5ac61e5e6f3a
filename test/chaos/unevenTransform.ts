/** A module that returns each record unchanged: mostly at once, but also after a wait or a temporary failure. */
import { setTimeout as delay } from "node:timers/promises"
import type { Transform } from "../../src/index.ts"

let calls = 0

export const transform: Transform = (record) => {
  calls++
  if (calls % 7_001 === 0) throw Object.assign(new Error("the service is unavailable"), { retriable: true })
  if (calls % 3_001 === 0) return delay(5, record)
  return calls % 10 === 0 ? Promise.resolve(record) : record
}
