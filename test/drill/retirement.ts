/** Invariant 36 for `retire`, which deletes what a flow needs to find the records that a failover has stranded. */
import { Effect } from "effect"
import { runCommand } from "./operator.ts"
import { listValues } from "./oracle/violation.ts"
import { stopService } from "./recovery.ts"
import type { World } from "./world.ts"

/** The operator stops the service, and retires the first flow. If that succeeds, the history ends. */
export const retire = Effect.fnUntraced(function*(world: World) {
  const { flow } = world.oracles[0]!.route
  for (const process of world.liveServices) world.thaw(process)
  for (const host of world.services.keys()) yield* stopService(world, host)
  const { process } = yield* runCommand(world, ["retire", "--flow", flow, "--yes"])
  world.isRetired = process.apis.has("DeleteTopics")
  const promoted = world.oracles.filter((oracle) => oracle.route.flow === flow && oracle.is("promoted"))
  const stranded = promoted.flatMap(({ missing }) => missing.filter(({ copies }) => copies === 0))
  if (!world.isRetired || stranded.length === 0) return
  world.fail({ invariant: 36, rule: "retire gave up stranded records", detail: listValues(stranded) })
})
