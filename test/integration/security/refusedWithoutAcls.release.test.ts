/** A flow that lacks an ACL is refused where it would be wrong, and runs once the printed remedy is followed. */
import { writeFileSync } from "node:fs"
import { join } from "node:path"
import { afterAll, assert, beforeAll, it } from "vitest"
import type { CheckReport } from "../../../src/commands/check/check.ts"
import { allow, revoke } from "../../kit/acls.ts"
import { createTopics, listTopics } from "../../kit/admin.ts"
import { readTopics } from "../../kit/auditor.ts"
import { runCli } from "../../kit/cli.ts"
import { load, makeRecords, openLoader } from "../../kit/loader.ts"
import { unique } from "../../kit/names.ts"
import type { Config } from "../../kit/onceover.ts"
import { versions } from "../../kit/paths.ts"
import { configureUser, login } from "../../kit/scram.ts"
import { onceover, startSecuredPair } from "./securedPair.ts"
import { addLines } from "../../kit/reports.ts"

let pair: Awaited<ReturnType<typeof startSecuredPair>>
beforeAll(async () => {
  pair = await startSecuredPair({ eastVersion: versions.kafka })
  const { east, runTools, west } = pair
  await runTools([east, west].flatMap((cluster) => ["admin", "mirror"].map((user) => configureUser(cluster, user))))
})
afterAll(() => pair?.stop())

/** A topic with 10 aborted and 5 committed records. The mirror may read it and its group, and write the copy. */
const setUp = async () => {
  const { east, folder, west } = pair
  const name = unique("orders")
  await createTopics(east, [{ topic: name }])
  const loader = await openLoader(east, { transactionalId: name })
  await loader.begin()
  await loader.send(makeRecords({ topic: name, count: 10 }))
  await loader.abort()
  await loader.close()
  await load(east, makeRecords({ topic: name, count: 5 }))
  await allow(east, "mirror", [["READ", "TOPIC", name], ["DESCRIBE_CONFIGS", "TOPIC", name], ["READ", "GROUP", name]])
  await allow(west, "mirror", [["ALL", "TOPIC", `east.${name}`]])
  const writeFile = (settings: Config = {}): string => {
    const file = join(folder, `${name}.yaml`)
    const clusters = { east: login(east, "mirror"), west: login(west, "mirror") }
    const flow = { name, source: "east", target: "west", topics: [name], "group.id": name, ...settings }
    writeFileSync(file, JSON.stringify({ clusters, flows: [flow] }))
    return file
  }
  const assertMirrored = async (file: string): Promise<string> => {
    const output = await onceover(0, "run", file, "--until-caught-up")
    assert.lengthOf(await readTopics(west, [`east.${name}`]), 5)
    return output
  }
  return { assertMirrored, name, writeFile }
}

/** Asserts that `check` refuses the flow, and returns its commands. */
const readGrants = async (file: string, reason: RegExp) => {
  const [checked] = (JSON.parse(await onceover(1, "check", file, "--json")) as CheckReport).flows
  assert.match(addLines(checked!).problems.join(), reason)
  return checked!.runFindings.filter(({ outcome }) => outcome === "stops")
    .flatMap(({ remedies }) => remedies.flatMap(({ command }) => command === undefined ? [] : [command]))
}

/** Asserts that `run` and `check` refuse the flow alike. Returns the commands of `check`. */
const assertRefused = async (file: string, name: string, reason: RegExp) => {
  const output = await onceover(1, "run", file, "--until-caught-up")
  assert.match(output, reason)
  assert.match(output, /kafka-acls\.sh .*--add/)
  assert.isFalse((await listTopics(pair.west)).has(`east.${name}`))
  return readGrants(file, reason)
}

it("a share group whose configs the mirror may not set delivers no aborted record", async () => {
  const { assertMirrored, name, writeFile } = await setUp()
  await allow(pair.west, "mirror", [
    ...["ledger", "offsets", "history", "control"].map((kind) =>
      ["ALL", "TOPIC", `__onceover_${kind}_${name}`] as const
    ),
    ["ALL", "TRANSACTIONAL_ID", `onceover.${name}*`]
  ])
  const file = writeFile()
  await pair.runTools(await assertRefused(file, name, /cannot confirm share\.isolation\.level=read_committed/))
  assert.include(await assertMirrored(file), "exactly-once (ledger)")
})

it("a mirror that may write only the copies runs exactly-once with the printed grants", async () => {
  const { assertMirrored, name, writeFile } = await setUp()
  const file = writeFile()
  await pair.runTools(await assertRefused(file, name, /exactly-once is not available, because the mirror lacks ACLs/))
  assert.include(await assertMirrored(file), "exactly-once (ledger)")
})

it("such a mirror runs at-least-once only in consumer mode", async () => {
  const { assertMirrored, name, writeFile } = await setUp()
  await allow(pair.east, "mirror", [["ALTER_CONFIGS", "GROUP", name]])
  const fallback = { "exactly.once.fallback": "at-least-once" }
  await assertRefused(writeFile(fallback), name, /could lose the records that its share group archives/)
  const file = writeFile({ ...fallback, "group.protocol": "consumer" })
  await pair.runTools(await assertRefused(file, name, /lacks READ on the topic __onceover_control_/))
  assert.include(await assertMirrored(file), "runs at-least-once")
})

it.each(
  [
    ["no ACL", []],
    ["only DESCRIBE", ["DESCRIBE"]]
  ] as const
)("a restart with %s on the control topic writes no stranded record into a promoted topic", async (_, kept) => {
  const { east, runTools, west } = pair
  const { assertMirrored, name, writeFile } = await setUp()
  const control = `__onceover_control_${name}`
  await allow(west, "mirror", [
    ...["ledger", "offsets", "history", "control"].map((kind) =>
      ["ALL", "TOPIC", `__onceover_${kind}_${name}`] as const
    ),
    ["READ", "GROUP", control],
    ["ALL", "TRANSACTIONAL_ID", `onceover.${name}*`],
    ...kept.map((operation) => [operation, "TOPIC", control] as const)
  ])
  const file = writeFile({ "group.protocol": "consumer" })
  await assertMirrored(file)
  await load(east, makeRecords({ topic: name, count: 20 }))
  await onceover(0, "promote", file, "--force")
  await revoke(west, "mirror", [["ALL", "TOPIC", control]])

  const reason = new RegExp(`User:mirror lacks READ on the topic ${control} .*kafka-acls\\.sh`, "s")
  for (const command of [["run", "--until-caught-up"], ["resume"], ["promote", "--force"]]) {
    const { code, err, out } = await runCli([...command, file], { timeoutMs: 120_000 })
    assert.strictEqual(code, 1, out + err)
    assert.match((out + err).replaceAll(/\s+/g, " "), reason)
  }
  assert.lengthOf(await readTopics(west, [`east.${name}`]), 5)
  await runTools(await readGrants(file, /lacks READ on the topic __onceover_control_/))
  assert.include(await onceover(1, "run", file, "--until-caught-up"), "it is promoted")
  assert.lengthOf(await readTopics(west, [`east.${name}`]), 5)
})
