/** Files as other tools save them are read as intended, or the cause is named. Huge files take bounded time. */
import { assert, describe, it } from "@effect/vitest"
import { Effect } from "effect"
import { writeFileSync } from "node:fs"
import { join } from "node:path"
import { MAX_FLOWS } from "../../../src/config/limits.ts"
import { importFile } from "../../../src/config/mm2/load.ts"
import { readProperties } from "../../../src/config/properties.ts"
import { replaceReferences } from "../../../src/config/references.ts"
import { readTree } from "../../../src/config/tree.ts"
import { CLUSTERS, flowOf, folder, load, loadText, minimal } from "../../kit/configFile.ts"

const FILE = `clusters:
  east:
    bootstrap.servers: "127.0.0.1:1"
  west: { bootstrap.servers: "127.0.0.1:2" }
flows:
  - source: east
    target: west
    name: Zürich
`
const utf16 = (text: string): Buffer => Buffer.from(text, "utf16le")

describe("a file's encoding", () => {
  const saved = {
    "UTF-8 with a byte order mark": `\uFEFF${FILE}`,
    "UTF-16LE with CRLF": utf16(`\uFEFF${FILE.replaceAll("\n", "\r\n")}`),
    "UTF-16BE": utf16(`\uFEFF${FILE}`).swap16(),
    "CR line endings": FILE.replaceAll("\n", "\r")
  }
  for (const [how, bytes] of Object.entries(saved)) {
    it.effect(`may be ${how}`, () =>
      Effect.map(loadText(bytes), (loaded) => {
        assert.strictEqual(flowOf(loaded).name, "Zürich")
        assert.deepStrictEqual(loaded.config?.warnings, [])
      }))
  }

  it.effect("is named if it is UTF-32", () =>
    Effect.map(loadText(utf16([...`\uFEFF${FILE}`].map((char) => `${char}\0`).join(""))), ({ lines }) => {
      assert.match(lines.join(), /UTF-32; save it as UTF-8/)
    }))

  it.effect("is named if it is UTF-16 without a byte order mark", () =>
    Effect.map(loadText(utf16(FILE)), ({ lines }) => {
      assert.match(lines.join(), /UTF-16 without a byte order mark.*save it as UTF-8/)
    }))

  it.effect("may be Latin-1 in a comment, but not in a value", () =>
    Effect.gen(function*() {
      const commented = yield* loadText(Buffer.from(`# für uns\n${FILE.replace("ü", "u")}`, "latin1"))
      assert.deepStrictEqual(commented.config?.warnings, [])
      const { config, lines } = yield* loadText(Buffer.from(FILE, "latin1"))
      assert.isNull(config)
      assert.include(lines, "flows[0].name is not UTF-8; save the file as UTF-8")
    }))

  const files = {
    "login.properties": Buffer.from("user=mirror\npassword=señal\n", "latin1"),
    "password": Buffer.from("señal\n", "latin1")
  }
  const loadPassword = (password: string) =>
    load(minimal({ clusters: { ...CLUSTERS, east: { ...CLUSTERS.east, "sasl.password": password } } }), { files })

  for (const provider of ["file", "java", "librdkafka", "directory"]) {
    it.effect(`is named with the file if a ${provider} reference gives a Latin-1 password`, () => {
      const [name, location] = provider === "directory"
        ? ["password", ".:password"]
        : ["login.properties", "login.properties:password"]
      return Effect.map(loadPassword(`\${${provider}:${location}}`), ({ lines }) => {
        assert.deepStrictEqual(lines, [
          `clusters.east.sasl.password needs a value of ${name} that is not UTF-8; save that file as UTF-8`
        ])
      })
    })
  }

  it.effect("is named by import-mm2 if a value is Latin-1", () =>
    Effect.gen(function*() {
      const path = join(yield* folder, "mm2.properties")
      const lines = ["clusters=a,b", "a.bootstrap.servers=a:1", "b.bootstrap.servers=b:1", "a->b.enabled=true"]
      writeFileSync(path, [...lines, "a->b.groups=Köln"].join("\n"), "latin1")
      assert.match((yield* Effect.flip(importFile(path))).message, /mm2\.properties.*not UTF-8; save the file/)
    }).pipe(Effect.scoped))

  it.effect("may be Latin-1 in the values that no reference needs", () =>
    Effect.map(loadPassword("${file:login.properties:user}"), ({ config }) => {
      assert.strictEqual(config?.clusters.get("east")?.settings["sasl.password"], "mirror")
    }))
})

describe("a character that looks like syntax", () => {
  const pasted = [
    ["servers: \"127.0.0.1:1", "servers:\u00a0\"127.0.0.1:1", 3, "a non-breaking space at column 23"],
    ["    target", "\u00a0   target", 7, "a non-breaking space at column 1"],
    ["target", "tar\u200bget", 7, "an invisible character at column 8"],
    ["source: east", "source: \u201ceast\u201d", 6, "a typographic quote at column 13"],
    ["- source", "\u2013 source", 6, "a typographic dash at column 3"]
  ] as const
  for (const [from, to, line, message] of pasted) {
    it.effect(`is reported as ${message}`, () =>
      Effect.map(loadText(FILE.replace(from, to)), ({ problems }) => {
        assert.isTrue(problems.some((p) => p.line === line && p.what.includes(message)), JSON.stringify(problems))
      }))
  }
})

describe("a top-level x-* key", () => {
  it.effect("holds anchors, and its references are resolved only where they are used", () =>
    Effect.gen(function*() {
      const text = `x-common: &c\n  tasks.max: \${env:N}\nx-unused: \${env:UNSET}\n${FILE}    <<: *c\n`
      assert.strictEqual(flowOf(yield* loadText(text, { env: { N: "7" } })).tasksMax, 7)
    }))
})

describe("a huge file", () => {
  it.effect("is rejected with one problem if it has too many flows", () =>
    Effect.gen(function*() {
      const flows = Array.from({ length: MAX_FLOWS + 1 }, () => ({ source: "east", target: "west" }))
      const { lines } = yield* load(minimal({ flows }))
      assert.lengthOf(lines, 1)
      assert.match(lines[0] ?? "", /^flows has 1001 entries; allowed: at most 1000/)
    }))

  // With quadratic time, each of these exceeds the test timeout.
  it("may have many keys and aliases", () => {
    const { problems, tree } = readTree(`a: &a 1\n${Array.from({ length: 20_000 }, (_, i) => `k${i}: *a\n`).join("")}`)
    assert.deepStrictEqual([problems, tree.line("k19999.x")], [[], 20_001])
  })

  it("may have long runs of backslashes and unclosed references", () => {
    assert.lengthOf(readProperties(`a=${"\\".repeat(400_000)}x`).entries.get("a") ?? "", 200_001)
    const unclosed = "${env:".repeat(100_000)
    assert.isTrue(replaceReferences(unclosed, { env: {}, files: new Map() }).tree === unclosed)
  })
})
