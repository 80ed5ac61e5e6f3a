/** On Debian and its children, this test installs shellcheck if it is missing. */
import { execFileSync, spawnSync } from "node:child_process"
import { globSync, readFileSync } from "node:fs"
import { join, relative } from "node:path"
import { assert, it } from "vitest"
import { projectRoot } from "../kit/paths.ts"

const INSTALL = "command -v shellcheck || { . scripts/lib.sh && install_packages shellcheck; }"

const isShellScript = (file: string): boolean =>
  file.endsWith(".sh") || /^#!.*\b(?:ba)?sh\n/.test(readFileSync(file, "latin1"))

const listScripts = (): ReadonlyArray<string> =>
  globSync("{.ci,bench,bin,browser,deploy,examples,scripts,test,testcontainers}/**", {
    cwd: projectRoot,
    withFileTypes: true
  })
    .filter((entry) => entry.isFile())
    .map(({ name, parentPath }) => join(parentPath, name))
    .filter(isShellScript)
    .map((file) => relative(projectRoot, file))

it("shellcheck finds nothing in the shell scripts", () => {
  execFileSync("sh", ["-c", INSTALL], { cwd: projectRoot })
  const scripts = listScripts()
  assert.includeMembers([...scripts], [".ci/run", "bin/onceover", "scripts/lib.sh"])
  const args = ["--external-sources", "--format=gcc", ...scripts]
  const { error, status, stdout } = spawnSync("shellcheck", args, { cwd: projectRoot, encoding: "utf8" })
  assert.isUndefined(error, "install shellcheck")
  assert.deepStrictEqual({ stdout, status }, { stdout: "", status: 0 })
})
