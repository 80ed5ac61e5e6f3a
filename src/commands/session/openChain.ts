/** Opens a flow's transforms for a command. */
import { Effect } from "effect"
import type { ResolvedConfig, ResolvedFlow } from "../../config/types.ts"
import type { MaskCounts } from "../../metrics/maskCounts.ts"
import { openCommandChain } from "../../mirror/transforms/build.ts"
import { IN_COMMAND } from "../../mirror/transforms/fields/sourceSchemas.ts"
import type { TransformChain } from "../../mirror/transforms/chain.ts"
import { withKeyGuard } from "../../mirror/transforms/resultGuards.ts"
import { openRegistrySchemas, openTransformSchemas } from "../../sync/schemas/transformSchemas.ts"

export const openFlowChain = (config: ResolvedConfig, flow: ResolvedFlow, masks?: MaskCounts) =>
  Effect.flatMap(
    openTransformSchemas(config, flow, IN_COMMAND),
    (schemas) => Effect.map(openCommandChain(flow.transforms, { masks, schemas }), (chain) => withKeyGuard(flow, chain))
  )

/** The source's schemas, for a command that reads fields itself. Null if the source has no registry. */
export const openFieldSchemas = (config: ResolvedConfig, flow: ResolvedFlow, chain: TransformChain | null) =>
  chain?.schemas ? Effect.succeed(chain.schemas) : openRegistrySchemas(config, flow, IN_COMMAND)
