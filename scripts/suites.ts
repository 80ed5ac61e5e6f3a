/** The suites that test.ts runs, each with its vitest projects, and the slice of the longer suites that a commit gets. */
import { spawnSync } from "node:child_process"
import { globSync } from "node:fs"
import { installClients } from "../test/clients/clients.ts"
import { LONG_FILES, RELEASE_FILES } from "../vitest.config.ts"
import { findOnPath, provideTool, root } from "./stages.ts"

/** The container test of the long suite. The others belong to the release suite. */
const GUARANTEES = "testcontainers/guarantees.long.test.ts"

const isContainerTest = (file: string): boolean => file.startsWith("testcontainers/")

const listContainerTests = (): ReadonlyArray<string> => globSync("testcontainers/*.test.ts", { cwd: root })

const listMatches = (patterns: typeof RELEASE_FILES): ReadonlyArray<string> =>
  patterns.flatMap(({ exclude, include }) => globSync(include, { cwd: root, exclude }))

/** The release suite without its fresh seeds, which would give one commit different tests in each run. */
const listReleaseFiles = (): ReadonlyArray<string> =>
  [...listMatches(RELEASE_FILES), ...listContainerTests().filter((file) => file !== GUARANTEES)].toSorted()

export const IN_EVERY_SLICE = [
  GUARANTEES,
  "test/compatibility/storedFormats.long.test.ts",
  "test/setup/shellScripts.long.test.ts",
  "test/setup/typedLint.long.test.ts"
]

/** The long suite alone takes two slow cores more than an hour. */
export const LONG_SLICES = 8

/** A file is left out of 100 commits in a row with a chance of 4%. */
export const RELEASE_SLICES = 32

/** Neighboring files go to different slices, so each slice has several subjects. */
export const chooseSlice = (commit: string): ReadonlyArray<string> => {
  const number = Number.parseInt(commit.slice(0, 8), 16)
  const choose = (files: ReadonlyArray<string>, count: number): ReadonlyArray<string> =>
    files.filter((_, index) => index % count === number % count)
  const long = listMatches(LONG_FILES).filter((file) => !IN_EVERY_SLICE.includes(file)).toSorted()
  return [...IN_EVERY_SLICE, ...choose(long, LONG_SLICES), ...choose(listReleaseFiles(), RELEASE_SLICES)]
}

const listSliceFiles = (): ReadonlyArray<string> => {
  const { status, stdout } = spawnSync("git", ["rev-parse", "HEAD"], { cwd: root, encoding: "utf8" })
  if (status !== 0) throw new Error("the commit hash chooses the slice, so run this in a git clone")
  return chooseSlice(stdout.trim())
}

export interface Suite {
  /** Whether it begins with the static checks. */
  readonly checks?: boolean
  /** Default: vitest.config.ts. */
  readonly config?: string
  readonly projects: ReadonlyArray<string>
  /** Installs what the projects need. Returns why this machine cannot run them, if it cannot. */
  readonly prepare?: () => string | undefined
  /** Default: all files of the projects. */
  readonly listFiles?: () => ReadonlyArray<string>
  readonly listContainerFiles?: () => ReadonlyArray<string>
}

const requirePrograms = (...names: ReadonlyArray<string>): string | undefined => {
  const missing = names.filter((name) => findOnPath(name) === null)
  return missing.length === 0 ? undefined : `put ${missing.join(" and ")} on the PATH`
}

const prepareClients = (): string | undefined => {
  const obstacle = requirePrograms("go", "python3")
  if (obstacle === undefined) installClients()
  return obstacle
}

const prepareChromium = (): string | undefined => {
  const { line, status } = provideTool("browser/chromium.sh")
  if (status === 3) return line
  if (status !== 0) throw new Error("browser/chromium.sh has failed")
  process.env["CHROMIUM"] = line
  return undefined
}

const QUICK = ["quick", "live", "isolated", "smoke"]
const LONG = ["long", "long-isolated", "long-on-brokers"]
const RELEASE = ["release", "release-on-brokers"]

export const SUITES: Readonly<Record<string, Suite>> = {
  unit: { projects: ["quick"] },
  quick: { checks: true, projects: QUICK },
  long: { projects: LONG, listContainerFiles: () => [GUARANTEES] },
  release: { projects: [...RELEASE, "fresh"], listContainerFiles: () => listReleaseFiles().filter(isContainerTest) },
  slice: {
    projects: [...LONG, ...RELEASE],
    listFiles: () => listSliceFiles().filter((file) => !isContainerTest(file)),
    listContainerFiles: () => listSliceFiles().filter(isContainerTest)
  },
  // Only with arguments. Without any, test.sh starts testAll.ts.
  all: { projects: [...QUICK, ...LONG, ...RELEASE, "fresh", "versions", "engines"] },
  containers: { projects: [], listContainerFiles: listContainerTests },
  versions: { projects: ["versions", "guides-on-old", "guides-from-zookeeper"], prepare: () => requirePrograms("go") },
  engines: { projects: ["engines"] },
  clients: { config: "test/clients/vitest.config.ts", projects: ["clients"], prepare: prepareClients },
  page: { config: "browser/vitest.config.ts", projects: ["page"], prepare: prepareChromium }
}
