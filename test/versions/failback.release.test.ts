/** A migration from a Kafka without topic ids, with the file that `init` writes, and the failback through a second flow. */
import { readFileSync, rmSync, writeFileSync } from "node:fs"
import { join } from "node:path"
import { assert, it, onTestFinished } from "vitest"
import { parse, stringify } from "yaml"
import { identityOf, readTopics } from "../kit/auditor.ts"
import { runCli } from "../kit/cli.ts"
import { commitOffsets, readAsGroup } from "../kit/groups.ts"
import { startCluster } from "../kit/kafka.ts"
import { load, makeRecords } from "../kit/loader.ts"
import { makeWorkFolder } from "../kit/paths.ts"
import { sharedClusters, unique } from "../kit/shared.ts"
import { createTopic, useCluster } from "./scenario.ts"

const old = useCluster(() => startCluster({ name: "old", version: "2.1.1" }))

it("is announced as irreversible, and fails back with a second flow", async () => {
  const { target } = sharedClusters()
  const [topic, app] = [unique("orders"), unique("app")]
  const folder = makeWorkFolder("failback")
  onTestFinished(() => rmSync(folder, { recursive: true }))
  const file = join(folder, "onceover.yaml")
  const onceover = async (code: number, line: string) => {
    const end = await runCli([...line.split(" "), file], { timeoutMs: 120_000 })
    assert.strictEqual(end.code, code, `${line}: ${end.out}${end.err}`)
    return end.out + end.err
  }
  const records = (from: number) => makeRecords({ topic, from, count: 100, partitions: 2 })
  await createTopic(old, topic)
  await load(old, records(0))
  await commitOffsets(old, app, [0, 1].map((partition) => ({ topic, partition, offset: 40 })))

  const init = `init --source ${old.bootstrap} --target ${target.bootstrap} --for migration --topic ${topic} --out`
  assert.match(await onceover(0, init), /"old" has no topic ids/)
  const written = { ...parse(readFileSync(file, "utf8")), http: { listen: false } }
  const [first] = written.flows
  const write = (...flows: ReadonlyArray<object>) =>
    writeFileSync(file, stringify({ ...written, flows }, { aliasDuplicateObjects: false }))
  write(first)
  assert.include(await onceover(0, "check"), "[clusters-irreversible]")
  await onceover(0, "run --until-caught-up")
  write({ ...first, "provenance.header.enabled": false })
  assert.match(await onceover(1, "promote --dry-run"), /--allow clusters-irreversible/)
  write(first)
  assert.include(await onceover(0, "promote"), "[clusters-irreversible]")

  await load(target, records(100))
  assert.match(await onceover(1, "reverse"), /no topic ids/)
  const second = { ...first, name: unique("back"), "group.id": unique("onceover-back"), source: "new", target: "old" }
  write(first, second)
  await onceover(0, "resume")
  await onceover(0, "run --until-caught-up")
  await onceover(0, `promote --flow ${second.name}`)
  const all = [...records(0), ...records(100)].map((_, n) => `${topic}:${n}`)
  assert.sameMembers((await readTopics(old, [topic])).map(identityOf), all)
  assert.sameMembers((await readTopics(target, [topic])).map(identityOf), all)
  assert.sameMembers((await readAsGroup(old, app, topic, 2)).map(identityOf), all.slice(80))
})
