/**
 * HTTP proxies. With NODE_USE_ENV_PROXY=1 or --use-env-proxy, Node applies HTTPS_PROXY, HTTP_PROXY and NO_PROXY to `fetch` and to its
 * global agents, but not to any other agent.
 */
import { type AgentOptions, globalAgent } from "node:https"

/** The options that make an agent use the proxy of Node's global agent, or null if that has none. */
export const findProxyOptions = (timeoutMs: number): AgentOptions | null => {
  const { proxyEnv } = globalAgent.options
  // A request cannot be aborted while it waits for its tunnel, so the tunnel needs a timeout of its own.
  return proxyEnv === undefined ? null : { proxyEnv, timeout: timeoutMs }
}

/** Null for any other error. Node's own message quotes the proxy's URL, with its password. */
export const describeTunnelError = (error: unknown): string | null => {
  const { code, statusCode } = error as { readonly code?: string; readonly statusCode?: number }
  if (code !== "ERR_PROXY_TUNNEL") return null
  const what = statusCode === undefined ? "did not open a tunnel" : `denied the tunnel with HTTP ${statusCode}`
  return `the proxy ${what}; check HTTPS_PROXY, or add the host to NO_PROXY`
}
