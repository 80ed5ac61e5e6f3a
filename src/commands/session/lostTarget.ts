/**
 * The way back if a flow's target is lost between `promote` and `reverse`. The source still blocks writes then, and only the
 * target's control topic shows which of its DENYs are onceover's. So the error lists them, and the operator decides.
 */
import { Effect } from "effect"
import { sourceSettings } from "../../config/clients.ts"
import type { ResolvedConfig, ResolvedFlow } from "../../config/types.ts"
import { listTopics } from "../../util/plural.ts"
import { OpenCluster } from "../../flow/sharedClusters.ts"
import { toClusterAddress } from "../../flow/findings/adminCommand.ts"
import { makeCommand } from "../../flow/findings/commandText.ts"
import type { Advice } from "../../flow/findings/finding.ts"
import { inOrder, toAdvice, toSteps } from "../../flow/findings/remedy.ts"
import { makeFileFilter } from "../../topics/naming.ts"
import { type Acl, omitAcls } from "../../sync/acls/acl.ts"
import { makeAclCommands } from "../../sync/acls/aclCommands.ts"
import { fetchAcls } from "../../sync/acls/aclRequests.ts"
import { listBlocks, resemblesBlock } from "../../sync/acls/writeBlocks.ts"
import { knownOr } from "../../flow/findings/observed.ts"
import { readOppositeRecords } from "../../topics/otherFlows.ts"

/** The source may be down too. */
const TIMEOUT = "10 seconds"

const listPossibleBlocks = Effect.fnUntraced(function*(config: ResolvedConfig, flow: ResolvedFlow) {
  const source = yield* (yield* OpenCluster)(flow.source, sourceSettings(config, flow))
  const isInFile = makeFileFilter(config, flow)
  const denies = (yield* fetchAcls(source))?.filter((acl) => resemblesBlock(acl) && isInFile(acl.resourceName)) ?? []
  if (denies.length === 0) return []
  // After `reverse`, the source has the records of its blocks, and `promote --force` removes them.
  const opposite = yield* readOppositeRecords(flow, source)
  return omitAcls(denies, listBlocks(knownOr(opposite, new Map()), "target"))
}, Effect.scoped)

/** Adds the commands that make the flow's source writable again, if it seems to block writes. Needs only the source. */
export const adviseOnSourceBlocks = Effect.fnUntraced(
  function*<E extends Error>(config: ResolvedConfig, flow: ResolvedFlow, error: E): Effect.fn.Return<E> {
    const blocks: ReadonlyArray<Acl> = yield* Effect.orElseSucceed(
      Effect.timeout(listPossibleBlocks(config, flow), TIMEOUT),
      () => []
    )
    if (blocks.length === 0) return error
    const { source, target } = flow
    const topics = listTopics([...new Set(blocks.map(({ resourceName }) => resourceName))].toSorted())
    const earlier = toAdvice(error)
    const lift = toSteps(
      `If "${target}" is lost, the applications can return to "${source}" without the records that only "${target}" has. Leave out any DENY that you have created yourself. To allow the writes`,
      makeAclCommands(toClusterAddress(config, source), "remove", blocks)
    )
    const resume = {
      text: `If "${target}" comes back after that, then to make it the standby again, with those records left there`,
      command: makeCommand("resume", config.path, { flow: flow.name, "pass-over": true })
    }
    const advice: Advice = {
      message: `${earlier.message}. "${source}" denies writes to ${topics}, as it does after promote`,
      remedies: [...earlier.remedies, ...inOrder(...lift, resume)]
    }
    return Object.assign(error, { advice })
  }
)
