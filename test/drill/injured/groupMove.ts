/** Invariant 26 for `promote --group`: one group moves while the producers keep running, and is judged by what it reads. */
import { Effect } from "effect"
import type { Dice } from "../../simulation/dice.ts"
import { expect } from "../healthy/monitor.ts"
import { startCommand } from "../healthy/operator.ts"
import type { HealthySite } from "../healthy/site.ts"
import { listAssigned, write } from "../healthy/teams.ts"
import { FILE } from "../setup.ts"
import { awaitRemedies } from "./advice.ts"
import { compareAccess, compareGroups, type Difference } from "./differences.ts"
import { doHarm } from "./harms.ts"
import { followWarnings, insist, judgePromotion } from "./inspect.ts"
import type { InjuredStep, InjuredStepOf } from "./steps.ts"

type GroupMove = InjuredStepOf<"moveGroup">

const PRODUCE_EVERY_MS = 700

/** Only the group "billing" has a member, for which `--wait` could wait. */
export const replaceLastInspection = (dice: Dice, steps: ReadonlyArray<InjuredStep>): ReadonlyArray<InjuredStep> => {
  const last = steps.at(-1)
  if (last?.do !== "inspect" || !dice.chance(0.25)) return steps
  const { meanwhile, waits = false } = last
  const group = meanwhile === undefined ? dice.pick(["billing", "billing", "workers", "newest"] as const) : "billing"
  return steps.with(-1, { do: "moveGroup", group, waits, ...meanwhile && { meanwhile } })
}

const findGroup = (site: HealthySite, { group }: GroupMove) => {
  const [name, topic] = [...site.abandonedGroups].at(-1) ?? []
  if (group === "newest" && name !== undefined) {
    return { group: { name, kind: "consumer" } as const, partitions: site.listPartitions("primary", topic) }
  }
  const found = site.groups.find((one) => one.name === group) ?? site.groups[0]
  return { group: found, partitions: listAssigned(site, "primary", found) }
}

/** A new value could undo a harm to a key, so the compacted topics get none. */
const produce = (site: HealthySite): void => {
  for (const at of site.listPartitions("primary")) {
    const { isCompacted, isIdle } = site.topics.get(at.topic)!
    if (!isCompacted && !isIdle) write(site, at)
  }
}

/** The harm comes while the command waits for the group's member. The command may refuse before that. */
const startMove = Effect.fnUntraced(function*(site: HealthySite, step: GroupMove, args: ReadonlyArray<string>) {
  const command = yield* startCommand(site, ...args)
  if (step.meanwhile === undefined) return { command, isHarmed: false }
  const isWaiting = () => command.lines.some((line) => line.includes("waiting for the clients"))
  yield* expect(site, "the wait of promote", () => command.code !== null || isWaiting())
  if (command.code !== null) return { command, isHarmed: false }
  site.note(`while promote waits: ${JSON.stringify(step.meanwhile)}`)
  yield* doHarm(site, step.meanwhile)
  yield* Effect.sleep(site.dice.pick([0, 3000, 40_000]))
  return { command, isHarmed: true }
})

/** Ends the history, whose other steps expect every group on the primary. */
export const moveGroup = Effect.fnUntraced(function*(site: HealthySite, step: GroupMove) {
  const { group, partitions } = findGroup(site, step)
  const committed = yield* site.clients[site.primary].committed(group)
  // Nothing shows that a group reads a topic in which it has no offset.
  const topics = new Set(partitions.map(({ topic }) => topic))
    .intersection(new Set(committed.filter(({ offset }) => offset >= 0).map(({ topic }) => topic)))
  if (topics.size === 0) return false
  yield* awaitRemedies
  yield* followWarnings(site)
  // `stopApplications` would stop the producers too.
  const stopConsumer = site.clients[site.primary].leave(site.groups[0].name, site.member!)
  if (step.meanwhile === undefined) yield* stopConsumer
  let remaining = step
  const start = Effect.fnUntraced(function*(_: HealthySite, ...args: ReadonlyArray<string>) {
    const { command, isHarmed } = yield* startMove(site, remaining, args)
    if (isHarmed) {
      remaining = { ...step, meanwhile: undefined }
      yield* stopConsumer
    }
    // The first records follow the comparison with which `insist` begins, so that it takes none of them for lost.
    const running = Effect.delay(Effect.sync(() => command.code === null && produce(site)), PRODUCE_EVERY_MS)
    yield* Effect.forkChild(Effect.repeat(running, { while: () => command.code === null }))
    return command
  })
  const flags = ["--group", group.name, "--to", site.standby, ...step.waits ? ["--wait", "10m"] : []]
  const moved = yield* insist(site, ["promote", FILE, ...flags], start)
  if (moved === null) return false
  const lockedOut = compareAccess(site)().filter(({ detail }) => detail === "READ")
  yield* awaitRemedies
  const isRead = ({ subject }: Difference): boolean => topics.has(subject)
  const ofGroup = (yield* compareGroups(site)).filter(({ subject }) => subject === group.name)
  const differences = [...moved.differences.filter(isRead), ...lockedOut.filter(isRead), ...ofGroup]
  judgePromotion(site, moved.findings, differences, false)
  return false
})
