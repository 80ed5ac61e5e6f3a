/** The scenarios of `npm run bench -- failover`. Each measurement has its own topics, groups and flow. */
import { setTimeout as delay } from "node:timers/promises"
import { joinGroup } from "../../test/kit/groups.ts"
import type { Fill } from "../fill.ts"
import type { Session } from "../session.ts"
import { deleteNamed } from "../topics.ts"
import { finish, type FlowSettings, openFlow, print, timePromotion, untilWaiting } from "./commands.ts"
import {
  ACLS_PER_TOPIC,
  createAcls,
  createBacklog,
  createGroups,
  emptyPartitions,
  groupOf,
  type SourceShape,
  startProducer
} from "./source.ts"

export interface FailoverBench {
  readonly session: Session
  readonly fill: Fill
  readonly sizes: ReadonlyArray<number>
  readonly speedSizes: ReadonlyArray<number>
  /** Topics of 10 partitions, each with one group. */
  readonly topics: number
  readonly isTransactional: boolean
  readonly hasEmptied: boolean
  readonly clientsRunMs: number
  /** Another checkout to compare the downtime with. */
  readonly against: string | undefined
}

interface Deployment extends SourceShape {
  readonly settings?: FlowSettings
  readonly hasAcls?: boolean
  readonly checkout?: string
}

const PARTITIONS = 10
/** For the scenarios whose result does not depend on the amount of data. */
const SMALL_GB = 0.005

const cleanUp = async ({ source, target }: Session, prefix: string): Promise<void> => {
  for (const cluster of [source, target]) await deleteNamed(cluster, [prefix])
}

/** A service that has caught up, a producer that writes to every non-empty partition, and a member in the first group. */
const deploy = async (bench: FailoverBench, deployment: Deployment) => {
  const { session } = bench
  const { partitions, prefix, topics } = await createBacklog(session, bench.fill, deployment)
  const emptied = new Set(partitions.filter((_, n) => bench.hasEmptied && n % 3 === 2))
  const consumed = topics.slice(0, bench.topics)
  const offsets = partitions.filter(({ topic }) => consumed.includes(topic))
    .map((at) => ({ topic: at.topic, partition: at.partition, offset: emptied.has(at) ? at.end : 1 }))
  await createGroups(session, offsets)
  await emptyPartitions(session, [...emptied])
  if (deployment.hasAcls === true) await createAcls(session, topics)
  const { onceover, startService } = openFlow(session, prefix, deployment.settings ?? {}, deployment.checkout)
  await finish(onceover("run", "--until-caught-up"))
  const service = startService()
  return {
    onceover,
    groups: consumed.map(groupOf),
    label: `${partitions.length} partitions (${emptied.size} emptied), ${consumed.length} groups`,
    member: await joinGroup(session.source, groupOf(`${prefix}0`), `${prefix}0`),
    stopProducer: await startProducer(session, partitions.filter((at) => !emptied.has(at)), bench.isTransactional),
    /** Returns when it is time to stop the clients. */
    startPromote: async (...args: ReadonlyArray<string>) => {
      const promote = onceover("promote", "--wait", "1h", ...args)
      await untilWaiting(promote)
      await delay(bench.clientsRunMs)
      return promote
    },
    close: async () => {
      await service.stop("SIGTERM")
      await cleanUp(session, prefix)
    }
  }
}

/** Returns the seconds from the stop of all clients to exit code 0. */
const timeCutover = async (bench: FailoverBench, title: string, deployment: Deployment): Promise<number> => {
  const { close, label, member, startPromote, stopProducer } = await deploy(bench, deployment)
  const promote = await startPromote()
  await stopProducer()
  await member.leave()
  const seconds = await timePromotion(promote, `${title}, ${label}`)
  await close()
  return seconds
}

const measureSpeed = async ({ fill, session, speedSizes }: FailoverBench): Promise<void> => {
  for (const gb of speedSizes) {
    const { prefix } = await createBacklog(session, fill, { topics: 1, partitions: 12, gb })
    for (const policy of ["default", "identity"]) {
      const { onceover } = openFlow(session, prefix, { "replication.policy": policy })
      const [mirror, verify] = [await finish(onceover("run", "--until-caught-up")), await finish(onceover("verify"))]
      const format = ({ cpu, seconds }: typeof mirror) =>
        `${Math.round(gb * 1000 / seconds)} MB/s, ${(cpu / gb).toFixed(1)} CPU s/GB`
      const ratio = (mirror.seconds / verify.seconds).toFixed(1)
      print(`${policy} policy, ${gb} GB: run ${format(mirror)}; verify ${format(verify)}; ${ratio} times as fast`)
    }
    await cleanUp(session, prefix)
  }
}

/** This checkout runs first, so warm brokers can only favour the other one. */
const measureDowntime = async (bench: FailoverBench): Promise<void> => {
  const { against, sizes, topics } = bench
  for (const gb of sizes) {
    const shape = { topics, partitions: PARTITIONS, gb }
    const seconds = await timeCutover(bench, `${gb} GB`, shape)
    if (against === undefined) continue
    const other = await timeCutover(bench, `${against}, ${gb} GB`, { ...shape, checkout: against })
    print(`${gb} GB: the downtime is ${(seconds / other).toFixed(2)} times that of ${against}`)
  }
}

/** The run without ACLs is first, because the other leaves its ACLs on the clusters. */
const measureAcls = async (bench: FailoverBench): Promise<void> => {
  const topics = bench.topics * PARTITIONS
  const shape = { topics, partitions: 1, gb: SMALL_GB }
  const open = await timeCutover(bench, `${topics} topics without ACLs`, shape)
  const settings = { "sync.acls": "all", "standby.read.only": true }
  const title = `${topics} topics with ${topics * ACLS_PER_TOPIC} ACLs`
  const secured = await timeCutover(bench, title, { ...shape, settings, hasAcls: true })
  print(`ACLs add ${(secured - open).toFixed(1)} s of downtime`)
}

/** One group moves while the producer runs, then the other groups, and last the topics. */
const measureGroups = async (bench: FailoverBench): Promise<void> => {
  const shape = { topics: bench.topics, partitions: PARTITIONS, gb: SMALL_GB }
  const { close, groups, label, member, onceover, startPromote, stopProducer } = await deploy(bench, shape)
  const [first = [], ...others] = groups.map((group) => ["--group", group])
  const promoteGroup = await startPromote(...first)
  await member.leave()
  await timePromotion(promoteGroup, `one group, ${label}`)
  if (others.length > 0) await finish(onceover("promote", ...others.flat()))
  const promoteTopics = await startPromote()
  await stopProducer()
  await timePromotion(promoteTopics, `the producer after all groups, ${label}`)
  await close()
}

/** In the order in which they run. */
export const SCENARIOS = { speed: measureSpeed, downtime: measureDowntime, groups: measureGroups, acls: measureAcls }
