import { assert, it } from "@effect/vitest"
import { Effect } from "effect"
import { findCentres } from "../../../src/config/purpose.ts"
import { load } from "../../kit/configFile.ts"

it.effect.each([
  ["one flow", "a>x", "x"],
  ["one site with a flow in each direction", "a>x x>a", "x"],
  ["sites that only receive", "x>a x>b", "x"],
  ["three equal regions", "a>x b>x c>y d>y e>z f>z", "xyz"],
  ["sites that feed two centres", "a>x a>y b>x b>y c>x c>y", "xy"]
])("finds the centres of %s", ([, links, expected]) =>
  Effect.gen(function*() {
    const flows = links!.split(" ").map(([source, , target]) => ({
      name: `${source}-${target}`,
      source,
      target,
      topics: [`${source}${target}`],
      "failover.enabled": false
    }))
    const aliases = flows.flatMap(({ source, target }) => [source, target])
    const clusters = Object.fromEntries(
      aliases.map((alias) => [alias, { "bootstrap.servers": `${alias}.invalid:9092` }])
    )
    const { config, lines } = yield* load({ clusters, flows })
    assert.isNotNull(config, lines.join("\n"))
    assert.sameMembers([...findCentres(config!.flows)], [...expected!])
  }))
