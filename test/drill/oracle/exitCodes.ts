/** A command may be refused only for a reason. claims.ts checks the reasons that a planned `promote` gives. */
import type { Finding } from "../../../src/flow/findings/finding.ts"
import type { Invocation } from "../invocation.ts"
import { KILLED, type Process } from "../process.ts"
import type { World } from "../world.ts"
import { awaitsReverse } from "./claims.ts"
import type { Oracle } from "./oracle.ts"
import { changesState, hasSucceeded } from "./topicState.ts"

const EXIT_USAGE = 2
const NO_FINDING = "without a finding"

/** Why a command must succeed, or null if it may be refused. */
export const findDuty = (world: World, command: Invocation, oracles: ReadonlyArray<Oracle>): string | null => {
  if (!changesState(command) || oracles.length === 0 || !oracles.every(({ isStarted }) => isStarted)) return null
  // With equal offsets, later records cannot follow the target's own.
  if (command.name === "resume" && oracles.some((one) => one.hasEqualOffsets && one.isTargetWritten)) return null
  // A promoted topic that has been written to belongs to its applications, unless the operator passes over their records.
  const isInUse = oracles.some((one) => one.isTargetWritten && one.states.includes("promoted"))
  if (command.name === "resume" && isInUse && !command.has("--pass-over")) return null
  if (command.name !== "promote" || command.has("--force")) return "although its target is up"
  const sources = new Set(oracles.map(({ route }) => route.source))
  if (world.transactions.size > 0 || [...world.members.values()].some(({ side }) => sources.has(side))) return null
  if (oracles.every((oracle) => oracle.is("promoted") && oracle.isSettled)) return "when it was repeated"
  return NO_FINDING
}

/** A strict promotion of a whole flow would leave behind a topic of that flow whose applications are on its source. */
const leavesTopicBehind = (world: World, command: Invocation, { code, subject }: Finding): boolean => {
  const isWholeFlow = command.isPlannedPromotion && !command.has("--topic")
  if (code !== "topic-not-reversed" || !isWholeFlow || world.settings["failover.strict"] === false) return false
  const topic = world.oracles.find(({ route }) => route.topic === subject.name)
  return topic !== undefined && command.routes.some((direction) => awaitsReverse(topic, direction))
}

export const judgeExit = (
  world: World,
  command: Invocation,
  duty: string | null,
  wasDown: ReadonlySet<string>
): void => {
  if (duty === null || command.code === 0 || command.code === KILLED || command.code === EXIT_USAGE) return
  const stopping = command.findings().filter(({ outcome }) => outcome === "stops")
  if (duty === NO_FINDING && stopping.length > 0) return
  if (stopping.length > 0 && stopping.every((finding) => leavesTopicBehind(world, command, finding))) return
  const name = `${command.name}${command.has("--force") ? " --force" : ""}`
  // To give the applications their write access back, `resume` needs the source.
  const needsSource = command.isPlannedPromotion ||
    (command.name === "resume" && world.settings["standby.read.only"] === true)
  if (needsSource ? command.isUndisturbed : command.hasReachedTarget) {
    return world.fail({ invariant: 5, rule: `${name} failed ${duty}`, detail: `${command}` })
  }
  const left = command.routes.find((route) => !wasDown.has(route.target) && !hasSucceeded(command, route))
  if (command.has("--force") && wasDown.size > 0 && left !== undefined) {
    world.fail({ invariant: 5, rule: `${name} left a flow whose target is up`, detail: left.flow })
  }
}

/** A dry run may validate a change of topics or configs, so those requests are not listed. */
const CHANGING_APIS = ["Produce", "OffsetCommit", "AlterShareGroupOffsets", "DeleteTopics", "CreateAcls", "DeleteAcls"]

/** `plan` and dry runs change nothing, and `plan` has a report in every state. */
export const judgeReadOnly = (world: World, command: Invocation, { apis, lines }: Process): void => {
  if (command.name !== "plan" && !command.has("--dry-run")) return
  const sent = CHANGING_APIS.find((api) => apis.has(api))
  if (sent !== undefined) world.fail({ invariant: 5, rule: "a read-only command wrote", detail: `${command}: ${sent}` })
  if (command.name === "plan" && command.isUndisturbed && command.flows.length === 0) {
    world.fail({ invariant: 5, rule: "plan has no report", detail: lines.join("\n") })
  }
}
