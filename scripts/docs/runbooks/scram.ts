/** Lets a client log in to an embedded cluster with SCRAM-SHA-512. The cluster does not check the client's proof. */
import { createHmac, pbkdf2Sync } from "node:crypto"
import { saslAuthenticate } from "../../../src/kafka/wire/messages/saslAuthenticate.ts"
import { saslHandshake } from "../../../src/kafka/wire/messages/saslHandshake.ts"
import type { Embedded } from "../../../test/kit/embedded/embedded.ts"
import { handler } from "../../../test/kit/embedded/handlers/handler.ts"

const SALT = Buffer.from("runbook")
const ITERATIONS = 4096
const GS2_HEADER = "n,,"

const hmac = (key: Buffer, text: string): Buffer => createHmac("sha512", key).update(text).digest()

export const installScram = ({ driver: { engine } }: Embedded, password: string): void => {
  const serverKey = hmac(pbkdf2Sync(password, SALT, ITERATIONS, 64, "sha512"), "Server Key")
  /** The first two messages of each connection's exchange. */
  const openings = new Map<string, string>()

  const respond = (connectionId: string, message: string): string => {
    if (message.startsWith(GS2_HEADER)) {
      const nonce = /,r=([^,]+)/.exec(message)?.[1] ?? ""
      const challenge = `r=${nonce}broker,s=${SALT.toString("base64")},i=${ITERATIONS}`
      openings.set(connectionId, `${message.slice(GS2_HEADER.length)},${challenge}`)
      return challenge
    }
    const transcript = `${openings.get(connectionId)},${message.replace(/,p=.*/, "")}`
    return `v=${hmac(serverKey, transcript).toString("base64")}`
  }

  engine.setHandler(handler(saslHandshake, () => ({ errorCode: 0, mechanisms: ["SCRAM-SHA-512"] })))
  engine.setHandler(handler(saslAuthenticate, ({ connection, request }) => ({
    errorCode: 0,
    errorMessage: null,
    authBytes: Buffer.from(respond(connection.id, request.authBytes.toString()))
  })))
}
