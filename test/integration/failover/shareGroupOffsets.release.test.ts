/**
 * Share groups at a failover, both ways in which their positions come over, and home again: judged by what a member of
 * the group is given on the other side. Nothing that it had not acknowledged is left out, nothing else comes again.
 */
import { assert, describe, it } from "vitest"
import { Effect, Exit, Scope } from "effect"
import { createTopic } from "../../kit/admin.ts"
import { identityOf, readTopics } from "../../kit/auditor.ts"
import { type Bootstrap, load, makeRecords, openLoader } from "../../kit/loader.ts"
import { mirrorConfig, parseReport, runOnceover } from "../../kit/onceover.ts"
import { sharedClusters, unique } from "../../kit/shared.ts"
import { acknowledgeAll, acquire, connect, LIMITS, type Member, member, offsetsOf } from "../../kit/shareMember.ts"

const { source: east, target: west } = sharedClusters()
const PARTITIONS = 4

const put = (cluster: Bootstrap, topic: string, partition: number, name: string, count: number) =>
  load(
    cluster,
    [...makeRecords({ topic, count, prefix: `${name}/${partition}` })].map((record) => ({ ...record, partition }))
  )

/** A member for as long as it is used, from when it reads all partitions on. */
const asMember = <A>(at: Bootstrap, group: string, topic: string, use: (one: Member) => Effect.Effect<A, unknown>) =>
  Effect.runPromise(Effect.gen(function*() {
    const scope = yield* Scope.make()
    const one = yield* Scope.provide(
      Effect.flatMap(connect(at.bootstrap), (cluster) => member(cluster, group, [topic])),
      scope
    )
    return yield* Effect.ensuring(use(one), Scope.close(scope, Exit.void))
  }) as Effect.Effect<A>)

/** All that a member is given, up to a last record in each partition. */
const given = async (at: Bootstrap, group: string, topic: string): Promise<ReadonlyArray<string>> => {
  const last = unique("last")
  for (let partition = 0; partition < PARTITIONS; partition++) await put(at, topic, partition, last, 1)
  const names = new Map(
    (await readTopics(at, [topic])).map((one) => [`${one.partition}:${one.offset}`, identityOf(one)])
  )
  const ends = [...names].flatMap(([offset, name]) => name.startsWith(last) ? [offset] : [])
  const got = await asMember(at, group, topic, (one) =>
    Effect.gen(function*() {
      const found = new Set<string>()
      while (!ends.every((end) => found.has(end))) {
        const acquired = yield* one.poll(LIMITS)
        for (const offset of offsetsOf(acquired)) found.add(offset)
        yield* acknowledgeAll(one, acquired, "accept")
      }
      return found
    }))
  return [...got].flatMap((offset) => names.get(offset) ?? []).filter((name) => !name.startsWith("last")).toSorted()
}

/** Reads from the end on; of what comes then it acknowledges all of partitions 0 and 1, and nothing of 3. */
const work = async (at: Bootstrap, group: string, topic: string, name: string): Promise<void> => {
  await asMember(at, group, topic, (one) =>
    Effect.gen(function*() {
      while ((one.assignment().get(topic) ?? []).length < PARTITIONS) yield* one.poll(LIMITS)
      // Each partition is begun with the first fetch of it.
      for (let n = 0; n < 3; n++) yield* one.poll(LIMITS)
      for (const [partition, count] of [[0, 10], [1, 5], [3, 2]] as const) {
        yield* Effect.promise(() => put(at, topic, partition, name, count))
        const acquired = yield* acquire(one, count)
        if (partition !== 3) yield* acknowledgeAll(one, acquired, "accept")
      }
    }))
}

const named = (name: string, partition: number, count: number): ReadonlyArray<string> =>
  Array.from({ length: count }, (_, n) => `${name}/${partition}:${n}`)

describe("a share group that starts at the latest offset", () => {
  it("resumes where it stopped, even in idle partitions, after an offset sync, offsets translate and a failback", async () => {
    const topic = unique("queue")
    const [copy, synced, moved, home] = [`east.${topic}`, unique("synced"), unique("moved"), unique("home")]
    await createTopic(east, topic, { partitions: PARTITIONS })
    // In transactions, the last one aborted: the logs end in offsets that no group can pass.
    const loader = await openLoader(east, { transactionalId: unique("t") })
    for (const [name, end] of [["old", loader.commit], ["aborted", loader.abort]] as const) {
      await loader.begin()
      await loader.send([...makeRecords({ topic, count: 200, partitions: PARTITIONS, prefix: name })])
      await end()
    }
    await loader.close()
    for (const group of [synced, moved]) await work(east, group, topic, group)
    // More comes when the consumers are stopped: the start offset that the brokers tell is not where they were.
    await put(east, topic, 1, "late", 3)

    const flow = { name: unique("queues"), source: "east", target: "west", topics: [topic], groups: [synced] }
    const config = { ...mirrorConfig(east, west, {}), flows: [{ ...flow, "group.id": flow.name }] }
    const command = async (...args: ReadonlyArray<string>) => {
      const { code, output } = await runOnceover({ config, args })
      assert.strictEqual(code, 0, output)
      return output
    }
    const states = async (...args: ReadonlyArray<string>) =>
      (parseReport(await command("offsets translate", "--json", "--commit", ...args)) as ReadonlyArray<
        { readonly state: string }
      >).map(({ state }) => state)
    const done = Array<string>(PARTITIONS).fill("synced")

    await command("run", "--until-caught-up")
    assert.deepStrictEqual(await states("--group", moved), done)
    // What comes after that is read over there, too.
    await put(east, topic, 2, "later", 2)
    await command("run", "--until-caught-up")

    const undone = [...named("late", 1, 3), ...named("later", 2, 2), ...named(moved, 3, 2)]
    assert.deepStrictEqual(await given(west, moved, copy), undone.toSorted())
    // This one had stopped before the other, whose records it has not had.
    const more = [...named(moved, 0, 10), ...named(moved, 1, 5), ...named(synced, 3, 2)]
    assert.deepStrictEqual(await given(west, synced, copy), [...undone, ...more].toSorted())

    // Home: one that has begun over there, and has had nothing in partition 2.
    await work(west, home, copy, home)
    assert.deepStrictEqual(await states("--group", home, "--reverse"), done)
    await put(east, topic, 2, "home", 1)
    assert.deepStrictEqual(await given(east, home, topic), named("home", 2, 1))
  })
})
