/** One run of the demo: start the clusters and workers, produce records, kill workers meanwhile, and audit the target. */
import { stringify } from "yaml"
import { createTopics, untilSettled } from "../../test/kit/admin.ts"
import { compare } from "../../test/kit/compare.ts"
import type { FlowState } from "../../test/kit/onceover.ts"
import { JAVA_AUDITOR, JAVASCRIPT_AUDITOR, produceAborted } from "../../test/kit/portableClients.ts"
import { makeRecords } from "../../test/kit/records.ts"
import { abortedTransactions } from "../../test/kit/transactions.ts"
import { type DemoClusters, startDemoClusters } from "./clusters.ts"
import { type DemoContext, formatCount } from "./context.ts"
import { type Feed, openFeed } from "./feed.ts"
import {
  type Kill,
  killBeforeAcknowledgement,
  killBeforeCommit,
  type KillReport,
  type KillScene,
  killWithPendingAcknowledgements
} from "./kills.ts"
import { startRelays } from "./relays.ts"
import { type DemoResult, printSummary } from "./summary.ts"
import {
  FLOW,
  makeConfig,
  SHORT_SESSION,
  SOURCE_TOPICS,
  TARGET_TOPICS,
  TOPICS,
  toTargetTopic,
  type Variant
} from "./variant.ts"
import { Workers } from "./workers.ts"

/** The kills depend on the binding that the workers report, which may be the fallback. */
const chooseKills = ({ binding }: FlowState["guarantee"], { east, west }: DemoClusters): ReadonlyArray<Kill> => {
  if (binding === "at-least-once") return [killBeforeAcknowledgement("write")]
  if (binding === "ledger") return [killBeforeCommit(west), killBeforeAcknowledgement("commit")]
  return [east.state === undefined ? killBeforeCommit(west) : killWithPendingAcknowledgements(east.state)]
}

/** Each kill has its own part of the records, which is produced only once the relay waits. So a request to withhold must come. */
const produceAndKill = async (scene: KillScene, feed: Feed, kills: ReadonlyArray<Kill>) => {
  const parts = kills.length + 1
  await feed.produceUpTo(1 / parts)
  const reports: Array<KillReport> = []
  for (const [index, kill] of kills.entries()) {
    const [report] = await Promise.all([kill(scene), feed.produceUpTo((index + 2) / parts)])
    reports.push(report)
  }
  return reports
}

const audit = async ({ kafka }: Variant, { east, west }: DemoClusters, kills: ReadonlyArray<KillReport>) => {
  const { name, readTopics } = kafka === "embedded" ? JAVASCRIPT_AUDITOR : JAVA_AUDITOR
  await untilSettled(west, TARGET_TOPICS)
  const [source, target] = await Promise.all([readTopics(east, SOURCE_TOPICS), readTopics(west, TARGET_TOPICS)])
  const transaction = kills.find((kill) => kill.transaction !== undefined)?.transaction
  return {
    auditor: name,
    comparison: compare(source, target, { topic: toTargetTopic }),
    abortedTransactions: await abortedTransactions(west, [...TARGET_TOPICS, `__onceover_ledger_${FLOW}`]),
    rollback: transaction === undefined ? null : {
      open: transaction.open,
      rolledBack: transaction.countRolledBack(),
      redelivered: transaction.countRedelivered(),
      copiedOnce: transaction.countCopiedOnce(source, target)
    }
  }
}

const mirrorAndAudit = async (scene: KillScene, variant: Variant, clusters: DemoClusters, records: number) => {
  const { context, workers } = scene
  await workers.startAll()
  const chosen = await workers.readGuarantee()
  const hasFallenBack = chosen.effective !== chosen.wanted
  context.log(
    hasFallenBack ? `the workers fall back to ${chosen.binding}:` : `the workers use the binding ${chosen.binding}`,
    ...hasFallenBack ? chosen.reasons : []
  )
  context.log(`producing ${formatCount(records)} records to east`)
  const feed = openFeed(context, clusters, records)
  const kills = await produceAndKill(scene, feed, chooseKills(chosen, clusters))
  context.log("all records are on east")
  await workers.untilCaughtUp(clusters.east)
  const guarantee = await workers.readGuarantee()
  await workers.stopAll()
  context.log("reading east and west")
  const { duplicatesPrevented } = workers
  return {
    ...await audit(variant, clusters, kills),
    produced: feed.countProduced(),
    guarantee,
    kills,
    duplicatesPrevented
  }
}

/** The clusters keep running until the caller cleans up. */
export const runDemo = async (context: DemoContext, variant: Variant, records: number) => {
  const clusters = await startDemoClusters(context, variant)
  await createTopics(clusters.east, TOPICS)
  const abortedRecords = records / 20
  await produceAborted(clusters.east, makeRecords({ ...TOPICS[0]!, count: abortedRecords, prefix: "aborted" }))

  const relays = await startRelays(context, clusters)
  context.log(
    "starting two workers, bin/onceover run FILE. They connect through a relay, which can withhold a request. FILE is:",
    ...stringify(makeConfig(variant.binding, relays)).trimEnd().split("\n"),
    ...variant.binding === "ledger" ? [] : [`    # ${SHORT_SESSION.reason}`]
  )
  const workers = new Workers(context, variant.binding, relays)
  const mirroring = mirrorAndAudit({ context, relays, workers }, variant, clusters, records)
  const result: DemoResult = { ...await Promise.race([mirroring, workers.crashed]), variant, abortedRecords }
  return { clusters, hasPassed: printSummary(context.print, result) }
}
