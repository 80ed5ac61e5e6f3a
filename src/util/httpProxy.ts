/**
 * HTTP proxies. With NODE_USE_ENV_PROXY=1 or --use-env-proxy, Node applies HTTPS_PROXY, HTTP_PROXY and NO_PROXY to `fetch` and to its
 * global agents, but not to any other agent.
 */
import { type AgentOptions, globalAgent } from "node:https"
import { BlockList, isIP } from "node:net"

/** `entry` is an IP address or a CIDR range. An IPv6 address has several spellings, so texts cannot be compared. */
const coversAddress = (entry: string, address: string): boolean => {
  const [, network = "", bits] = /^\[?([\da-f:.]+)\]?(?:\/(\d+))?$/i.exec(entry) ?? []
  const version = isIP(network)
  const [family, maxBits] = version === 4 ? ["ipv4", 32] as const : ["ipv6", 128] as const
  const prefixBits = Number(bits ?? maxBits)
  if (version === 0 || isIP(address) !== version || prefixBits > maxBits) return false
  const range = new BlockList()
  range.addSubnet(network, prefixBits, family)
  return range.check(address, family)
}

/** curl ignores a domain's leading dot, and a trailing dot of the domain or the host. Empty if the entry is no domain. */
const spellDomain = (entry: string): ReadonlyArray<string> => {
  const [, domain] = /^\.?(\w[\w-]*(?:\.[\w-]+)*)\.?$/.exec(entry) ?? []
  return domain === undefined || isIP(domain) !== 0 ? [] : [domain, `.${domain}`, `${domain}.`, `.${domain}.`]
}

/**
 * Adds what NO_PROXY means to curl, in a form that Node understands. Node's agents split the list only at commas, compare dots
 * literally, and know no CIDR range. So this lists each spelling of a domain, and the hosts of `urls` that are in a range.
 * Spaces separate entries too, as they do before curl 8.9.
 */
export const expandNoProxy = (list: string, urls: ReadonlyArray<URL>): string => {
  const entries = list.split(/[\s,]+/).filter((entry) => entry !== "")
  const hosts = urls.flatMap(({ hostname }) => {
    const address = hostname.replace(/^\[|\]$/g, "")
    // Node's agents compare an IPv6 address without its brackets, and `fetch` compares it with them.
    return entries.some((entry) => coversAddress(entry, address)) ? [address, hostname] : []
  })
  return [...new Set([...entries, ...entries.flatMap(spellDomain), ...hosts])].join()
}

/** The options that make an agent use the proxy of Node's global agent, or null if that has none. `urls`: those known to be requested. */
export const findProxyOptions = (timeoutMs: number, urls: ReadonlyArray<URL> = []): AgentOptions | null => {
  const { proxyEnv } = globalAgent.options
  if (proxyEnv === undefined) return null
  const noProxy = expandNoProxy(proxyEnv.no_proxy || proxyEnv.NO_PROXY || "", urls)
  // A request cannot be aborted while it waits for its tunnel, so the tunnel needs a timeout of its own.
  return { proxyEnv: { ...proxyEnv, no_proxy: noProxy }, timeout: timeoutMs }
}

/** Call it before `fetch` requests this URL. `fetch` takes no proxy options, but reads the variable at each request. */
export const applyNoProxyToFetch = (url: URL): void => {
  const name = process.env["no_proxy"] === undefined ? "NO_PROXY" : "no_proxy"
  // curl takes an empty no_proxy as unset, and `fetch` does not.
  const list = process.env["no_proxy"] || process.env["NO_PROXY"]
  if (list !== undefined && globalAgent.options.proxyEnv !== undefined) process.env[name] = expandNoProxy(list, [url])
}

/** Null for any other error. Node's own message quotes the proxy's URL, with its password. */
export const describeTunnelError = (error: unknown): string | null => {
  const { code, statusCode } = error as { readonly code?: string; readonly statusCode?: number }
  if (code !== "ERR_PROXY_TUNNEL") return null
  const what = statusCode === undefined ? "did not open a tunnel" : `denied the tunnel with HTTP ${statusCode}`
  return `the proxy ${what}; check HTTPS_PROXY, or add the host to NO_PROXY`
}
