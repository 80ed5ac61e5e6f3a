/** A mirror's grants and writes are never taken for those of an application. */
import { inVirtualTime } from "../../../kit/virtualTime.ts"
import { assert, it } from "vitest"
import { Effect } from "effect"
import { planGrants } from "../../../../src/commands/check/printAcls.ts"
import { installAcls } from "../../../kit/embedded/acls.ts"
import { load } from "../../../kit/configFile.ts"
import { makeRecoveryWorld } from "../../commands/recoveryWorld.ts"

const loginAs = (user: string) => ({
  "bootstrap.servers": "unused.invalid:9092",
  "security.protocol": "SASL_PLAINTEXT",
  "sasl.mechanism": "PLAIN",
  "sasl.jaas.config":
    `org.apache.kafka.common.security.plain.PlainLoginModule required username="${user}" password="p";`
})

/** What `check --print-acls` grants the mirror of a second team, by cluster. */
const listGrants = Effect.fnUntraced(function*(settings) {
  const flow = { name: "theirs", source: "east", target: "west", topics: ["invoices.*"], ...settings }
  const { config } = yield* load({ clusters: { east: loginAs("reader"), west: loginAs("writer") }, flows: [flow] })
  const { grants } = planGrants(config)
  return (alias: string) =>
    grants.filter(({ cluster }) => cluster === alias).flatMap((
      { names, operations, patternType, principal, resource }
    ) =>
      names.flatMap((name) =>
        operations.map((operation) =>
          `ALLOW ${principal.replace("User:", "")} ${operation} ${resource.toLowerCase().replace("_", "-")} ${name}${
            patternType === "PREFIXED" ? "*" : ""
          }`
        )
      )
    )
})

it("stays ready beside another team's mirror, and still reports an application that has such wide grants", () =>
  inVirtualTime(Effect.gen(function*() {
    const world = yield* makeRecoveryWorld()
    const [east, west] = [installAcls(world.east), installAcls(world.west)]
    const grantsOn = yield* listGrants({ "replication.policy": "identity", "sync.group.offsets.enabled": true })
    east.add("ALLOW shop READ topic orders", ...grantsOn("east"))
    west.add(...grantsOn("west"))
    const { status } = yield* world.start
    const listFindings = Effect.map(
      Effect.delay(status, "35 seconds"),
      ({ flows }) => flows[0].failover.findings.map(({ code, subject }) => `${code} ${subject.name}`)
    )
    assert.deepStrictEqual(yield* listFindings, [])
    yield* world.east.consumeThrough("new", "orders", "a")
    assert.deepStrictEqual(yield* listFindings, [])
    east.add("ALLOW shop READ group *")
    assert.match((yield* listFindings).join(), /^access-(lost|narrowed) User:shop$/)
  })))

it("does not plan to move the flow's own producers from a cluster that was the standby", () =>
  inVirtualTime(Effect.gen(function*() {
    const { catchUp, run } = yield* makeRecoveryWorld()
    yield* catchUp
    for (const line of ["promote", "reverse"]) yield* run(line)
    const { topics } = (yield* run("plan")).flows.find(({ isReverse }) => isReverse)
    assert.deepStrictEqual(topics.map(({ topic, transactionalIds }) => [topic, transactionalIds]), [["orders", []]])
  })))
