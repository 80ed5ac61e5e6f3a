/** Needs no Kafka. Run it with: node --test addTier.test.mts */
import assert from "node:assert/strict"
import { after, test } from "node:test"
import { createTransform } from "./addTier.mts"
import { startService } from "./service.mts"

const { server, url } = await startService(0)
after(() => server.close())

const addTier = async (customer: string) => {
  const { transform } = await createTransform({ url })
  const position = { topic: "east.orders", partition: 0, offset: 0, timestamp: 0 }
  const record = { ...position, key: Buffer.from(customer), value: Buffer.from("{}"), headers: [] }
  return await transform(record, { params: { url }, signal: new AbortController().signal })
}

test("adds the customer's tier", async () => {
  assert.deepEqual(await addTier("alice"), { headers: [{ key: "tier", value: "gold" }] })
  assert.deepEqual(await addTier("carol"), { headers: [{ key: "tier", value: "unknown" }] })
})

test("requests a retry if the service fails", async () => {
  server.removeAllListeners("request").on("request", (_, response) => response.writeHead(503).end())
  await assert.rejects(addTier("alice"), { retriable: true })
})
