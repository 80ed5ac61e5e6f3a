/**
 * Follows the recovery runbook on clusters with SCRAM users and ACLs. The embedded clusters store ACLs but do not enforce
 * them, so the steps check what the stored ACLs allow.
 */
import { Effect } from "effect"
import assert from "node:assert/strict"
import { readFileSync, writeFileSync } from "node:fs"
import { type EmbeddedAcls, installAcls } from "../../../test/kit/embedded/acls.ts"
import { runAclCommand } from "../../../test/kit/embedded/aclCommand.ts"
import { Consumer } from "./consumer.ts"
import { openReader, type Reader, readPage, type Walkthrough } from "./reader.ts"
import { installScram } from "./scram.ts"
import { produce, readPartition, readTopic, type Site, startSites } from "./site.ts"

const setUpPage = "docs/guides/standby.md#Start the standby"
const page = "docs/guides/recovery.md"

/** The lines of `status` from the verdict to the next step. */
const FAILOVER_SUMMARY = /^ {2}failover .*\n(?:.+\n)*/m
/** The verdict's line in the report of `check`, and the first finding under it. */
const FIRST_FAILOVER_FINDING = /^ {2}failover .*\n {4}\S.*\n(?: {6}.*\n)*/m

interface SecuredSite extends Site {
  readonly acls: EmbeddedAcls
}

interface Scene {
  readonly east: SecuredSite
  readonly west: SecuredSite
  readonly reader: Reader
  readonly billing: Consumer
  /** The value of every record that was produced on either cluster. */
  readonly orders: Array<string>
}

/** Uses the page's client file, without TLS. */
const secure = (site: Site, reader: Reader): SecuredSite => {
  const [, clientFile = ""] = /^```properties\n([^]*?)^```/m.exec(readPage(setUpPage)) ?? []
  const [, password = ""] = /password="(.+)"/.exec(clientFile) ?? []
  writeFileSync(reader.pathOf(`${site.name}.properties`), clientFile.replace("SASL_SSL", "SASL_PLAINTEXT"))
  installScram(site, password)
  const acls = installAcls(site)
  acls.users.add("mirror")
  return { ...site, acls }
}

/** Does what the shell has asked of Kafka's tools. */
const runCalledTools = ({ east, reader, west }: Scene): void => {
  for (const words of reader.shell.takeToolCalls()) {
    if (words[0] === "kafka-acls.sh") runAclCommand({ east: east.acls, west: west.acls }, words)
    else {
      const site = [east, west].find(({ bootstrap }) => words.includes(bootstrap))
      site?.acls.users.add(words[words.indexOf("--entity-name") + 1] ?? "")
    }
  }
}

const assertWritable = ({ east, west }: Scene, ...expected: ReadonlyArray<string>): void => {
  const writable = [east, west].filter(({ acls }) => acls.allows("shop WRITE topic orders"))
  assert.deepEqual(writable.map(({ name }) => name), expected)
}

const prepare = Effect.fnUntraced(function*(scene: Scene) {
  const { billing, east, orders, reader, west } = scene
  east.acls.users.add("shop").add("billing")
  east.acls.add("ALLOW shop WRITE topic orders", "ALLOW billing READ topic orders", "ALLOW billing READ group billing")
  orders.push(...produce(east, "orders", 1200))
  yield* billing.start(east)
  yield* billing.poll(40)

  yield* reader.init()
  yield* reader.run("check --print-acls")
  yield* reader.finish(yield* reader.shell.start("sh grants.sh"))
  runCalledTools(scene)
  yield* reader.run("check", { prints: "kafka-configs.sh", shownAs: "check", excerpt: FIRST_FAILOVER_FINDING })
  yield* reader.paste("kafka-configs.sh")
  runCalledTools(scene)
  const service = yield* reader.start("run")
  yield* reader.waitForCopies("orders", east, west)
  yield* reader.waitUntilReady()
  yield* reader.run("status", { shownAs: "ready", excerpt: FAILOVER_SUMMARY })
  assertWritable(scene, "east")
  return service
})

const failOver = Effect.fnUntraced(function*(scene: Scene) {
  const { billing, east, orders, reader, west } = scene
  yield* billing.stop()
  east.stopBroker(1)
  // East has accepted these, but the mirror has not fetched them.
  orders.push(...produce(east, "orders", 12))

  yield* reader.run("promote --force --dry-run", { prints: "nothing was changed", shownAs: "dry-run" })
  yield* reader.run("promote --force", { prints: "Promoted by force" })
  assertWritable(scene, "east", "west")
  assert(west.acls.allows("billing READ topic orders") && west.acls.allows("billing READ group billing"))

  writeFileSync(reader.pathOf("east.csv"), "topic,partition,offset\norders,0,1100\norders,1,1150\n")
  yield* reader.run("offsets translate --from-file")
  const [, offset] = /^orders,0,(\d+)$/m.exec(readFileSync(reader.pathOf("west.csv"), "utf8")) ?? []
  const [next] = yield* readPartition(west, "orders", 0, Number(offset))
  assert.equal(next?.value, "east 0 1100")

  yield* billing.start(west)
  orders.push(...produce(west, "orders", 300))
  yield* billing.poll()
})

const failBack = Effect.fnUntraced(function*(scene: Scene) {
  const { billing, east, orders, reader, west } = scene
  east.startBroker(1)
  yield* reader.run("reverse --dry-run", { exitCode: 1, prints: "--stranded mirror", shownAs: "stranded" })
  yield* reader.run("reverse --stranded mirror", { prints: "Reversed." })
  assertWritable(scene, "west")
  yield* reader.waitForCopies("orders", east, west)
  yield* billing.poll()

  const promote = yield* reader.startWaiting("promote --to east --wait")
  orders.push(...produce(west, "orders", 50))
  yield* billing.poll(10)
  yield* billing.stop()
  yield* reader.finish(promote, { prints: "Promoted." })
  assertWritable(scene, "east")

  yield* billing.start(east)
  yield* reader.run("reverse", { prints: "Reversed." })
  orders.push(...produce(east, "orders", 50))
  yield* billing.poll()
  yield* reader.waitForCopies("orders", east, west)
  assertWritable(scene, "east")
})

const run = Effect.gen(function*() {
  const sites = yield* startSites("orders")
  const reader = yield* openReader([setUpPage, `${page}#East is down`, `${page}#East is back`], sites)
  const east = secure(sites.east, reader)
  const west = secure(sites.west, reader)
  const scene: Scene = { east, west, reader, billing: new Consumer("billing", "orders"), orders: [] }
  const service = yield* prepare(scene)
  yield* failOver(scene)
  yield* failBack(scene)

  const orders = scene.orders.toSorted()
  assert.deepEqual(yield* readTopic(east, "orders"), orders)
  assert.deepEqual(yield* readTopic(west, "orders"), orders)
  assert.deepEqual(scene.billing.processed, orders)

  service.child.kill("SIGTERM")
  yield* reader.finish(service)
  return reader.close()
})

export const recovery: Walkthrough = {
  page,
  setUpPage,
  claim: "fail a secured cluster over and back, and lose or repeat no record",
  run
}
