/** The transactional producer and the ledger binding on a Kafka that has only version 1 of transactions. */
import { afterAll, beforeAll } from "vitest"
import { type KafkaCluster, startCluster } from "../../kit/kafka.ts"
import { versions } from "../../kit/paths.ts"
import { testFencingAndRecovery } from "../exactlyOnce/fencingCases.ts"
import { testTransactions } from "../producer/transactionCases.ts"

const older = { bootstrap: "" }
let cluster: KafkaCluster | null = null
beforeAll(async () => {
  cluster = await startCluster({ name: "older", version: versions.kafkaOld })
  older.bootstrap = cluster.bootstrap
})
afterAll(() => cluster?.stop())

testTransactions("version 1 of transactions", older)
testFencingAndRecovery("transactions of version 1", older)
