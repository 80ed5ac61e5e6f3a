/**
 * An operator in a hurry, who carries out the first remedy of each problem and risk. A warning in the remedy does not hold this
 * operator back, so a remedy that deletes records must not come first.
 */
import { Effect } from "effect"
import type { Finding, Remedy } from "../../../src/flow/findings/finding.ts"
import { listAlternatives } from "../../../src/flow/findings/remedy.ts"
import { settingsOf } from "../../kit/embedded/model/settings.ts"
import { FILE } from "../setup.ts"
import { removeTopic } from "./applications.ts"
import { acceptFile, changeFlow, describeClusters, excludeTopic, isRight, readConfig } from "./files.ts"
import { runAclTool, runGroupTool } from "./kafkaTools.ts"
import { failSharedDeletion, judgeOnlyCopies } from "./onlyCopies.ts"
import { restoreFile, runOrder } from "./runbooks.ts"
import type { Site } from "./site.ts"
import type { ClusterName } from "./steps.ts"

type Reported = Pick<Finding, "message" | "remedies" | "severity" | "subject"> & { readonly code: string }

interface Advice extends Reported {
  /** The file of the command or service that has given it. */
  readonly file: string
  /** The alias of the target of the flow that it is about. */
  readonly target: string
}

interface Report {
  readonly flows?: ReadonlyArray<{
    readonly target: string
    readonly runFindings?: ReadonlyArray<Reported>
    readonly findingDetails?: ReadonlyArray<Reported>
  }>
}

const parseReport = (file: string, out: string): ReadonlyArray<Advice> =>
  (out.startsWith("{") ? (JSON.parse(out) as Report).flows ?? [] : []).flatMap(
    ({ findingDetails = [], runFindings = [], target }) =>
      [...runFindings, ...findingDetails].map((finding) => ({ ...finding, file, target }))
  )

/** What a refused command, each /status and `check` report. */
const readAdvice = Effect.fnUntraced(function*(site: Site) {
  const { refusal } = site
  // In a file that was edited since, the aliases of the refusal may name other clusters.
  const advice = refusal !== null && refusal.clusters === describeClusters(site, FILE)
    ? [...parseReport(FILE, refusal.out)]
    : []
  site.refusal = null
  for (const [host, file] of site.hosts) {
    const process = site.services.get(host)
    if (process?.code !== null || process.status === null) continue
    for (const { failover, target } of (yield* process.status).flows) {
      advice.push(...failover?.findings.map((finding) => ({ ...finding as Reported, file, target })) ?? [])
    }
  }
  for (const file of new Set(site.hosts.values())) {
    advice.push(...parseReport(file, (yield* site.runCommand(["check", file, "--json"])).out))
  }
  return advice.filter(({ severity }) => severity !== "note")
})

const findCluster = (site: Site, bootstrap: unknown): ClusterName | undefined =>
  (Object.keys(site.embedded) as Array<ClusterName>).find((name) => site.embedded[name].bootstrap === bootstrap)

/** The operator may change a live topic on advice, but must not endanger an only copy that way. */
const changeOnAdvice = (site: Site, act: () => void): void =>
  site.change(() => {
    act()
    judgeOnlyCopies(site)
  })

const deleteTopic = (site: Site, advice: Advice, cluster: ClusterName | undefined, name: string): void => {
  const topic = cluster && site.embedded[cluster].state.topics.get(name)
  if (cluster === undefined || topic === undefined) return
  const sharer = site.sharers.get(topic.id)
  const printed = [advice.message, ...advice.remedies.map(({ text }) => text)].join(" ")
  if (sharer !== undefined && !printed.includes(sharer.name)) failSharedDeletion(site, name, sharer.name)
  site.sharers.delete(topic.id)
  site.note(`delete ${name} on ${cluster}`)
  site.change()
  removeTopic(site, cluster, name)
  site.change()
}

