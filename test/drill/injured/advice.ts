/** Carries out a printed remedy literally. */
import { Effect } from "effect"
import type { Finding, Remedy } from "../../../src/flow/findings/finding.ts"
import { listAlternatives } from "../../../src/flow/findings/remedy.ts"
import { runAclCommand } from "../../kit/embedded/aclCommand.ts"
import { settingsOf } from "../../kit/embedded/model/settings.ts"
import { deleteTopic } from "../../kit/embedded/model/topics.ts"
import { SIDES } from "../clusters.ts"
import { expect } from "../healthy/monitor.ts"
import { startCommand, writeFile } from "../healthy/operator.ts"
import type { HealthySite } from "../healthy/site.ts"
import { changeGroup } from "../neighbors/kafkaTools.ts"
import type { Process } from "../process.ts"
import type { Settings } from "../setup.ts"

/** Longer than a topic refresh and a refill take. */
const CATCH_UP_MS = 45_000

const DELETION = /is not promoted, delete ([\w.-]+) on "(east|west)"/
const RETENTION = /give ([\w.-]+) on "\w+" the retention.ms that it has/
const SIZE_LIMIT = /raise the retention.bytes of ([\w.-]+) on/
const START_OVER = /To start over with what ([\w.-]+) has on the source, .* delete that topic on the target/
const SETTING = /set (on\.target\.recreated): (\w+)/

export const awaitCommand = Effect.fnUntraced(function*(site: HealthySite, command: Process, name: string) {
  yield* expect(site, `the end of ${name}`, () => command.code !== null)
  site.note(`  ${command.name} exits with ${command.code}`)
  site.note(command.out, true)
  if (command.code === null) site.fail({ invariant: 26, rule: `${name} does not end`, detail: command.name })
  return command
})

export const runCommand = (site: HealthySite, ...args: ReadonlyArray<string>) =>
  Effect.flatMap(startCommand(site, ...args), (command) => awaitCommand(site, command, args[0]!))

export const runKafkaTool = (site: HealthySite, words: ReadonlyArray<string>): void => {
  const option = (name: string): string => words.includes(name) ? words[words.indexOf(name) + 1]! : ""
  const addresses = new Set(option("--bootstrap-server").split(","))
  const side = SIDES.find((one) => addresses.isSubsetOf(new Set(site.embedded[one].bootstrap.split(","))))!
  const { acls, state } = site.embedded[side]
  site.note(words.join(" "))
  if (words[0] === "kafka-acls.sh") return runAclCommand({ [side]: acls }, words)
  if (words[0]!.endsWith("-groups.sh")) return changeGroup(state, option("--group"), words)
  const settings = settingsOf(state, "topic", option("--entity-name"))
  for (const name of option("--delete-config").split(",")) settings.delete(name)
  for (const [, name, list, value] of option("--add-config").matchAll(/([\w.]+)=(?:\[(.*?)\]|([^,]*))/g)) {
    settings.set(name!, list ?? value!)
  }
}

const deleteCopy = (site: HealthySite, side: typeof SIDES[number], topic: string): void => {
  site.note(`delete ${topic} on ${side}`)
  const { state, wake } = site.embedded[side]
  deleteTopic(state, state.topics.get(topic)!)
  wake()
}

/** With `host`, only that process reloads the file. */
export const editFile = Effect.fnUntraced(function*(site: HealthySite, settings: Settings, host?: string) {
  site.laterSettings = { ...site.laterSettings, ...settings }
  writeFile(site)
  for (const process of site.services.values()) if ((host ?? process.name) === process.name) process.signal("SIGHUP")
  yield* Effect.sleep(10_000)
})

const followStep = Effect.fnUntraced(function*(site: HealthySite, { command, text }: Remedy) {
  const [, key, value] = SETTING.exec(text) ?? []
  if (key !== undefined) yield* editFile(site, { [key]: value! })
  const [, limited] = SIZE_LIMIT.exec(text) ?? []
  if (limited !== undefined) site.cluster("standby").configure("topic", limited, { "retention.bytes": "-1" })
  const [, copy] = RETENTION.exec(text) ?? []
  if (copy !== undefined) {
    const original = site.topics.keys().find((topic) => site.nameOn("standby", topic) === copy)!
    site.cluster("standby").configure("topic", copy, {
      "retention.ms": site.readConfig("primary", original, "retention.ms")
    })
  }
  const [, topic, side] = DELETION.exec(text) ?? []
  if (topic !== undefined) deleteCopy(site, side as typeof SIDES[number], topic)
  if (text.startsWith("Once the flow has caught up")) yield* Effect.sleep(CATCH_UP_MS)
  if (command?.[0] === "onceover") yield* runCommand(site, ...command.slice(1))
  else if (command !== undefined) runKafkaTool(site, command)
})

/** A comparison alone repairs nothing. */
const isExecutable = (steps: ReadonlyArray<Remedy>): boolean =>
  steps.some(({ command, text }) => (command !== undefined && text !== "To list the details") || DELETION.test(text))

/** Follows one of the remedies that need no judgment, at random. Returns false if there is none. */
export const followRemedy = Effect.fnUntraced(function*(site: HealthySite, { code, remedies, subject }: Finding) {
  const alternatives = listAlternatives(remedies).filter(isExecutable)
  if (alternatives.length === 0) return false
  const steps = code === "group-ahead" ? alternatives[0]! : site.dice.pick(alternatives)
  site.note(`advice for [${code}] of ${subject.name}: ${steps.map(({ text }) => text).join(". ")}`)
  for (const step of steps) yield* followStep(site, step)
  return true
})

/** A lane with equal offsets that is blocked gives its advice in the message. Returns the topics that start over. */
export const followHeldLanes = (site: HealthySite, findings: ReadonlyArray<Finding>): ReadonlySet<string> => {
  const topics = new Set(findings.flatMap(({ message }) => START_OVER.exec(message)?.[1] ?? []))
  for (const topic of topics) deleteCopy(site, site.standby, site.nameOn("standby", topic))
  return topics
}

/** A command that ends with an error has no findings, and prints its remedy as text. Returns false if it changes no ACL. */
export const followAclAdvice = (site: HealthySite, { lines }: Process): boolean => {
  const commands = lines.flatMap((line) => line.match(/kafka-acls\.sh .*/g) ?? [])
  for (const command of commands) runKafkaTool(site, command.replaceAll("'", "").split(" "))
  return commands.length > 0
}

export const awaitRemedies = Effect.sleep(CATCH_UP_MS)
