/** Counts what the mirror sends to a broker and receives from it, by forwarding a loopback port. */
import { once } from "node:events"
import { connect, createServer, type Socket } from "node:net"
import { fetch } from "../../src/kafka/wire/messages/fetch.ts"

const HOST = "127.0.0.1"
/** A request's size and API key. The first topic of a Fetch request is within this many bytes too. */
const HEAD_BYTES = 256

/** Passes the first bytes and the size of each frame to `onFrame`. */
export const splitFrames = (onFrame: (head: Buffer, size: number) => void) => {
  let pending: Buffer = Buffer.alloc(0)
  let skipped = 0
  return (chunk: Buffer): void => {
    pending = pending.length === 0 ? chunk : Buffer.concat([pending, chunk])
    while (true) {
      const passed = Math.min(skipped, pending.length)
      skipped -= passed
      pending = pending.subarray(passed)
      if (pending.length < 4) return
      const size = 4 + pending.readInt32BE()
      const headSize = Math.min(size, HEAD_BYTES)
      if (pending.length < headSize) return
      onFrame(pending.subarray(0, headSize), size)
      skipped = size
    }
  }
}

export class TrafficMeter {
  /** By API key. The bytes are those of requests and responses. */
  readonly apis = new Map<number, { requests: number; bytes: number }>()
  /** Once it is set, the responses to this topic's fetches count in `controlBytesRead`. */
  controlTopicId: Buffer | null = null
  controlBytesRead = 0
  /** Those that are open now. */
  connections = 0

  reset(): void {
    this.apis.clear()
    this.controlBytesRead = 0
  }

  #count(api: number, requests: number, bytes: number): void {
    const known = this.apis.get(api) ?? { requests: 0, bytes: 0 }
    this.apis.set(api, { requests: known.requests + requests, bytes: known.bytes + bytes })
  }

  /** A broker responds to a connection's requests in order. */
  #watch(client: Socket, broker: Socket): void {
    const inFlight: Array<{ readonly api: number; readonly readsControl: boolean }> = []
    const onRequest = (head: Buffer, size: number): void => {
      const api = head.readInt16BE(4)
      const readsControl = api === fetch.key && this.controlTopicId !== null && head.includes(this.controlTopicId)
      inFlight.push({ api, readsControl })
      this.#count(api, 1, size)
    }
    const onResponse = (_: Buffer, size: number): void => {
      const request = inFlight.shift()
      if (request !== undefined) this.#count(request.api, 0, size)
      if (request?.readsControl === true) this.controlBytesRead += size
    }
    this.connections++
    client.once("close", () => this.connections--)
    client.on("data", splitFrames(onRequest)).on("error", () => broker.destroy()).pipe(broker)
    broker.on("data", splitFrames(onResponse)).on("error", () => client.destroy()).pipe(client)
  }

  /** Returns the function that stops listening. */
  async forward(from: number, to: number): Promise<() => void> {
    const server = createServer(
      { noDelay: true },
      (client) => this.#watch(client, connect({ host: HOST, port: to, noDelay: true }))
    )
    await once(server.listen(from, HOST), "listening")
    return () => void server.close()
  }
}
