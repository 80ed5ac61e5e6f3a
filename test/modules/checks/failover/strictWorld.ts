/** A lifecycle world with `failover.strict`, whose operator can change topic configs as a finding advises. */
import { Effect } from "effect"
import { listFindings } from "../../../../src/checks/failover/assess.ts"
import { WHOLE_FLOW } from "../../../../src/checks/failover/scope.ts"
import { readSnapshot } from "../../../../src/checks/failover/snapshot.ts"
import type { Finding } from "../../../../src/flow/findings/finding.ts"
import { openReader } from "../../../../src/commands/session/openReader.ts"
import type { Plain } from "../../../kit/configFile.ts"
import { brokersOf } from "../../service/flowWorld.ts"
import { runLine } from "../../commands/commandLine.ts"
import { makeLifecycleWorld } from "../../commands/lifecycleWorld.ts"

export const makeStrictWorld = Effect.fnUntraced(function*(flow: Plain = {}) {
  const world = yield* makeLifecycleWorld({ "failover.strict": true, ...flow })
  /** Does what a remedy's kafka-configs.sh does. */
  const alterAsPrinted = ({ remedies }: Finding, choice: number): void => {
    const words = remedies[choice]!.command!
    const option = (name: string) => words[words.indexOf(`--${name}`) + 1]!
    const cluster = [world.east, world.west].find((one) =>
      brokersOf(one).some(({ host, port }) => `${host}:${port}` === option("bootstrap-server"))
    )!
    const topic = option("entity-name")
    if (words.includes("--delete-config")) cluster.state.settings.get(`topic:${topic}`)!.delete(option("delete-config"))
    else cluster.configure("topic", topic, Object.fromEntries([option("add-config").split("=")]))
  }
  const readFindings = openReader(world.loaded, world.loaded.flows[0]!).pipe(
    Effect.flatMap((reader) => readSnapshot(reader, WHOLE_FLOW)),
    Effect.map(listFindings),
    Effect.scoped
  )
  return { ...world, alterAsPrinted, readFindings, reverse: runLine(world, "reverse --stranded leave") }
})
