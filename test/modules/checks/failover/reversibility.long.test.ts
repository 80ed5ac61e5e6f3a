/** What `init`, `check` and `promote` report if `reverse` will not work with the clusters. */
import { assert, describe } from "@effect/vitest"
import { Effect } from "effect"
import { parse } from "yaml"
import { composeFirstFile } from "../../../../src/commands/init/init.ts"
import { ZERO_UUID } from "../../../../src/kafka/wire/protocol/schema.ts"
import { itVirtual } from "../../../kit/virtualTime.ts"
import { listCodes, makeRecoveryWorld, type World } from "../../commands/recoveryWorld.ts"

const CODE = "clusters-irreversible"
const CONSUMER = { "group.protocol": "consumer", "group.membership": "consumer", name: "flow" }

const init = ({ east, west }: World) => {
  const [source, target] = [east, west].map(({ bootstrap }) => ({ address: bootstrap, alias: null, properties: null }))
  return composeFirstFile({ purpose: "migration", out: "new.yaml", source: source!, target: target!, topics: null }, {})
}

const makeOldWorld = Effect.fnUntraced(function*(hasHeader: boolean) {
  const world = yield* makeRecoveryWorld([], { ...CONSUMER, "provenance.header.enabled": hasHeader })
  const { topics } = world.east.state
  for (const [name, topic] of topics) topics.set(name, { ...topic, id: ZERO_UUID })
  return world
})

describe("a source without topic ids", () => {
  itVirtual("gets a warning and the provenance header from init", () =>
    Effect.gen(function*() {
      const { warnings, yaml } = yield* init(yield* makeOldWorld(false))
      assert.match(warnings.join("\n"), /reverse will refuse .* "old" has no topic ids.* second flow/)
      assert.isTrue(parse(yaml).flows[0]["provenance.header.enabled"])
    }))

  itVirtual.each([[true, "note"], [false, "risk"]] as const)(
    "with the header set to %s, is a %s of check",
    ([hasHeader, severity]) =>
      Effect.gen(function*() {
        const { run } = yield* makeOldWorld(hasHeader)
        assert.strictEqual((yield* run("check")).find(CODE, "flow").severity, severity)
      })
  )
})

describe("a source that cannot run transactions", () => {
  itVirtual("is reported by init, check and promote, and stops none of them", () =>
    Effect.gen(function*() {
      const world = yield* makeRecoveryWorld([], CONSUMER)
      assert.notInclude(listCodes(yield* world.run("check")), CODE)
      world.east.configure("broker", "", { "transaction.state.log.replication.factor": "3" })
      assert.match((yield* init(world)).warnings.join("\n"), /"old" cannot run transactions/)
      yield* world.catchUp
      for (const line of ["check", "promote"]) assert.include(listCodes(yield* world.run(line)), CODE)
    }))
})