const runKafkaTool = (site: Site, advice: Advice, words: ReadonlyArray<string>): void => {
  const option = (name: string): string => words.includes(name) ? words[words.indexOf(name) + 1]! : ""
  const cluster = findCluster(site, option("--bootstrap-server"))
  if (words[0] === "kafka-topics.sh" && words.includes("--delete")) {
    return deleteTopic(site, advice, cluster, option("--topic"))
  }
  if (cluster === undefined) return
  site.note(words.join(" "))
  if (words[0] === "kafka-acls.sh") return changeOnAdvice(site, () => runAclTool(site, cluster, words))
  if (words[0]?.endsWith("-groups.sh")) return changeOnAdvice(site, () => runGroupTool(site, cluster, words))
  if (option("--entity-type") !== "topics") return
  changeOnAdvice(site, () => {
    const settings = settingsOf(site.embedded[cluster].state, "topic", option("--entity-name"))
    for (const name of option("--delete-config").split(",")) settings.delete(name)
    for (const [, name, list, value] of option("--add-config").matchAll(/([\w.]+)=(?:\[(.*?)\]|([^,]*))/g)) {
      settings.set(name!, list ?? value!)
    }
  })
}

const runCommand = Effect.fnUntraced(function*(site: Site, advice: Advice, words: ReadonlyArray<string>) {
  if (words[0] !== "onceover") return runKafkaTool(site, advice, words)
  // That is the order to append to a live topic.
  if (words.join(" ").includes("--stranded mirror")) return
  site.hasConsented = true
  const { code } = yield* runOrder(site, words.slice(1))
  site.hasReversed ||= words[1] === "reverse" && code === 0
})

const editFile = Effect.fnUntraced(function*(site: Site, file: string, edit: () => void) {
  const wasRight = file === FILE && isRight(site, file)
  yield* site.stopServices
  edit()
  if (wasRight) acceptFile(site)
  yield* site.startServices
})

const DELETION = /\bdelete (?:its copy |the )?(?:that topic|it\b|([\w.-]+)(?= on "| there))(?: on "(\w+)")?/
const SETTINGS = /\b[sS]et ([\w.]+: [\w>-]+(?: and [\w.]+: [\w>-]+)*)/

const followText = Effect.fnUntraced(function*(site: Site, advice: Advice, text: string) {
  const { file, subject, target } = advice
  if (text.includes("bootstrap.servers")) return yield* restoreFile(site)
  const [, assignments] = SETTINGS.exec(text) ?? []
  if (assignments !== undefined) {
    const settings = Object.fromEntries(assignments.split(" and ").map((one) => one.split(": ")))
    site.hasConsented = true
    yield* editFile(site, file, () => changeFlow(site, file, settings))
  } else if (text.includes("to topics.exclude") && subject.kind === "topic") {
    yield* editFile(site, file, () => excludeTopic(site, file, subject.name))
  }
  const [deletion, name = subject.name, alias = target] = DELETION.exec(text) ?? []
  if (deletion === undefined) return
  deleteTopic(site, advice, findCluster(site, readConfig(site, file).clusters[alias]?.["bootstrap.servers"]), name)
})

const describeStep = ({ command = [], text }: Remedy): string => [text, ...command].join(" ")

/** Returns false if there was no remedy to follow. */
export const followAdvice = Effect.fnUntraced(function*(site: Site) {
  if (site.mishaps.length === 0) return false
  const followed = new Set<string>()
  const advices = yield* readAdvice(site)
  for (const advice of advices) {
    const [steps] = listAlternatives(advice.remedies)
    const key = `${advice.subject.name}: ${steps?.map(describeStep).join(". ")}`
    const isDeployed = site.hosts.values().some((file) => file === advice.file)
    if (steps === undefined || followed.has(key) || !isDeployed || site.violations.size > 0) continue
    followed.add(key)
    site.note(`advice for [${advice.code}] ${key}`)
    site.lastCause = `the advice for ${advice.code}`
    const text = site.files.get(advice.file)
    for (const step of steps) {
      yield* followText(site, advice, step.text)
      if (step.command !== undefined) yield* runCommand(site, advice, step.command)
    }
    // The rest of the advice was about another file.
    if (site.files.get(advice.file) !== text) break
  }
  return followed.size > 0
})
