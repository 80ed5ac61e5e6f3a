/** Gives the target the schemas of the records that a command mirrors. Unlike a lane, a command waits for the registries. */
import { Effect } from "effect"
import type { ResolvedConfig, ResolvedFlow } from "../../config/types.ts"
import type { Rec } from "../../kafka/wire/batch/records.ts"
import type { TransformChain } from "../../mirror/transforms/chain.ts"
import { SchemasUnavailable } from "./copier.ts"
import { copyRemainingSchemas } from "./failover.ts"
import { IdRewriter } from "./idRewriter.ts"
import { type CopierOptions, openCopier } from "./open.ts"
import { TopicIds, type Verdicts } from "./topicIds.ts"

/** Returns a function that extends the chain for some records, or null if the flow preserves their ids. */
export const openCommandTranslator = Effect.fnUntraced(
  function*(config: ResolvedConfig, flow: ResolvedFlow, options: CopierOptions, topic: string) {
    if (flow.schemas?.mode === "preserve-ids") {
      const problems = yield* copyRemainingSchemas(config, flow, options, (one) => one === topic)
      return problems.length === 0 ? null : yield* new SchemasUnavailable({ what: problems.join("\n") })
    }
    const copier = yield* openCopier(config, flow, options)
    const ids = new TopicIds(topic, copier, (id) => Effect.map(copier.copyId(id, topic), (copy) => copy ?? "unknown"))
    return Effect.fnUntraced(function*(chain: TransformChain, records: ReadonlyArray<Rec>) {
      let verdicts: Verdicts = new Map()
      while (true) {
        const rewriter = new IdRewriter(ids, verdicts)
        for (const record of records) rewriter.rewrite(record)
        if (rewriter.pending.size === 0) return rewriter.prependTo(chain)
        verdicts = new Map([...verdicts, ...yield* ids.lookUp(rewriter.pending.values())])
      }
    })
  }
)
