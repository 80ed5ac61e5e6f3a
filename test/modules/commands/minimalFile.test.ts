/** A file that sets nothing but its clusters and its naming is as safe as the one that `init` writes. */
import { assert } from "@effect/vitest"
import { Effect } from "effect"
import { writeFileSync } from "node:fs"
import { join } from "node:path"
import { folder } from "../../kit/configFile.ts"
import { itVirtual } from "../../kit/virtualTime.ts"
import { runWords, succeed } from "./operator.ts"
import { runProgram, startCluster } from "./recoveryWorld.ts"

const makeWorld = Effect.gen(function*() {
  const [east, west] = [yield* startCluster("east", 1, 1), yield* startCluster("west", 2, 1)]
  const file = join(yield* folder, "onceover.yaml")
  const clusters = { east: { "bootstrap.servers": east.bootstrap }, west: { "bootstrap.servers": west.bootstrap } }
  const flow = { source: "east", target: "west", topics: [".*"], "replication.policy": "identity" }
  writeFileSync(file, JSON.stringify({ clusters, flows: [flow], http: { listen: false }, log: { level: "fatal" } }))
  east.write("orders", "abcde")
  return { east, west, file, catchUp: ["onceover", "run", file, "--until-caught-up"] }
})

itVirtual(
  "promote refuses while a group would skip the records that a test has read on the target",
  () =>
    Effect.gen(function*() {
      const { catchUp, east, file, west } = yield* makeWorld
      yield* east.consumeThrough("app", "orders", "a")
      yield* succeed(catchUp)
      yield* west.consumeThrough("app", "orders", "e")

      const finding = (yield* runProgram(["promote", file], 1)).find("group-ahead", "app")
      assert.include(finding, { outcome: "stops", records: 4 })
      yield* succeed(finding.remedies.find(({ command }) => command !== undefined)!.command!)
      yield* runProgram(["promote", file], 0)
      assert.strictEqual(west.unread("app", "orders"), "bcde")
    })
)

itVirtual("a wrong target address appends nothing to a live topic", () =>
  Effect.gen(function*() {
    const { catchUp, file, west } = yield* makeWorld
    west.write("orders", "xyz")
    assert.strictEqual((yield* runWords(catchUp)).code, 1)
    const { flows: [{ problems }] } = yield* runProgram(["check", file], 1)
    assert.include(problems.join(), "orders is not mirrored: other producers have written records")
    assert.strictEqual(west.read("orders"), "xyz")
  }))

itVirtual("a deleted copy gets its history back", () =>
  Effect.gen(function*() {
    const { catchUp, east, west } = yield* makeWorld
    yield* succeed(catchUp)
    west.remove("orders")
    east.write("orders", "f")
    yield* succeed(catchUp)
    assert.strictEqual(west.read("orders"), "abcdef")
  }))
