/** What the take-overs from a real MirrorMaker 2 share: a topic with a lagging group, and the checks after the move. */
import { rmSync, writeFileSync } from "node:fs"
import { join } from "node:path"
import { assert, onTestFinished } from "vitest"
import { createTopic, endOffsets } from "../../kit/admin.ts"
import { identityOf, readTopics } from "../../kit/auditor.ts"
import { runCli } from "../../kit/cli.ts"
import { commitOffsets, committedOffsets, readAsGroup } from "../../kit/groups.ts"
import { type Bootstrap, load, makeRecords } from "../../kit/loader.ts"
import type { MirrorMaker } from "../../kit/mirrorMaker.ts"
import { makeWorkFolder } from "../../kit/paths.ts"
import { unique } from "../../kit/shared.ts"
import { until } from "../../kit/until.ts"

/** MirrorMaker mirrors this many records, and the group has read `READ` of them. The rest arrive after it has stopped. */
const [MIRRORED, READ, TOTAL] = [2_000, 1_950, 2_100]

export interface Site {
  readonly source: Bootstrap
  readonly target: Bootstrap
  readonly alias: string
  readonly topic: string
  readonly copy: string
  readonly group: string
}

export const createSite = async (source: Bootstrap, target: Bootstrap, alias: string, topic = unique("trips")) => {
  const site: Site = { source, target, alias, topic, copy: `${alias}.${topic}`, group: unique("app") }
  await createTopic(source, topic)
  await load(source, makeRecords({ topic, count: MIRRORED }))
  await commitOffsets(source, site.group, [{ topic, partition: 0, offset: READ }])
  return site
}

const untilMirrorMaker = (maker: MirrorMaker, what: string, check: () => Promise<boolean>) =>
  until(() => check().catch(() => false), {
    timeoutMs: 240_000,
    everyMs: 500,
    what: () => `${what}: ${maker.output()}`
  })

export const untilMirrored = (maker: MirrorMaker, { copy, target }: Site) =>
  untilMirrorMaker(maker, copy, async () => (await endOffsets(target, copy))[0] === MIRRORED)

export const untilCheckpointed = (maker: MirrorMaker, { alias, target }: Site) =>
  untilMirrorMaker(
    maker,
    "a checkpoint",
    async () => (await endOffsets(target, `${alias}.checkpoints.internal`))[0]! > 0
  )

export const untilSynced = (maker: MirrorMaker, { copy, group, target }: Site) =>
  untilMirrorMaker(
    maker,
    `the offset of ${group}`,
    async () => (await committedOffsets(target, group, [{ topic: copy, partition: 0 }])).size > 0
  )

/** Writes the file, and returns a function that runs a command on it, asserts the exit code, and returns the output. */
export const useFile = (name: string, text: string) => {
  const folder = makeWorkFolder("take-over")
  onTestFinished(() => rmSync(folder, { recursive: true }))
  writeFileSync(join(folder, name), text)
  return async (code: number, command: string, ...args: ReadonlyArray<string>): Promise<string> => {
    const end = await runCli([command, join(folder, name), ...args], { timeoutMs: 120_000 })
    assert.strictEqual(end.code, code, `${command}: ${end.out}${end.err}`)
    return end.out + end.err
  }
}

export const loadRest = ({ source, topic }: Site) =>
  load(source, makeRecords({ topic, from: MIRRORED, count: TOTAL - MIRRORED }))

/** The target has each record once, and the group reads exactly those there that it has not read on the source. */
export const assertMoved = async ({ copy, group, target, topic }: Site): Promise<void> => {
  const all = Array.from({ length: TOTAL }, (_, n) => `${topic}:${n}`)
  assert.deepStrictEqual((await readTopics(target, [copy])).map(identityOf), all)
  assert.deepStrictEqual((await readAsGroup(target, group, copy, 1)).map(identityOf), all.slice(READ))
}

export const GROUP_FINDING = /\[(group|unread|offsets|own-offsets)-[a-z-]+\]/
