/** Every test file runs, and `npm test` leaves out no part of the program. */
import { globSync, readdirSync } from "node:fs"
import { basename, join } from "node:path"
import { assert, it } from "vitest"
import browser from "../../browser/vitest.config.ts"
import { chooseSlice, IN_EVERY_SLICE, LONG_SLICES, RELEASE_SLICES, SUITES } from "../../scripts/suites.ts"
import deploy from "../../testcontainers/deploy/vitest.config.ts"
import containers from "../../testcontainers/vitest.config.ts"
import config from "../../vitest.config.ts"
import clients from "../clients/vitest.config.ts"
import { projectRoot } from "../kit/paths.ts"

const listFiles = ({ test: { exclude = [], include } }) => globSync(include, { cwd: projectRoot, exclude })

const listSuite = (name: string) =>
  config.test.projects.filter(({ test }) => SUITES[name].projects.includes(test.name)).flatMap(listFiles)

const ALL_FILES = globSync("{bench,browser,scripts,src,test,testcontainers}/**/*.test.ts", { cwd: projectRoot })

it("every test file is in exactly one project, so its suffix fits its folder (test/README.md)", () => {
  // A project that provides other Kafka versions repeats the files of other projects.
  const projects = config.test.projects.filter(({ test }) => test.provide === undefined)
  const inProjects = [...projects, browser, clients, containers, deploy].flatMap(listFiles)
  assert.deepStrictEqual(ALL_FILES.filter((file) => !inProjects.includes(file)), [], "no suite runs these files")
  assert.lengthOf(inProjects, ALL_FILES.length, "two projects run the same file")
})

it("a suffix says when a file runs, in every folder", () => {
  const listSuffixes = (files: ReadonlyArray<string>) =>
    [...new Set(files.map((file) => basename(file).replace(/^[^.]+/, "")))].toSorted()
  const quick = listSuite("quick")
  const long = [...listSuite("long"), ...SUITES.long.listContainerFiles()]
  const others = ALL_FILES.filter((file) => !quick.includes(file) && !long.includes(file))
  assert.deepStrictEqual(listSuffixes(quick), [".isolated.test.ts", ".live.test.ts", ".smoke.test.ts", ".test.ts"])
  assert.deepStrictEqual(listSuffixes(long), [".isolated.long.test.ts", ".long.test.ts"])
  assert.deepStrictEqual(listSuffixes(others), [".fresh.test.ts", ".release.test.ts"])
})

it("npm test has tests for every folder of src, the simulation and the drill", () => {
  const quick = config.test.projects.filter(({ test }) => ["quick", "live"].includes(test.name)).flatMap(listFiles)
  const folders = readdirSync(join(projectRoot, "src"), { withFileTypes: true }).filter((one) => one.isDirectory())
  const names = [...folders.map(({ name }) => `modules/${name}`), "simulation", "drill"]
  assert.deepStrictEqual(names.filter((name) => !quick.some((file) => file.startsWith(`test/${name}/`))), [])
})

it("the slices have each long and release test, as often as test/README.md says", () => {
  const commits = Array.from({ length: RELEASE_SLICES }, (_, n) => n.toString(16).padStart(8, "0").padEnd(40, "f"))
  const drawn = commits.flatMap(chooseSlice)
  const files = [...listSuite("slice"), ...globSync("testcontainers/*.test.ts", { cwd: projectRoot })]
  assert.sameMembers([...new Set(drawn)], files)
  for (const file of files) {
    const inSome = file.endsWith(".long.test.ts") ? RELEASE_SLICES / LONG_SLICES : 1
    assert.lengthOf(drawn.filter((one) => one === file), IN_EVERY_SLICE.includes(file) ? RELEASE_SLICES : inSome, file)
  }
})
