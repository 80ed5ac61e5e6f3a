/** Earlier releases of onceover as programs, built from this clone's history. */
import { execFile } from "node:child_process"
import { mkdirSync, writeFileSync } from "node:fs"
import { dirname, join } from "node:path"
import { promisify } from "node:util"
import { projectRoot } from "./paths.ts"

const exec = promisify(execFile)

const COMMITS = {
  "0.7.0": "5647b7b3e24b295c589a3b383e05b5207bbe3a85",
  "0.8.0": "f464b55b16228b271ec9e7a0098d7eb9fc001025",
  "0.9.0": "7730833b11389bbddef9c59b16b115dc8ba889ea"
} as const

export type Release = keyof typeof COMMITS

/** The oldest first. */
export const RELEASES = Object.keys(COMMITS) as ReadonlyArray<Release>

const PROGRAM_FILES = ["bin", "scripts", "src", "package.json", "package-lock.json"]

/** Returns the path of its bin/onceover. `parent` must be inside this clone, whose packages the release uses. */
export const buildRelease = async (release: Release, parent: string): Promise<string> => {
  const folder = join(parent, release)
  const archive = `${folder}.tar`
  mkdirSync(join(folder, ".tools"), { recursive: true })
  await exec("git", ["archive", "--output", archive, COMMITS[release], ...PROGRAM_FILES], { cwd: projectRoot })
    .catch((cause) => {
      const remedy = "In a shallow clone, run: git fetch --unshallow"
      throw new Error(`Could not read release ${release} from the git history. ${remedy}`, { cause })
    })
  await exec("tar", ["-xf", archive, "-C", folder])
  writeFileSync(join(folder, ".tools/node-bin"), dirname(process.execPath))
  await exec(process.execPath, [join(folder, "scripts/bundle.ts")])
  return join(folder, "bin/onceover")
}
