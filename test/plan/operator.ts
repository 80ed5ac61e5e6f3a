/** An operator who follows a printed remedy to the letter. */
import { parseArgs } from "node:util"
import type { CommandWords } from "../../src/flow/findings/commandText.ts"
import type { Finding, Remedy } from "../../src/flow/findings/finding.ts"
import { listAlternatives } from "../../src/flow/findings/remedy.ts"
import type { Settings } from "../drill/setup.ts"
import { growTopic } from "../kit/embedded/model/topics.ts"
import type { Dice } from "../simulation/dice.ts"
import { createByHand, type Site } from "./site.ts"

const TOPIC_OPTIONS = {
  "bootstrap-server": { type: "string" },
  "command-config": { type: "string" },
  create: { type: "boolean" },
  alter: { type: "boolean" },
  "if-not-exists": { type: "boolean" },
  topic: { type: "string", default: "" },
  partitions: { type: "string" },
  "replication-factor": { type: "string" },
  config: { type: "string", multiple: true }
} as const

/** Returns false for a command that the service rejects, or that the operator does not know. */
const runCommand = (site: Site, [tool, ...args]: CommandWords): boolean => {
  if (tool !== "kafka-topics.sh") return false
  const { values } = parseArgs({ args, options: TOPIC_OPTIONS })
  const cluster = site[values["bootstrap-server"]!.startsWith("east") ? "east" : "west"]
  const [existing, partitions] = [cluster.state.topics.get(values.topic), Number(values.partitions)]
  if (values.create === true) {
    const configs = Object.fromEntries((values.config ?? []).map((assignment) => assignment.split("=")))
    return existing !== undefined || createByHand(cluster, values.topic, partitions, configs)
  }
  if (existing === undefined || cluster.profiles.some(({ topics }) => topics?.canGrow === false)) return false
  growTopic(cluster.state, existing, partitions)
  return true
}

/** The settings that a text advises, as in "set group.protocol: consumer". */
const readSettings = (text: string): Settings =>
  Object.fromEntries(
    text.matchAll(/(?:[Ss]et|and|use) ([a-z]+(?:\.[a-z]+)+|offsets): ([\w-]+)/g)
      .map(([, key, value]) => [key, value === "true" || value === "false" ? value === "true" : value])
  )

export class Operator {
  /** The source topics that a remedy has taken out of the flow. */
  readonly excluded = new Set<string>()
  readonly #site: Site
  readonly #dice: Dice

  constructor(site: Site, dice: Dice) {
    this.#site = site
    this.#dice = dice
  }

  #takeStep({ subject }: Finding, { command, text }: Remedy): boolean {
    if (command !== undefined) return runCommand(this.#site, command)
    if (subject.kind === "topic" && /topics\.exclude|mirror this topic in a flow without/.test(text)) {
      this.excluded.add(subject.name)
      this.#site.exclude(subject.name)
      return true
    }
    const settings = readSettings(text)
    this.#site.configure(settings)
    return Object.keys(settings).length > 0
  }

  /** Takes one of the finding's remedies, of those that the target allows. Returns false if there is none. */
  follow(finding: Finding): boolean {
    const { message, remedies } = finding
    const alternatives = listAlternatives(remedies.length > 0 ? remedies : [{ text: message }])
    const first = this.#dice.int(0, alternatives.length - 1)
    const taken = [...alternatives.slice(first), ...alternatives.slice(0, first)]
      .find((steps) => steps.every((step) => this.#takeStep(finding, step)))
    if (taken !== undefined) this.#site.transcript.push(`# ${taken.map(({ text }) => text).join(". ")}`)
    return taken !== undefined
  }
}
