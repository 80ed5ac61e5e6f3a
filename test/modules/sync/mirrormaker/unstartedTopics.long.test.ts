/** MirrorMaker 2 before Kafka 4.0 leaves out every topic whose name ends in -internal or .internal, and later ones do not. */
import { assert, describe } from "@effect/vitest"
import { Effect } from "effect"
import { rmSync, writeFileSync } from "node:fs"
import { join } from "node:path"
import { folder } from "../../../kit/configFile.ts"
import { itVirtual } from "../../../kit/virtualTime.ts"
import { runWords, succeed } from "../../commands/operator.ts"
import { startCluster } from "../../commands/recoveryWorld.ts"

const OFFSETS = "mm2-offsets.east.internal"
const POLICIES = { DefaultReplicationPolicy: "east.", IdentityReplicationPolicy: "" }

describe.each(Object.entries(POLICIES))("a take-over under %s", (policy, prefix) => {
  /** MirrorMaker has copied the first record of `orders` and `audit.internal`, and has left out `payroll-internal`. */
  const makeWorld = Effect.gen(function*() {
    const [east, west] = [yield* startCluster("east", 1, 1), yield* startCluster("west", 2, 1)]
    const copied = { value: "a", timestampMs: yield* Effect.clockWith((clock) => clock.currentTimeMillis) }
    west.createTopic(OFFSETS)
    for (const topic of ["orders", "audit.internal"]) {
      for (const [cluster, name] of [[east, topic], [west, prefix + topic]] as const) {
        cluster.createTopic(name)
        cluster.append(name, 0, [copied])
      }
      east.write(topic, "b")
      const key = JSON.stringify(["MirrorSourceConnector", { cluster: "east", partition: 0, topic }])
      west.append(OFFSETS, 0, [{ key, value: JSON.stringify({ offset: 0 }) }])
    }
    east.write("payroll-internal", "pq")
    const directory = yield* folder
    const [file, yaml] = [join(directory, "mm2.properties"), join(directory, "flows.yaml")]
    const writeFile = (...more: ReadonlyArray<string>) =>
      writeFileSync(
        file,
        [
          "clusters = east, west",
          `east.bootstrap.servers = ${east.bootstrap}`,
          `west.bootstrap.servers = ${west.bootstrap}`,
          "east->west.enabled = true",
          `replication.policy.class = org.apache.kafka.connect.mirror.${policy}`,
          "http.listen = false",
          "log.level = fatal",
          ...more
        ].join("\n")
      )
    writeFile()
    const readCopies = () => ["orders", "audit.internal", "payroll-internal"].map((topic) => west.read(prefix + topic))
    const catchUp = (path: string) => succeed(["onceover", "run", path, "--until-caught-up"])
    return { east, west, file, yaml, writeFile, readCopies, catchUp }
  })

  itVirtual("continues such a topic, but starts one only once the file names it", () =>
    Effect.gen(function*() {
      const { catchUp, east, file, readCopies, west, writeFile } = yield* makeWorld
      assert.include(yield* succeed(["onceover", "check", file]), "payroll-internal is not mirrored")
      yield* catchUp(file)
      assert.deepStrictEqual(readCopies(), ["ab", "ab", ""])
      assert.isFalse(west.has(`${prefix}payroll-internal`))

      writeFile("topics = .*, payroll-internal")
      yield* catchUp(file)
      assert.deepStrictEqual(readCopies(), ["ab", "ab", "pq"])

      // As for a flow of an earlier release, which has started the topic without being asked.
      writeFile()
      east.write("payroll-internal", "r")
      yield* catchUp(file)
      assert.deepStrictEqual(readCopies(), ["ab", "ab", "pqr"])
    }))

  itVirtual("leaves no generated file with MirrorMaker's offsets that would start one", () =>
    Effect.gen(function*() {
      const { catchUp, file, readCopies, writeFile, yaml } = yield* makeWorld
      const takeOver = ["onceover", "import-mm2", file, "--out", yaml, "--take-over"]
      const { code, err } = yield* runWords(takeOver)
      assert.strictEqual(code, 1, err)
      assert.include(err, "MirrorMaker 2 has left out payroll-internal")

      writeFile("topics.exclude = payroll-internal")
      rmSync(yaml)
      yield* succeed(takeOver)
      yield* catchUp(yaml)
      assert.deepStrictEqual(readCopies(), ["ab", "ab", ""])
    }))
})
