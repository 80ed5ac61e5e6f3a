/** Follows a section of the changelog. A shell runs its commands as written, with Kafka's real tools. */
import { Effect } from "effect"
import { symlinkSync, writeFileSync } from "node:fs"
import { join } from "node:path"
import { assert } from "vitest"
import { listShellCommands } from "../../../scripts/docs/runbooks/page.ts"
import { readPage } from "../../../scripts/docs/runbooks/reader.ts"
import { openShell, type Shell } from "../../../scripts/docs/runbooks/shell.ts"
import { projectRoot } from "../../kit/paths.ts"

const TOOLS = ["consumer-groups", "console-consumer", "reassign-partitions", "topics"]

export interface Installation {
  /** The file that the commands call onceover.yaml. */
  readonly configFile: string
  /** Writes the site's own addresses and times into a command. */
  readonly adapt: (line: string) => string
}

export interface Operator {
  /** Runs the section's next command, and returns its standard output. */
  readonly runNext: (exitCode?: number) => Promise<string>
  readonly run: (line: string, exitCode?: number) => Promise<string>
  readonly shell: Shell
}

/** `steps` must run every command of the section. */
export const follow = (
  heading: string,
  { adapt, configFile }: Installation,
  steps: (operator: Operator) => Promise<void>
): Promise<void> =>
  Effect.runPromise(Effect.scoped(Effect.flatMap(openShell, (shell) =>
    Effect.promise(async () => {
      symlinkSync(configFile, join(shell.folder, "onceover.yaml"))
      for (const tool of TOOLS) {
        const script = `#!/bin/sh\nexec "${projectRoot}/scripts/kafka.sh" ${tool} "$@"\n`
        writeFileSync(join(shell.folder, `bin/kafka-${tool}.sh`), script, { mode: 0o755 })
      }
      const commands = listShellCommands(readPage(`CHANGELOG.md#${heading}`)).map(adapt)
      const run = (line: string, exitCode = 0) =>
        Effect.runPromise(Effect.scoped(Effect.flatMap(shell.start(line), (job) =>
          Effect.promise(async () => {
            assert.strictEqual(await job.exitCode, exitCode, shell.transcript)
            return job.stdout
          }))))
      await steps({ run, runNext: (exitCode) => run(commands.shift()!, exitCode), shell })
      assert.isEmpty(commands, "the section has commands that were not run")
    }))))
