/**
 * One HTTP request and its whole response, for token endpoints and schema registries.
 *
 * This uses node:http, because Node's `fetch` takes a trust store or client certificate only through the undici package.
 * Redirects are not followed, so credentials reach only the configured URLs.
 */
import { Agent as HttpAgent, type IncomingHttpHeaders, request as httpRequest } from "node:http"
import { Agent as HttpsAgent, type AgentOptions, request as httpsRequest } from "node:https"
import { findProxyOptions } from "../../../util/httpProxy.ts"
import { parseJson } from "../../../util/json.ts"
import { CONNECT_OPTIONS, toServerName } from "./dial.ts"

/** Node's shared agent would reuse a connection that was verified with another cluster's trust store. */
export const makeAgent = (url: URL, timeoutMs: number, options: AgentOptions): HttpAgent =>
  new (url.protocol === "https:" ? HttpsAgent : HttpAgent)({ ...options, ...findProxyOptions(timeoutMs) })

export interface ExchangeRequest {
  readonly url: URL
  /** Replaces that of `url`, and is sent as it is. */
  readonly path?: string
  readonly method: string
  readonly headers: Readonly<Record<string, string>>
  readonly body: string | undefined
  readonly agent: HttpAgent
  readonly signal: AbortSignal
  readonly maxResponseBytes: number
}

export interface ExchangeResponse {
  readonly status: number
  readonly headers: IncomingHttpHeaders
  /** Undefined if it is not JSON. */
  readonly body: unknown
}

export const exchange = ({ body, maxResponseBytes, url, ...options }: ExchangeRequest): Promise<ExchangeResponse> =>
  new Promise((resolve, reject) => {
    const send = url.protocol === "https:" ? httpsRequest : httpRequest
    const request = send(
      url,
      { ...CONNECT_OPTIONS, ...options, servername: toServerName(url.hostname) },
      (response) => {
        const chunks: Array<Buffer> = []
        let size = 0
        response.on("data", (chunk: Buffer) => {
          size += chunk.length
          if (size <= maxResponseBytes) chunks.push(chunk)
          else response.destroy(new Error(`the response is larger than ${maxResponseBytes} bytes`))
        })
        response.on("error", reject)
        response.on("end", () => {
          const { headers, statusCode: status = 0 } = response
          resolve({ status, headers, body: parseJson(Buffer.concat(chunks).toString()) })
        })
      }
    )
    request.on("error", reject)
    // Node adds Content-Length to a body that is given at once.
    request.end(body)
  })
