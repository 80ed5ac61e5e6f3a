/** Waits 10 ms for each record, like a lookup, and changes nothing. It prints the number of its calls at the end. */
import { setTimeout as sleep } from "node:timers/promises"
import type { CreateTransform } from "../../src/index.ts"

export const createTransform: CreateTransform = () => {
  let calls = 0
  return {
    transform: (record) => {
      calls++
      return sleep(10, record)
    },
    close: () => console.log(`calls ${calls}`)
  }
}
