/** Writes backlogs to the source through one Java producer process (Fill.java), which stays warm between workloads. */
import { writeFileSync } from "node:fs"
import { join } from "node:path"
import { projectRoot, versions } from "../test/kit/paths.ts"
import type { Digest } from "./digest.ts"
import { makeValues, VALUE_BYTES } from "./records.ts"
import type { Child, Session } from "./session.ts"
import type { Backlog, Workload } from "./shapes.ts"

/** Fills the topics `${prefix}0`, `${prefix}1` and so on. Returns the digest of each partition. */
export type Fill = (prefix: string, workload: Workload, load: Backlog) => Promise<ReadonlyArray<Digest>>

const startProducer = (session: Session): Child =>
  session.spawnJava([
    "-cp",
    join(projectRoot, ".tools/kafka", versions.kafka, "libs/*"),
    join(import.meta.dirname, "Fill.java"),
    session.source.bootstrap
  ])

export const makeFill = (session: Session): Fill => {
  const usualValues = join(session.folder, "values.jsonl")
  writeFileSync(usualValues, makeValues().join("\n"))
  let producer: Child | undefined
  return async (prefix, { codec, partitions, topics }, load) => {
    const { batchSize, records, schemaId = 0, uncompressedLimit = false, valueBytes = VALUE_BYTES } = load
    const { headers = 0, isSequential = false, keptEvery = 1, transactionRecords = 0, valuesFile = usualValues } = load
    if (producer?.running() !== true) producer = startProducer(session)
    const shape = [prefix, topics, partitions, records, uncompressedLimit, schemaId, codec, batchSize, valueBytes]
    producer.send([...shape, valuesFile, headers, transactionRecords, keptEvery, isSequential].join("\t"))
    return JSON.parse(await producer.nextLine("digests ")) as ReadonlyArray<Digest>
  }
}
