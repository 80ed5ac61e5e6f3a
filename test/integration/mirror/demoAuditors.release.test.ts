/** The verdicts of the demo and of `npm test` rest on these auditors, so they must read what librdkafka reads under read_committed. */
import { assert, it } from "vitest"
import { JAVA_AUDITOR, JAVASCRIPT_AUDITOR, produceAborted } from "../../kit/portableClients.ts"
import { createTopic, untilSettled } from "../../kit/admin.ts"
import { type AuditRecord, readTopics } from "../../kit/auditor.ts"
import { makeRecords, openLoader } from "../../kit/loader.ts"
import { sharedClusters, unique } from "../../kit/shared.ts"

const sort = (records: ReadonlyArray<AuditRecord>) =>
  records.toSorted((a, b) => a.partition - b.partition || a.offset - b.offset)

it("the demo's auditors read no record of an aborted or open transaction", async () => {
  const { source } = sharedClusters()
  const topic = unique("audited")
  await createTopic(source, topic, { partitions: 2 })
  const make = (prefix: string, valueBytes = 100) =>
    makeRecords({ topic, partitions: 2, count: 100, prefix, valueBytes })
  await produceAborted(source, make("demo"))
  const loader = await openLoader(source, { transactionalId: unique("loader") })
  // The large transaction's marker is not in the same fetch response as its first records.
  for (
    const [n, [end, valueBytes]]
      of ([["abort", 100], ["commit", 100], ["abort", 100], ["abort", 50_000], ["commit", 100]] as const).entries()
  ) {
    await loader.begin()
    await loader.send(make(`${end}-${n}`, valueBytes))
    await loader[end]()
  }
  await untilSettled(source, [topic])
  await loader.begin()
  try {
    await loader.send(make("open"))
    const expected = sort(await readTopics(source, [topic]))
    assert.lengthOf(expected, 200)
    for (const auditor of [JAVA_AUDITOR, JAVASCRIPT_AUDITOR]) {
      assert.deepStrictEqual(sort(await auditor.readTopics(source, [topic])), expected, auditor.name)
    }
  } finally {
    await loader.abort()
    await loader.close()
  }
})
