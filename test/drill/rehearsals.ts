/** The rehearsal that reads on the standby under another group id. */
import { Effect } from "effect"
import type { Group } from "./client.ts"
import { runCommand } from "./operator.ts"
import type { Oracle } from "./oracle/oracle.ts"
import { listValues } from "./oracle/violation.ts"
import { toValues } from "./view.ts"
import type { World } from "./world.ts"

/** A reader under another group id gets every record that the group has not read. */
export const rehearse = Effect.fnUntraced(function*(world: World, oracle: Oracle, group: Group) {
  const { flow, target, targetTopic } = oracle.route
  const double = { ...group, name: `rehearsal-${world.next()}` }
  const options = ["--flow", flow, "--group", group.name, "--as", double.name, "--commit"]
  const { command } = yield* runCommand(world, ["offsets", "translate", ...options])
  if (!command.isUndisturbed || !oracle.is("mirroring")) return
  const offsets = (yield* world.clients[target].committed(double)).filter(({ topic }) => topic === targetTopic)
  for (const source of oracle.sources.filter(({ committed }) => committed.has(group.name))) {
    const log = oracle.targets[source.partition]
    const { offset } = offsets.find(({ partition }) => partition === source.partition) ?? {}
    if (log === undefined) continue
    if (offset === undefined && command.code === 0) {
      oracle.fail(5, "--as committed no offset", `${group.name} in ${log}`)
    }
    const unread = toValues(source.slice(source.committed.get(group.name))).difference(toValues(log.slice(offset)))
    const skipped = log.slice().filter(({ value }) => unread.has(value))
    if (skipped.length > 0) oracle.fail(1, "--as passed unread records", listValues(skipped))
  }
})
