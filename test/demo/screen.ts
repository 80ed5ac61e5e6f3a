/** Reads the demo's screen, and runs its script. */
import { execFile } from "node:child_process"
import { projectRoot } from "../kit/paths.ts"

/** The value in the summary's row of this name. */
export const readRow = (screen: string, name: string): string => {
  const cells = screen.split("\n").map((line) => line.trim().split(/ {2,}/)).find(([first]) => first === name)
  if (cells?.[1] === undefined) throw new Error(`the summary has no row "${name}":\n${screen}`)
  return cells[1]
}

export const readCount = (screen: string, name: string): number => Number(readRow(screen, name).replaceAll(",", ""))

export interface ScriptRun {
  readonly code: number | null
  readonly stdout: string
  readonly stderr: string
}

/** Runs what `npm run demo` runs after its setup. */
export const runDemoScript = (...args: ReadonlyArray<string>): Promise<ScriptRun> =>
  new Promise((resolve) => {
    const options = { cwd: projectRoot, timeout: 480_000 }
    const child = execFile(process.execPath, ["scripts/demo.ts", ...args], options, (_error, stdout, stderr) => {
      resolve({ code: child.exitCode, stdout, stderr })
    })
  })
