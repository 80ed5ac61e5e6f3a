/** Every printed command has a line of its own, from which a shell reads exactly its words. */
import { assert, describe, it } from "@effect/vitest"
import { Effect, Logger, Schedule } from "effect"
import { execFileSync } from "node:child_process"
import { globSync, readFileSync } from "node:fs"
import { basename, join } from "node:path"
import { renderFindings } from "../../../src/cli/findingLines.ts"
import { makeAdminCommand } from "../../../src/flow/findings/adminCommand.ts"
import { FINDING_CODES, type FindingCode } from "../../../src/catalog/catalog.ts"
import { aboutGroup, describeForLog, makeFinding, type Remedy, thenRun } from "../../../src/flow/findings/finding.ts"
import { inOrder, listAlternatives } from "../../../src/flow/findings/remedy.ts"
import { judgeFindings } from "../../../src/flow/findings/policy.ts"
import { escapeControls, escapeStrings } from "../../../src/util/escapeControls.ts"
import { projectRoot } from "../../kit/paths.ts"
import { renderStatus } from "../../../src/cli/statusCommand.ts"
import { startService } from "../../../src/service/service.ts"
import { makeFlowWorld } from "../service/flowWorld.ts"

const render = (code: FindingCode, remedies: ReadonlyArray<Remedy>, name = "app"): ReadonlyArray<string> => {
  const finding = makeFinding(code, aboutGroup(name), `${name} differs`, { remedies })
  const judged = judgeFindings({ isStrict: true, allowed: [] }, [finding])
  return renderFindings(escapeStrings(judged), "full", "own", null).join("\n").split("\n")
}

const WEST = { alias: "west", bootstrap: "west-1:9093", isPlaintext: false }
const REMOVE = inOrder({ text: "To remove it", command: ["tool", "a"] }, thenRun(["tool", "b"]))
const RESTORE = { text: "To restore it", command: makeAdminCommand("kafka-acls.sh", WEST, { add: true }) }

describe("remedies", () => {
  it("are set apart for every code of the catalog", () => {
    for (const code of FINDING_CODES) {
      assert.deepStrictEqual(render(code, [...REMOVE, RESTORE]).slice(1, 7), [
        "  Option 1: To remove it, run:",
        "    tool a",
        "    tool b",
        "  Option 2: To restore it, run:",
        "    kafka-acls.sh --bootstrap-server 'west-1:9093' --command-config west-admin.properties --add",
        "  Kafka's tools need an administrator's client settings in west-admin.properties."
      ], code)
    }
  })

  it.each(["east->west", "it's $HOME *", "two\nlines", "'\t\\n\u001b[0m\u202e7 ü"])(
    "keep the name %j as one word",
    (name) => {
      const lines = render("config-pending", [{ text: `To print ${name}`, command: ["printf", "<%s>", name] }], name)
      assert.lengthOf(lines, 3)
      assert.deepStrictEqual(lines.map(escapeControls), lines)
      assert.strictEqual(execFileSync("bash", ["-c", lines[2]!], { encoding: "utf8" }), `<${name}>`)
    }
  )

  it("keep their steps together if 0.3.0 has stored them", () => {
    const stored = REMOVE.map(({ command, text }) => ({ command, text }))
    assert.deepStrictEqual(listAlternatives([...stored, RESTORE]), [stored, [RESTORE]])
  })

  it("are logged only if no text follows a command", () => {
    assert.strictEqual(describeForLog({ message: "m", remedies: REMOVE }), "m. To remove it, run tool a && tool b")
    assert.notInclude(describeForLog({ message: "m", remedies: [...REMOVE, RESTORE] }), "tool")
  })

  it("are never formatted into the text of a finding, and have no placeholder for an address", () => {
    const offenders = globSync(join(projectRoot, "src/**/*.ts")).filter((path) => {
      const source = readFileSync(path, "utf8")
      return /--bootstrap-server [A-Z]|\b(text|message)(:| =)\s+`[^`]*format(Command|Words)\(/.test(source)
    })
    assert.deepStrictEqual(offenders.map((path) => basename(path)), [])
  })
})

it.live("status gives the command that skips a blocking record a line of its own", () =>
  Effect.gen(function*() {
    const world = yield* makeFlowWorld({ "topic.settings.pinned": { ".*": ["message.timestamp.after.max.ms"] } })
    world.east.createTopic("orders")
    world.west.configure("broker", "", { "message.timestamp.after.max.ms": "3600000" })
    world.east.append("orders", 0, [{ value: "a", timestampMs: Date.now() + 86_400_000 }])
    const service = yield* startService({ ...yield* world.config({}), http: null }, { untilCaughtUp: false })
    const status = yield* Effect.repeat(service.status, {
      schedule: Schedule.spaced(50),
      until: ({ flows }) => flows[0]?.partitions[0]?.remedyLines !== undefined
    })
    const lines = renderStatus(status).split("\n").filter((line) => line.includes("onceover skip"))
    assert.match(lines.join("\n"), /^ +onceover skip \S+ --flow flow --topic orders --partition 0 --offset 0$/)
  }).pipe(Effect.provide(Logger.layer([]))))
