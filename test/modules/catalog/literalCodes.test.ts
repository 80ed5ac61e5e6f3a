/** Code outside the catalog reads a finding's traits. This test limits the places that name a code in order to compare it. */
import { assert, it } from "@effect/vitest"
import { globSync, readFileSync } from "node:fs"
import { join } from "node:path"
import { FINDING_CODES } from "../../../src/catalog/catalog.ts"
import { projectRoot } from "../../kit/paths.ts"

const MAX_COMPARISONS = 29

const QUOTED_CODE = new RegExp(`["'\`](?:${FINDING_CODES.join("|")})["'\`]`, "g")

/** What precedes a code that is written, and not compared. Every other quoted code counts, also one in a constant or a list. */
const WRITTEN = [
  // The first argument of a function that makes findings, or of a kind of control record with the same name.
  /\b(?:make\w*Findings?|report\w*|diverge|defineKind)\(\s*$/,
  // A branch of a conditional, a fallback, the value of a property, or a type.
  /(?:[?:]|[^|]\|)\s+$/,
  // A parameter's default, or a result.
  /(?:Finding\["code"\]|[{,] \w*[cC]ode) = $/,
  /\breturn $/,
  // The values of --allow in a remedy.
  /\ballow: \[[^\]]*$/
]

const listComparisons = (source: string): ReadonlyArray<string> => {
  const code = source.replaceAll(/\/\*\*[^]*?\*\/|^ *\/\/.*/gm, "")
  return code.matchAll(QUOTED_CODE).filter(({ index }) => {
    const before = code.slice(Math.max(0, index - 200), index)
    return !WRITTEN.some((pattern) => pattern.test(before))
  }).map(([quoted]) => quoted).toArray()
}

it.each(
  [
    ["code === \"backlog\"", 1],
    ["a || \"backlog\" !== code", 1],
    ["case \"backlog\":", 1],
    ["hasFinding(flow, \"backlog\")", 1],
    ["const BACKLOG = \"backlog\"", 1],
    ["new Set([\"backlog\", \"differences\"])", 2],
    ["CATALOG[\"backlog\"]", 1],
    ["makeFinding(isLate ? \"backlog\" : \"differences\", subject)", 0],
    ["makeFinding(\n  \"backlog\",", 0]
  ] as const
)("%j has %i comparisons", (source, count) => assert.lengthOf(listComparisons(source), count))

it(`src compares a literal finding code at most ${MAX_COMPARISONS} times`, () => {
  const files = globSync("src/**/*.{ts,js}", { cwd: projectRoot }).filter((file) => !file.startsWith("src/catalog/"))
  const found = files.flatMap((file) =>
    listComparisons(readFileSync(join(projectRoot, file), "utf8")).map((code) => `${file}: ${code}`)
  )
  assert.isAbove(files.length, 100)
  assert.isAtMost(
    found.length,
    MAX_COMPARISONS,
    `give codes that are treated alike a trait in src/catalog/definition.ts:\n${found.join("\n")}\n`
  )
})
