/** Earlier releases of onceover: their commits, and their programs, built from this clone's history. */
import { execFile } from "node:child_process"
import { mkdirSync, writeFileSync } from "node:fs"
import { dirname, join } from "node:path"
import { promisify } from "node:util"
import { projectRoot } from "./paths.ts"

const exec = promisify(execFile)

/** The oldest first. */
export const COMMITS = {
  "0.1.0": "1ae87433086842d746388950eba7d52639be6bf7",
  "0.2.0": "8c9d472cdfb6af868c1115353094255b2d4ccf76",
  "0.3.0": "cd3856285aa0b00de9af5804a0e44601ea9b3b3e",
  "0.4.0": "392b55f029c8441fd71acd6305148f015fff9fa0",
  "0.5.0": "22f6dbb6c0f6d62d8d3a2f6bbf439287273f0932",
  "0.6.0": "6f998e4d9148a135744f5f9139005476089a9df8",
  "0.7.0": "5647b7b3e24b295c589a3b383e05b5207bbe3a85",
  "0.8.0": "f464b55b16228b271ec9e7a0098d7eb9fc001025",
  "0.9.0": "7730833b11389bbddef9c59b16b115dc8ba889ea",
  "0.10.0": "42ea292c2ed712e2a2ccd953230b30b4904a8c25",
  "0.11.0": "ad5ad7ef43278119e287e9386fe5af5fb1c8192d",
  "0.12.0": "b623741cff5e1d49b4c4ff54511805107384c3e0",
  "0.13.0": "26f332c809ff19467d04a62f000922aa57d0adf9"
} as const

export type Release = keyof typeof COMMITS

export const RELEASES = Object.keys(COMMITS) as ReadonlyArray<Release>

export const PREVIOUS_RELEASE = RELEASES.at(-1)!

export const listReleasesSince = (first: Release): ReadonlyArray<Release> => RELEASES.slice(RELEASES.indexOf(first))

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
  // Up to 0.13.0, bin/onceover runs the Node in the folder that this file names.
  writeFileSync(join(folder, ".tools/node-bin"), dirname(process.execPath))
  await exec(process.execPath, [join(folder, "scripts/bundle.ts")])
  return join(folder, "bin/onceover")
}
