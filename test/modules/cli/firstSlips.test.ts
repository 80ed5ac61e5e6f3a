/** A slip in a first file is reported where it was made, with its cause. No command here gets as far as a connection. */
import { assert, describe, it } from "@effect/vitest"
import { Effect } from "effect"
import { mkdtempSync, rmSync, writeFileSync } from "node:fs"
import { tmpdir } from "node:os"
import { join } from "node:path"
import { afterAll } from "vitest"
import { CLUSTERS, load, loadText, minimal } from "../../kit/configFile.ts"
import { runCommand } from "./runCommand.ts"

const folder = mkdtempSync(join(tmpdir(), "onceover-slips-"))
afterAll(() => rmSync(folder, { recursive: true }))

const JAAS = `org.apache.kafka.common.security.plain.PlainLoginModule required username="app" password="hunter2";`
const CLIENT = `security.protocol=SASL_PLAINTEXT\nsasl.mechanism=PLAIN\nsasl.jaas.config=${JAAS}\n`

describe("init", () => {
  it.live.each(
    [
      [" required", "\u00a0required", /--target-config \S+:3: has a non-breaking space at column 73/],
      ["\";", "\"", /--target-config \S+:3: sasl.jaas.config is not usable.*does not end with a semicolon/],
      ["=PLAIN\n", "=PLAN\n", /--target-config \S+:2: sasl.mechanism is "PLAN"/],
      ["sasl.mechanism=PLAIN\n", "", /--target-config \S+: sasl.mechanism is missing/]
    ] as const
  )("names the client file and its line: %j", ([from, to, message]) =>
    Effect.gen(function*() {
      const file = join(folder, "client.properties")
      writeFileSync(file, CLIENT.replace(from, to))
      const clusters = ["--source=127.0.0.1:1", "--target=127.0.0.1:2", `--target-config=${file}`]
      const { code, printed } = yield* runCommand("init", ...clusters, "--for=migration", `--out=${folder}/a.yaml`)
      assert.strictEqual(code, 2, printed)
      assert.match(printed, message)
      assert.notMatch(printed, /clusters\.|hunter2/)
    }))

  it.live.each(
    [
      ["orders, payments", /without commas.*: --topic orders --topic payments/],
      ["orders.*", /a topic's name, not a pattern/]
    ] as const
  )("rejects the topic %j", ([topic, message]) =>
    Effect.gen(function*() {
      const clusters = ["--source=127.0.0.1:1", "--target=127.0.0.1:2", `--topic=${topic}`]
      const { code, printed } = yield* runCommand("init", ...clusters, "--for=migration", `--out=${folder}/a.yaml`)
      assert.strictEqual(code, 2, printed)
      assert.match(printed, message)
    }))

  it.live("names the option of an invalid address", () =>
    Effect.gen(function*() {
      const clusters = ["--source=127.0.0.1:port", "--target=127.0.0.1:2"]
      const { printed } = yield* runCommand("init", ...clusters, "--for=migration", `--out=${folder}/a.yaml`)
      assert.match(printed, /^onceover: --source is "127.0.0.1:port"/)
    }))
})

it.effect("a referenced value with a lookalike character is named as the cause, but not shown", () =>
  Effect.gen(function*() {
    const login = {
      "security.protocol": "SASL_PLAINTEXT",
      "sasl.mechanism": "PLAIN",
      "sasl.jaas.config": "${env:JAAS}"
    }
    const file = minimal({ clusters: { ...CLUSTERS, east: { ...CLUSTERS.east, ...login } } })
    const { lines } = yield* load(file, { env: { JAAS: JAAS.replace(" ", "\u00a0") } })
    assert.match(lines.join("\n"), /sasl.jaas.config refers to a value with a non-breaking space at column 56/)
    assert.notInclude(lines.join(), "hunter2")
  }))

it.effect.each(["\"east\"", "o'hare"])(
  "a MirrorMaker alias with quotes is named: %s",
  (alias) =>
    Effect.gen(function*() {
      const text = `clusters = ${alias}, west\nbootstrap.servers = a:1\n${alias}->west.enabled = true\n`
      const { lines } = yield* loadText(text, { name: "mm2.properties" })
      assert.lengthOf(lines, 1)
      assert.include(lines[0], `clusters lists ${alias}, whose quotes are part of the alias; remove them`)
    })
)

it.live("status names the slip in the file, and how to reach the service that still runs", () =>
  Effect.gen(function*() {
    const file = join(folder, "edited.yaml")
    writeFileSync(file, JSON.stringify(minimal({}, { topicz: ["orders"] })))
    const { code, printed } = yield* runCommand("status", file)
    assert.strictEqual(code, 2, printed)
    assert.match(printed, /topicz is not a setting.*\n.*has not applied this file.*--url/)
  }))
