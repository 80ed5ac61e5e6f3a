/**
 * Opens and resets the socket to a broker, with or without TLS. With `onread`, the OS reads straight into the response's buffer,
 * instead of into a new 64 KB chunk for every read.
 */
import {
  connect as connectTcp,
  getDefaultAutoSelectFamilyAttemptTimeout,
  isIP,
  type OnReadOpts,
  type Socket
} from "node:net"
import { connect as connectTls, type ConnectionOptions as TlsOptions, TLSSocket } from "node:tls"
import type { HostPort } from "../settings.ts"
import { HostResolver } from "./hostLookup.ts"

const KEEP_ALIVE_MS = 60_000

/** For every socket and HTTP request. */
export const CONNECT_OPTIONS = {
  lookup: new HostResolver().lookup,
  // A host may have several addresses, some of them unreachable. By default Node abandons each but the last after 500 ms, so
  // with a longer round trip, connecting would fail whenever the last address is unreachable.
  autoSelectFamilyAttemptTimeout: Math.max(getDefaultAutoSelectFamilyAttemptTimeout(), 1_000)
}

const DNS_LABEL = /^[a-z0-9]([a-z0-9-]{0,61}[a-z0-9])?$/i

/**
 * The name to send as SNI, or "" for none. A Java server aborts the handshake on a name with an underscore or a trailing dot.
 * Without SNI, the certificate is still checked against the host.
 */
export const toServerName = (host: string): string => {
  const name = host.replace(/\.$/, "")
  return isIP(name) === 0 && name.split(".").every((label) => DNS_LABEL.test(label)) ? name : ""
}

/** The socket owns a buffer from `onread.buffer` until it calls `onread.callback`, and then requests the next one. */
export const dial = (
  { host, port }: HostPort,
  tls: TlsOptions | null,
  onread: OnReadOpts,
  onConnect: () => void
): Socket => {
  const options = { ...CONNECT_OPTIONS, ...tls, host, port, onread }
  const socket = tls === null
    ? connectTcp(options, onConnect)
    : connectTls({ ...options, servername: toServerName(host) }, onConnect)
  return socket.setNoDelay(true).setKeepAlive(true, KEEP_ALIVE_MS)
}

/**
 * Closes the socket, and discards what the kernel has not sent yet. After an ordinary close, the kernel goes on sending for minutes,
 * so a request that was given up could still arrive. Node cannot reset a TLS socket, or one that is not open for writing.
 */
export const reset = (socket: Socket): void => {
  if (socket instanceof TLSSocket || socket.connecting || !socket.writable) socket.destroy()
  else socket.resetAndDestroy()
}
