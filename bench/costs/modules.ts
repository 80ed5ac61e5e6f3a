/** The transform modules of the benchmark. `params.kind` selects one. */
import type { CreateTransform, Transform } from "../../src/index.ts"

const TRANSFORMS: Readonly<Record<string, Transform>> = {
  same: (record) => record,
  async: async (record) => record,
  // It waits for the event loop as a request would, and costs nothing else.
  waiting: (record) => new Promise((resolve) => setImmediate(resolve, record)),
  json: ({ value }) => {
    const order = JSON.parse(String(value)) as { customer: { email?: string } }
    delete order.customer.email
    return { value: JSON.stringify(order) }
  },
  failing: () => {
    throw new TypeError("this module fails on every record")
  }
}

export const createTransform: CreateTransform = ({ kind = "" }) => ({ transform: TRANSFORMS[kind] as Transform })
