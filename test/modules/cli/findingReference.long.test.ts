/** A report names the code of each finding, and says once where the codes are explained. */
import { assert, describe, it } from "@effect/vitest"
import { Effect } from "effect"
import { readFileSync } from "node:fs"
import { join } from "node:path"
import { REFERENCE_HINT } from "../../../src/cli/findingLines.ts"
import { PAGE_FILES } from "../../../src/metrics/page.ts"
import { projectRoot } from "../../kit/paths.ts"
import { makeOperatedWorld, runWords, succeed } from "../commands/operator.ts"

const REFERENCE = "docs/reference/findings.md"

const read = (path: string): string => readFileSync(join(projectRoot, path), "utf8")

const assertPointsToReference = (report: string): void => {
  const findings = report.split("\n").filter((line) => /^ *(problem|risk|warning|note): /.test(line))
  assert.isNotEmpty(findings, report)
  for (const line of findings) assert.include(read(REFERENCE), `\n## ${/: \[([a-z-]+)\] /.exec(line)?.[1]}\n`, line)
  assert.lengthOf(report.split(REFERENCE_HINT), 2, report)
}

describe("the reference of findings", () => {
  it.live("is named once by each report that has findings, on a terminal and in a pipe", () =>
    Effect.gen(function*() {
      const world = yield* makeOperatedWorld()
      const check = Effect.fnUntraced(function*(line: string) {
        for (const isTerminal of [true, false]) {
          assertPointsToReference((yield* runWords(world.toWords(line), isTerminal)).out)
        }
      })
      yield* world.catchUp
      assert.notInclude(yield* succeed(world.toWords("plan")), REFERENCE)
      world.produceOnTarget("x")
      yield* Effect.forEach(["check", "plan", "promote --dry-run", "retire --flow flow"], check)
      yield* succeed(world.toWords("promote --allow differences"))
      world.append("orders", 0, "stranded")
      yield* check("reverse --dry-run")
    }))

  it("is in the package and in the image, and the status page names it", () => {
    assert.include(REFERENCE_HINT, REFERENCE)
    assert.include((JSON.parse(read("package.json")) as { readonly files: ReadonlyArray<string> }).files, "docs")
    assert.include(read("deploy/docker/Dockerfile"), `COPY ${REFERENCE} ./${REFERENCE}`)
    assert.include(PAGE_FILES["/"]?.body, REFERENCE)
  })
})
