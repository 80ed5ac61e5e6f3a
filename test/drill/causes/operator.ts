/** An operator who knows only what `status` prints after "next", and does just that. */
import { Effect } from "effect"
import type { RemedyLine } from "../../../src/metrics/failoverStatus.ts"
import { growTopic } from "../../kit/embedded/model/topics.ts"
import { type Side, SIDES } from "../clusters.ts"
import { readFlows } from "../healthy/monitor.ts"
import { startServices, stopServices } from "../healthy/operator.ts"
import type { HealthySite } from "../healthy/site.ts"
import { MINUTE_MS } from "../healthy/steps.ts"
import { editFile, runCommand, runKafkaTool } from "../injured/advice.ts"
import { FILE } from "../setup.ts"
import { type Cause, removeTopic, type Repair } from "./cause.ts"

/** A message, and the remedy that is printed for it. */
export interface Advice {
  readonly message: string
  readonly lines: ReadonlyArray<RemedyLine>
}

const EXIT_USAGE = 2
/** How long the operator waits where the advice says "once the flow has caught up". */
const CATCH_UP_MS = 45_000

/** As a shell reads a command. */
const splitWords = (command: string): ReadonlyArray<string> =>
  command.match(/(?:'[^']*'|\S)+/g)!.map((word) => word.replaceAll("'", ""))

const runTool = (site: HealthySite, words: ReadonlyArray<string>): void => {
  const option = (name: string): string => words[words.indexOf(name) + 1]!
  const cluster = site.embedded[SIDES.find((side) => option("--bootstrap-server").startsWith(side))!]
  const isAbout = (type: string) => words[0] === "kafka-configs.sh" && option("--entity-type") === type
  if (/^kafka-(acls|.*-groups)\.sh$/.test(words[0]!) || isAbout("topics")) return runKafkaTool(site, words)
  site.note(words.join(" "))
  if (isAbout("users")) return void cluster.acls.users.add(option("--entity-name"))
  if (isAbout("groups")) {
    const configs = option("--add-config").split(",").map((one) => one.split("="))
    return cluster.configure("group", option("--entity-name"), Object.fromEntries(configs))
  }
  if (words[0] !== "kafka-topics.sh") return
  if (words.includes("--delete")) removeTopic(cluster, option("--topic"))
  else growTopic(cluster.state, cluster.state.topics.get(option("--topic"))!, Number(option("--partitions")))
}

/** The first problem in a command's report, with the lines that are indented under it. */
const parseReport = (out: string): Advice | null => {
  const [, , message, remedy] = /^( *)problem: (.*)\n((?:\1 +.*\n)+)/m.exec(out) ?? []
  if (message === undefined || remedy === undefined) return null
  const texts = remedy.trim().split("\n").map((line) => line.trim())
  return {
    message,
    lines: texts.map((text) => ({ kind: /^(onceover|kafka-\S+) /.test(text) ? "command" : "text", text }))
  }
}

/** A dry run that finds a problem prints the next step itself, which this returns. */
const runPrinted = Effect.fnUntraced(function*(site: HealthySite, line: string) {
  const words = splitWords(line)
  if (words[0] !== "onceover") return void runTool(site, words)
  const { code, lines, out } = yield* runCommand(site, ...words.slice(1))
  const detail = `${line}: ${lines.join(" ")}`
  if (code === EXIT_USAGE) site.fail({ invariant: 25, rule: "a printed command is invalid", detail })
  return code !== 0 && words.includes("--dry-run") ? parseReport(out) : null
})

const parseValue = (text: string): unknown => /^(true|false|\d+)$/.test(text) ? JSON.parse(text) : text

/** The patterns are defaults, one of which keeps the other flow's topic out. */
const exclude = (site: HealthySite, topic: string) => {
  site.topics.delete(topic)
  return editFile(site, { "topics.exclude": [".*\\.replica", "__.*", topic] })
}

const replayDeadLetters = Effect.fnUntraced(function*(site: HealthySite) {
  const { name } = (yield* readFlows(site.services.get("p1")!))[0]!
  for (const topic of site.topics.keys()) {
    yield* runCommand(site, "replay", FILE, "--flow", name, "--topic", topic, "--dead-letters", "--yes")
  }
})

type Act = (site: HealthySite, ...captured: ReadonlyArray<string>) => Effect.Effect<unknown> | void

/** What any operator can do, by the words that ask for it. They are matched in the message followed by the step. */
const ACTS: ReadonlyArray<readonly [RegExp, Act]> = [
  [/\nOnce the flow has caught up/, () => Effect.sleep(CATCH_UP_MS)],
  [/\n.*This ends once .* for (\d+) minutes/, (_, minutes) => Effect.sleep(Number(minutes) * MINUTE_MS)],
  [/\n.*of each topic with replay --dead-letters/, replayDeadLetters],
  [/\n.*stop the flow/, stopServices],
  [
    /\n.*\b(?:[sS]et|with) ([a-z]+(?:\.[a-z]+)+): ([\w-]+)/,
    (site, key, value) => editFile(site, { [key]: parseValue(value) })
  ],
  [/\n.*remove ([a-z]+(?:\.[a-z]+)+) from the file/, (site, key) => editFile(site, { [key]: undefined })],
  [
    /\n.*map (\S+) to itself in topic\.mapping/,
    (site, topic) => editFile(site, { "topic.mapping": { [topic]: topic } })
  ],
  [/^(\S+) .*\n.*add it to topics\.exclude/, exclude],
  [/\n.*add (?!it )(\S+) to topics\.exclude/, exclude],
  [/\n.*add (\S+) to failover\.accept/, (site, entry) => editFile(site, { "failover.accept": [entry] })],
  [
    /\n.*delete (?:its copy )?([\w.-]+) on "(east|west)"/,
    (site, topic, side) => removeTopic(site.embedded[side as Side], topic)
  ]
]

const perform = (result: Effect.Effect<unknown> | void): Effect.Effect<unknown> =>
  Effect.isEffect(result) ? result : Effect.void

const REFERS_TO_MESSAGE = /\bFix that|Follow the remedy that the flow's status gives/
const OPTION = /^Option \d+: /

/** Splits the lines before each text that matches. */
const splitAt = (lines: ReadonlyArray<RemedyLine>, start: RegExp): ReadonlyArray<ReadonlyArray<RemedyLine>> => {
  const starts = lines.flatMap(({ kind, text }, n) => n === 0 || (kind === "text" && start.test(text)) ? [n] : [])
  return starts.map((from, n) => lines.slice(from, starts[n + 1]))
}

/** The lines of the first option that applies, without the steps whose condition is false. */
const selectLines = (lines: ReadonlyArray<RemedyLine>, { holds, takes }: Cause): ReadonlyArray<RemedyLine> => {
  const applies = ([first]: ReadonlyArray<RemedyLine>): boolean => {
    const text = first!.text.replace(OPTION, "")
    return !text.startsWith("If ") || holds?.test(text.split(",")[0]!) === true
  }
  const options = splitAt(lines, OPTION)
  const option = options.find(([first]) => takes?.test(first!.text)) ?? options.find(applies)
  return splitAt(option ?? [], /./).filter(applies).flat()
}

const followText = Effect.fnUntraced(function*(site: HealthySite, message: string, text: string) {
  for (const [words, act] of ACTS) {
    const [asked, ...captured] = words.exec(`${message}\n${text}`) ?? []
    if (asked !== undefined) yield* perform(act(site, ...captured))
  }
})

/** Returns the advice of a dry run that the step has asked for, if there was one. */
export const followAdvice = Effect.fnUntraced(function*(
  site: HealthySite,
  { lines, message }: Advice,
  cause: Cause,
  repair: Repair | void
) {
  let further: Advice | null | undefined
  for (const { kind, text } of selectLines(lines, cause)) {
    const request = REFERS_TO_MESSAGE.test(text) ? `${message}. ${text}` : text
    if (kind === "command") {
      further = yield* runPrinted(site, text)
      continue
    }
    if (repair !== undefined && cause.repairedOn?.test(request)) {
      site.note("the operator repairs the cause")
      yield* perform(repair())
    }
    yield* followText(site, message, request)
  }
  yield* startServices(site)
  return further ?? null
})
