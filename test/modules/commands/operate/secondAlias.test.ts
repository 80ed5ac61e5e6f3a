/** Two flows read one cluster, which the file knows by two aliases. */
import { assert } from "@effect/vitest"
import { Effect } from "effect"
import { readFileSync, writeFileSync } from "node:fs"
import { parse, stringify } from "yaml"
import { itVirtual } from "../../../kit/virtualTime.ts"
import { makeRecoveryWorld, startCluster } from "../recoveryWorld.ts"

itVirtual("a command that names an offset applies to both flows of its cluster", () =>
  Effect.gen(function*() {
    const { config, east, run } = yield* makeRecoveryWorld()
    const north = yield* startCluster("north", 3, 1)
    const file = parse(readFileSync(config().path, "utf8"))
    file.clusters.login = { "bootstrap.servers": east.bootstrap }
    file.clusters.north = { "bootstrap.servers": north.bootstrap }
    file.flows.push({ name: "archive", source: "login", target: "north", topics: ["orders"] })
    writeFileSync(config().path, stringify(file))
    assert.lengthOf((yield* run("skip --topic orders --partition 0 --offset 1")).flows, 2)
  }))
