/** What the operations behind a session work with. */
import type { Severity } from "../../catalog/definition.ts"
import type { ResolvedConfig, ResolvedFlow } from "../../config/types.ts"
import type { CommandSender } from "../../flow/commands/sender.ts"
import type { Remedy } from "../../flow/findings/finding.ts"
import type { FlowReader } from "../../checks/failover/reader.ts"

/** One flow's part of a command, and the progress lines that it prints. */
export interface CommandRun {
  readonly config: ResolvedConfig
  readonly flow: ResolvedFlow
  /** Announces the step that starts now. */
  readonly onStep: (step: string) => void
  /** Describes how far the step is. Shown if the step takes long. */
  readonly onWait: (what: string) => void
  /** Prints a warning at once, unless the run has printed it before. */
  readonly onWarning: (message: string, remedies?: ReadonlyArray<Remedy>, severity?: Severity) => void
}

export interface ReadContext extends CommandRun {
  readonly reader: FlowReader
}

export interface SendContext extends ReadContext {
  readonly sender: CommandSender
}

export interface DryRunOption {
  /** Only report what the command would find. */
  readonly dryRun: boolean
}
