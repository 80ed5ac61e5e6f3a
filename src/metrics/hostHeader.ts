/**
 * Keeps web pages from reading the routes through loopback. A page can make its own DNS name resolve to 127.0.0.1 (DNS rebinding),
 * but its requests then have that name as their Host. So on loopback, the Host must be one that no stranger can register.
 *
 * Requests on other interfaces are not checked, because the names that lead there, such as an Ingress's, are unknown.
 */
import { BlockList, isIP } from "node:net"
import { hostname } from "node:os"

const LOOPBACK = new BlockList()
LOOPBACK.addSubnet("127.0.0.0", 8)
LOOPBACK.addAddress("::1", "ipv6")

/** A name without a dot, or in a domain that the public DNS lacks. A sidecar proxy passes on the names of Kubernetes' Services. */
const PRIVATE_NAME = /^[^.]+$|\.(localhost|local|internal|svc)$/

export interface AddressedRequest {
  /** The Host header. Only HTTP/1.0 may omit it, which no browser speaks. */
  readonly host: string | undefined
  /** The address at which the connection has arrived. */
  readonly localAddress: string
}

export const isHostAllowed = ({ host, localAddress }: AddressedRequest, listenHost: string): boolean => {
  if (host === undefined || !LOOPBACK.check(localAddress, isIP(localAddress) === 6 ? "ipv6" : "ipv4")) return true
  const name = URL.parse(`http://${host}`)?.hostname.replace(/^\[|[\].]$/g, "") ?? ""
  return isIP(name) !== 0 || PRIVATE_NAME.test(name) ||
    [listenHost, hostname()].some((own) => own.toLowerCase() === name)
}
