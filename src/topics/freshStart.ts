/** The steps that start a flow over after one of its clusters was replaced. They stop no other flow of the service. Pure. */
import { adviseReload } from "../config/noFile.ts"
import { isFailoverRuledOut } from "../config/purpose.ts"
import type { ResolvedConfig, ResolvedFlow } from "../config/types.ts"
import { makeCommand } from "../flow/findings/commandText.ts"
import type { Remedy } from "../flow/findings/finding.ts"
import { inOrder } from "../flow/findings/remedy.ts"

/** A service needs an enabled flow, so only then can a reload stop this one. */
export const hasOtherEnabledFlows = (config: ResolvedConfig, { name }: Pick<ResolvedFlow, "name">): boolean =>
  config.flows.some((other) => other.enabled && other.name !== name)

/** `goal` opens the first step. `settings` are what the flow needs from then on. */
const adviseOnFreshStart = (config: ResolvedConfig, flow: ResolvedFlow, goal: string, settings: string) => {
  // The replaced cluster cannot be checked for stranded records.
  const force = flow.isFailoverEnabled
  const { name } = flow.reverses ?? flow
  const reload = adviseReload(config.path)
  const hasOthers = hasOtherEnabledFlows(config, { name })
  return inOrder(
    { text: `${goal}, ${hasOthers ? `set enabled: false on flow ${name}, and ${reload}` : "stop the flow"}` },
    { text: "Once it has stopped", command: makeCommand("retire", config.path, { flow: name, yes: true, force }) },
    { text: hasOthers ? `Then enable the flow${settings}, and ${reload}` : `Then start the flow${settings}` }
  )
}

export const adviseOnNewSource = (config: ResolvedConfig, flow: ResolvedFlow): ReadonlyArray<Remedy> => {
  const goal = isFailoverRuledOut(flow)
    ? `If "${flow.source}" was reinstalled, then to append its new records to the old copies`
    : "To append the new cluster's records instead, and never to fail over from the earlier one"
  return adviseOnFreshStart(config, flow, goal, " with on.target.in.use: continue")
}

/** Only for a flow without failover: `retire` would also delete the state of a reverse flow, which a recovery needs. */
export const adviseOnNewTarget = (config: ResolvedConfig, flow: ResolvedFlow): ReadonlyArray<Remedy> =>
  adviseOnFreshStart(config, flow, `If "${flow.target}" was reinstalled, then to mirror everything to it again`, "")
