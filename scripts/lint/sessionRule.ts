/** What src/commands may import from the folders of a flow: types, pure code, and the session. */
import { existsSync, readFileSync } from "node:fs"

/** The only effects of a flow that a command may import. */
const ALLOWED_EFFECTS: ReadonlySet<string> = new Set([
  // This opens nothing on a cluster.
  "shareClusters",
  // These take the session's reader.
  "readReplacementsIn",
  "readSnapshot",
  "readTopicSnapshot",
  "readUnequal",
  // These only wrap another effect or its result.
  "observe",
  "requireKnown",
  // Read-only requests that take one of the session's Kafka clients.
  "countStranded",
  "describeSharedGroup",
  "fetchAcls",
  "findCompacted",
  "findDeletedOrigins",
  "findDuplicatedCopies",
  "findHiddenTopics",
  "findManagedTargets",
  "findMirroredBack",
  "findUnequal",
  "findUnmetRequirements",
  "readOtherFlows",
  "readAbortedAhead",
  "readGroupClients",
  "readMirroredParts",
  "readPositions",
  "readReplayTarget",
  "readSourceEnds",
  "readStrandedTails",
  "readTargetLogs",
  "reportUnknownTopics",
  "reportUnlisted",
  "watchOtherWriters",
  "whyAclsAreFixed"
])

/** A function with such a name acquires a part of a flow, even if it only calls another one. */
const ACQUIRES = /^(open|connect|start|run)[A-Z]/

/** The linter has no types, so an export counts as an effect if its declaration names one. */
const isEffect = (file: string, name: string): boolean => {
  const declarations = existsSync(file)
    ? readFileSync(file, "utf8").split(/^(?=export |const |class |interface |type )/m)
    : []
  const declaration = declarations.find((text) => new RegExp(`^export (const|class) ${name}\\b`).test(text))
  return ACQUIRES.test(name) || /\b(Effect|Layer|Context)\./.test(declaration ?? "")
}

/** Why a command may not import the value `name` from this file, or undefined if it may. Null: all exports. */
export const findSessionBypass = (file: string, name: string | null): string | undefined =>
  name !== null && (ALLOWED_EFFECTS.has(name) || !isEffect(file, name))
    ? undefined
    : `src/commands may not import ${
      name ?? "a whole module"
    } from there: reach the flow through a function in src/commands/session.`
