/** An operator who has to get a command through, and does what its findings say. */
import { Effect } from "effect"
import type { JudgedFinding } from "../../../src/flow/findings/policy.ts"
import { GROUP_RESOURCE } from "../client.ts"
import type { Invocation } from "../invocation.ts"
import { runCommand } from "../operator.ts"
import { FILE } from "../setup.ts"
import type { World } from "../world.ts"
import { readImage, toGroup } from "./topicImage.ts"
import { listAlternatives } from "../../../src/flow/findings/remedy.ts"

const MAX_ATTEMPTS = 8

/** The advice for one topic must leave no other topic's records behind. */
const judgeSideEffects = (world: World, { subject }: JudgedFinding, remedy: Invocation): void => {
  if (subject.kind !== "topic" || remedy.option("--stranded") !== "leave") return
  const other = remedy.flows.flatMap(({ stranded = [] }) => stranded).find(({ topic }) => topic !== subject.name)
  if (other === undefined) return
  const detail = `${remedy}, for ${subject.name}, leaves records of ${other.topic}`
  world.fail({ invariant: 10, rule: "advice for one topic costs another its records", detail })
}

const judgeReplacement = (world: World, command: Invocation): void => {
  const advice = `To replace the topic on "${world.life.primary}"`
  const deletion = `on "${world.life.primary}" so that the flow copies`
  const finding = command.findings().find(({ remedies }) =>
    remedies.some(({ text }) => text.startsWith(advice) || text.includes(deletion))
  )
  if (finding === undefined) return
  world.fail({ invariant: 8, rule: "advised deleting a topic on the primary", detail: finding.message })
}

/** The operator has saved the records that only the standby has. */
const deleteOnStandby = Effect.fnUntraced(function*(world: World, topic: string) {
  const client = world.clients[world.life.standby]
  const [found] = yield* client.describeTopics([topic])
  world.note(`delete ${topic} on ${world.life.standby}`)
  yield* client.deleteTopic(topic, found?.topicId)
})

/** Brings over a topic that the failover had left behind. */
const promoteLate = Effect.fnUntraced(function*(world: World, name: string): Effect.fn.Return<void> {
  const { primary, topics } = world.life
  yield* insist(world, ["promote", "--topic", name, "--to", primary], true)
  const topic = topics.find((one) => one.name === name)
  if (topic?.configs === null) topic.startOver((yield* readImage(world.clients[primary], name))?.configs)
})

/** Takes the steps of the first alternative that has a onceover command or deletes a copy. Returns the last run, if there is one. */
const followRemedy = Effect.fnUntraced(function*(world: World, finding: JudgedFinding) {
  const { name } = finding.subject
  const asksToDelete = (sentence: string) =>
    sentence.includes(`delete ${name}`) && sentence.includes(`"${world.life.standby}"`)
  const steps = listAlternatives(finding.remedies).find((one) =>
    one.some(({ command, text }) => command?.[0] === "onceover" || text.split(". ").some(asksToDelete))
  )
  let command: Invocation | null = null
  for (const { command: words, text } of steps ?? []) {
    if (text.split(". ").some(asksToDelete)) yield* deleteOnStandby(world, name)
    if (words?.[0] !== "onceover") continue
    command = (yield* runCommand(world, words.slice(1).filter((word) => word !== FILE))).command
    judgeSideEffects(world, finding, command)
    judgeReplacement(world, command)
    if (text.includes("promote the topic")) yield* promoteLate(world, name)
  }
  return command
})

/** Runs the first remedy that has commands, which are for Kafka's own tools and the standby. */
export const followWithKafkaTools = Effect.fnUntraced(function*(world: World, { remedies }: JudgedFinding) {
  const { standby } = world.life
  const client = world.clients[standby]
  const steps = listAlternatives(remedies).find((one) => one.some(({ command }) => command !== undefined))
  for (const { command = [] } of steps ?? []) {
    const option = (name: string): string => command[command.indexOf(name) + 1] ?? ""
    world.note(command.join(" "))
    if (option("--bootstrap-server") !== world.clusters.bootstrap[standby]) continue
    if (command.includes("--reset-offsets") && command.includes("--execute")) {
      const [topic = "", partition] = option("--topic").split(":")
      const group = {
        name: option("--group"),
        kind: command[0] === "kafka-share-groups.sh" ? "share" : "consumer"
      } as const
      yield* client.commit(group, undefined, { topic, partition: Number(partition) }, Number(option("--to-offset")))
    }
    // Such a group has offsets in no other topic.
    if (command.includes("--delete-offsets") && option("--group") === toGroup(option("--topic")).name) {
      yield* client.deleteGroup(option("--group"))
    }
    for (const config of option("--entity-type") === "groups" ? option("--add-config").split(",") : []) {
      const [name = "", value = ""] = config.split("=")
      yield* client.setConfig(option("--entity-name"), name, value, GROUP_RESOURCE)
    }
  }
})

/** Nothing may hold up a topic, or its group, that users have only written and read. */
const judgeObstacle = (world: World, { code, message, subject }: JudgedFinding): void => {
  const topic = world.life.topics.find(({ name }) => subject.name === name || subject.name === toGroup(name).name)
  // A reset may leave a group ahead on the standby.
  if (topic === undefined || topic.hazards.size > 0 || (code === "group-ahead" && topic.hasCommitted)) return
  world.fail({ invariant: 10, rule: `${code} holds up a sound topic`, detail: message })
}

/**
 * Repeats a command until it exits with 0, and returns that run, or null. The operator tries each remedy once and then adds
 * `--allow`. With `accepts`, `--allow` comes first.
 */
export const insist = Effect.fnUntraced(function*(world: World, args: ReadonlyArray<string>, accepts: boolean) {
  const [allowed, tried] = [new Set<string>(), new Set<string>()]
  /** The findings whose remedy has exited with 0. It gets no second try. */
  const remedied = new Set<string>()
  let obstacles: ReadonlyArray<JudgedFinding> = []
  for (let attempt = 0; attempt < MAX_ATTEMPTS; attempt++) {
    const { command } = yield* runCommand(world, [...args, ...[...allowed].flatMap((code) => ["--allow", code])])
    if (command.code === 0) return command
    judgeReplacement(world, command)
    const allowedBefore = allowed.size
    const progress = allowedBefore + tried.size
    obstacles = command.findings().filter(({ outcome }) => outcome === "stops")
    for (const finding of obstacles) {
      judgeObstacle(world, finding)
      // Another obstacle may have stopped the remedy, so it gets another try once it is the last, or more are cleared.
      const isLast = obstacles.every(({ code }) => code === finding.code)
      const key = `${finding.code} ${finding.subject.name} ${
        finding.allow === null ? [isLast, allowedBefore, remedied.size] : ""
      }`
      const tries = !tried.has(key) && !remedied.has(finding.message) && !(accepts && finding.allow !== null)
      const remedy = tries ? yield* followRemedy(world, finding) : null
      if (remedy?.code === 0) remedied.add(finding.message)
      if (remedy !== null) tried.add(key)
      else if (finding.allow !== null) allowed.add(finding.allow)
    }
    if (allowed.size + tried.size === progress) break
  }
  world.fail({
    invariant: 6,
    rule: `${args[0]} has no way past ${obstacles[0]?.code}`,
    detail: obstacles[0]?.message ?? ""
  })
  return null
})
