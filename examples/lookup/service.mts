/** A stand-in for your lookup service. Start it with: node service.mts */
import { once } from "node:events"
import { createServer } from "node:http"
import type { AddressInfo } from "node:net"

const TIERS = new Map([["alice", "gold"], ["bob", "silver"]])

export const startService = async (port: number) => {
  const server = createServer((request, response) => {
    const query = new URLSearchParams(request.url?.split("?")[1])
    const tier = TIERS.get(query.get("customer") ?? "")
    response.writeHead(tier === undefined ? 404 : 200).end(tier)
  })
  await once(server.listen(port, "127.0.0.1"), "listening")
  return { server, url: `http://127.0.0.1:${(server.address() as AddressInfo).port}` }
}

if (import.meta.main) console.log(`listening on ${(await startService(8099)).url}`)
