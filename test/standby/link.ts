/** A TCP link on loopback between onceover and one broker. */
import { once } from "node:events"
import { connect, createServer, type Socket } from "node:net"

const HOST = "127.0.0.1"

export class Link {
  readonly #sockets = new Set<Socket>()
  readonly #forgotten = new WeakSet<Socket>()
  readonly #server = createServer({ noDelay: true })
  readonly #port: number
  readonly #delayMs: number
  #isSilent = false
  #hold: { readonly text: string; readonly onHeld: (bytes: Buffer) => void } | null = null

  private constructor(port: number, delayMs: number) {
    this.#port = port
    this.#delayMs = delayMs
  }

  static async open(port: number, brokerPort: number, delayMs = 0): Promise<Link> {
    const link = new Link(port, delayMs)
    link.#server.on("connection", (client) => {
      const broker = connect({ host: HOST, port: brokerPort, noDelay: true })
      link.#forward(client, broker)
      link.#forward(broker, client)
    })
    await link.listen()
    return link
  }

  /** After `close`, the link refuses connections until this is called. */
  async listen(): Promise<void> {
    if (!this.#server.listening) await once(this.#server.listen(this.#port, HOST), "listening")
  }

  #delay(deliver: () => void): void {
    if (this.#delayMs === 0) deliver()
    else setTimeout(deliver, this.#delayMs)
  }

  #forward(from: Socket, to: Socket): void {
    this.#sockets.add(from)
    from.on("data", (chunk: Buffer) => {
      if (this.#hold !== null && chunk.includes(this.#hold.text)) this.#hold.onHeld(chunk)
      else if (!this.#forgotten.has(from)) this.#delay(() => to.write(chunk))
    })
    from.on("error", () => from.destroy())
    from.on("close", () => {
      this.#sockets.delete(from)
      if (!this.#forgotten.has(from)) this.#delay(() => to.end())
    })
    if (this.#isSilent) from.pause()
  }

  /** Keeps the next bytes that contain the text from arriving, and closes the link. A small request is returned whole. */
  async hold(text: string): Promise<Buffer> {
    const held = await new Promise<Buffer>((onHeld) => this.#hold = { text, onHeld })
    this.#hold = null
    this.close()
    return held
  }

  /** A silent link accepts connections and keeps them open, but passes no bytes. They arrive late, once it is restored. */
  setSilent(isSilent: boolean): void {
    this.#isSilent = isSilent
    for (const socket of this.#sockets) {
      if (isSilent) socket.pause()
      else socket.resume()
    }
  }

  /** As a NAT gateway that fails over: the open connections pass nothing again, not even their end. New ones work. */
  forgetConnections(): void {
    for (const socket of this.#sockets) this.#forgotten.add(socket)
  }

  dropConnections(): void {
    for (const socket of this.#sockets) socket.destroy()
  }

  close(): void {
    this.#server.close()
    this.dropConnections()
  }
}
