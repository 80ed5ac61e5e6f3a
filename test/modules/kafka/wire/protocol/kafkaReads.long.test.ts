/**
 * Kafka's generated Java classes decode every encoded message and re-encode it to the same bytes. This catches bugs that
 * the encoder and decoder share and that comparing definitions would miss.
 */
import { assert, describe, it } from "@effect/vitest"
import * as fc from "fast-check"
import { spawnSync } from "node:child_process"
import { dirname, join } from "node:path"
import { requestHeaderVersion, responseHeaderVersion } from "../../../../../src/kafka/wire/protocol/schema.ts"
import { clientsJar } from "../../../../kit/kafkaMessages.ts"
import { messageValue } from "../../../../kit/messageArbitraries.ts"
import { loadAllApis, versionsOf } from "../../../../kit/messages.ts"
import { projectRoot } from "../../../../kit/paths.ts"

const SEED = 20260102
const SAMPLES = 12

interface Case {
  readonly what: string
  readonly line: string
  readonly expected: string
}

const hex = (bytes: Buffer): string => bytes.length === 0 ? "-" : bytes.toString("hex")

const cases = async (): Promise<ReadonlyArray<Case>> => {
  const all: Array<Case> = []
  for (const api of await loadAllApis()) {
    const directions = [
      ["request", api.request, requestHeaderVersion],
      ["response", api.response, responseHeaderVersion]
    ] as const
    for (const [direction, message, headerVersion] of directions) {
      for (const version of versionsOf(api)) {
        const values = await fc.sample(messageValue(message.fields, version), {
          seed: SEED + version,
          numRuns: SAMPLES
        })
        for (const value of values) {
          const bytes = hex(Buffer.concat([...message.encode(version, value as never)]))
          all.push({
            what: `${message.name} v${version}`,
            line: `${api.key} ${direction} ${version} ${bytes}`,
            expected: `${headerVersion(api, version)} 0 ${bytes}`
          })
        }
      }
    }
  }
  return all
}

const echo = (lines: ReadonlyArray<string>): ReadonlyArray<string> => {
  const java = process.env["JAVA_HOME"] === undefined ? "java" : join(process.env["JAVA_HOME"], "bin/java")
  const run = spawnSync(
    java,
    ["-Xmx256m", "-cp", join(dirname(clientsJar()), "*"), join(projectRoot, "test/fixtures/EchoMessages.java")],
    { input: lines.join("\n"), encoding: "utf8", maxBuffer: 1 << 30 }
  )
  assert.strictEqual(run.status, 0, run.stderr)
  return run.stdout.trimEnd().split("\n")
}

describe("Kafka's Java classes", () => {
  it("round-trip every message in every version and agree on its header version", async () => {
    const all = await cases()
    const answers = echo(all.map((c) => c.line))
    assert.strictEqual(answers.length, all.length)
    const wrong = all.flatMap((c, i) =>
      answers[i] === c.expected ? [] : [{ what: c.what, sent: c.expected, got: answers[i] }]
    )
    assert.deepStrictEqual(wrong.slice(0, 5), [])
  })
})
