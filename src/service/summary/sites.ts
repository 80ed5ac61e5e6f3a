/** What differs for a flow with `failover.enabled: false`: the outage of its site is an ordinary state. */
import { findCentres, isCollecting } from "../../config/purpose.ts"
import type { ResolvedFlow } from "../../config/types.ts"
import { FLOW_ENDS, isUnreachable, listUnusableBrokers, REPLACED_CLUSTER } from "../../flow/status/brokerProblems.ts"
import type { FlowState } from "../../flow/status/flowState.ts"
import { describeState } from "../../flow/status/statusDocument.ts"
import { formatTime } from "../../util/text.ts"
import type { FlowHandle } from "../flowHandle.ts"
import type { ReportedFlow } from "./facts.ts"

type SiteHandle = Pick<FlowHandle, "flow" | "metrics" | "state">
type SiteStatus = Pick<ReportedFlow, "contacts" | "isFailoverDisabled" | "isQueued" | "isSettling" | "offline" | "site">

/** A flow is blocked for a while before its site is known to be offline, and after that has returned. */
const SETTLING_MS = 60_000
/** A start takes much longer than this to give up on a site that does not respond. */
const FIRST_CONTACT_MS = 10_000

/** Every flow asks for these, and only a reload changes them. */
const centresByFlows = new WeakMap<ReadonlyArray<ResolvedFlow>, ReadonlySet<string>>()

const listSites = (flow: ResolvedFlow, flows: ReadonlyArray<ResolvedFlow>): ReadonlyArray<string> => {
  if (!isCollecting(flow)) return []
  const centres = centresByFlows.getOrInsertComputed(flows, () => findCentres(flows))
  return [flow.source, flow.target].filter((alias) => !centres.has(alias))
}

const listContacts = ({ contacts, source, storedLags, target }: FlowState) => [
  { cluster: source, atMs: contacts.find(source) ?? storedLags[0]?.atMs ?? null },
  ...target === source ? [] : [{ cluster: target, atMs: contacts.find(target) }]
]

/** A site that rejects the login, is now another cluster, or that another process reaches, is not offline. */
const findOffline = (state: FlowState, sites: ReadonlyArray<string>): SiteStatus["offline"] => {
  if (state.reach.isReachedElsewhere || state.state === "failed") return undefined
  if (state.problems.listOf(REPLACED_CLUSTER).length > 0) return undefined
  const outages = FLOW_ENDS.flatMap((end) => {
    const problems = listUnusableBrokers(state, end)
    if (!isUnreachable(problems, state.brokerCounts[end])) return []
    return [{ cluster: state[end], since: new Date(Math.min(...problems.map(({ sinceMs }) => sinceMs))).toISOString() }]
  })
  return outages.length === 1 ? outages.find(({ cluster }) => sites.includes(cluster)) : undefined
}

/** Brings the metrics up to date too. The time for settling starts at a call, so make it regularly. */
export const checkSites = (
  { flow, metrics, state }: SiteHandle,
  flows: ReadonlyArray<ResolvedFlow>,
  wallMs: number
): SiteStatus => {
  const known = listContacts(state)
  metrics.contacts(known)
  const contacts = known.map(({ atMs, cluster }) => ({ cluster, at: formatTime(atMs) }))
  if (flow.isFailoverEnabled) return { contacts }
  const sites = listSites(flow, flows)
  metrics.sites(known.map(({ cluster }) => ({ cluster, isSite: sites.includes(cluster) })))
  const offline = findOffline(state, sites)
  const shown = { contacts, isFailoverDisabled: true, ...sites.length === 1 && { site: sites[0] as string } }
  if (offline !== undefined || describeState(state).state === "running") {
    state.settledAtMs = wallMs
    return { ...shown, ...offline && { offline } }
  }
  const isStarting = state.state === "starting"
  const isQueued = isStarting && state.startSlotAtMs === null
  const triedMs = wallMs - Math.max(state.sinceMs, state.startSlotAtMs ?? wallMs)
  const isAwaited = isStarting && triedMs >= FIRST_CONTACT_MS &&
    sites.some((site) => state.contacts.find(site) === null)
  const isRecent = sites.length > 0 && state.state !== "failed" && wallMs - state.settledAtMs < SETTLING_MS
  return { ...shown, ...isQueued && { isQueued }, ...(isAwaited || isRecent) && { isSettling: true } }
}
