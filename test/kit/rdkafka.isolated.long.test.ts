import { assert, describe, it, vi } from "vitest"
import { connect, disconnect, Producer } from "./rdkafka.ts"

describe("a producer of librdkafka", () => {
  it("is not polled while it disconnects, which would end the process now and then", async ({ onTestFinished }) => {
    vi.useFakeTimers({ toFake: ["setInterval", "clearInterval"] })
    onTestFinished(() => void vi.useRealTimers())
    const producer = new Producer({ "test.mock.num.brokers": 1 } as never, {})
    await connect(producer)
    const poll = vi.spyOn(producer, "poll")
    producer.setPollInterval(5)
    vi.advanceTimersByTime(5)
    const gone = disconnect(producer)
    vi.advanceTimersByTime(50)
    await gone
    assert.strictEqual(poll.mock.calls.length, 1)
  })
})
