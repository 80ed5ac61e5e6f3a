/** The page of two real processes of one flow, between embedded clusters. The tests are steps of one story, so they run in order. */
import { assert, layer } from "@effect/vitest"
import { Context, Effect, Exit, Layer, Scope } from "effect"
import { Consumer } from "../scripts/docs/runbooks/consumer.ts"
import { produce, startSite } from "../scripts/docs/runbooks/site.ts"
import { mirrorConfig, startOnceover } from "../test/kit/onceover.ts"
import { awaitText, DESKTOP, launch, listRows, open, PHONE, photograph } from "./stand.ts"

const LONG_TOPIC = "com.example.Logistics.warehouse.inventory.reservations.confirmed.v2"
const TOPICS = ["orders", "invoices", "refunds", "returns", "payments", LONG_TOPIC]

const startStory = Effect.gen(function*() {
  const east = yield* startSite("east", 1)
  const westScope = yield* Scope.fork(yield* Effect.scope)
  const west = yield* Scope.provide(startSite("west", 2), westScope)
  for (const topic of TOPICS) east.createTopic(topic, { partitions: 2 })
  const billing = new Consumer("billing", "orders")
  yield* billing.start(east)
  for (const topic of TOPICS) produce(east, topic, 5)
  yield* billing.poll()
  const config = mirrorConfig(east, west, {
    name: "standby",
    topics: [".*"],
    "group.protocol": "consumer",
    "replication.policy": "identity",
    "sync.group.offsets.enabled": true,
    "sync.group.offsets.interval.seconds": 2
  })
  const browser = yield* launch
  const startProcess = Effect.gen(function*() {
    const process = yield* Effect.acquireRelease(
      Effect.promise(() => startOnceover({ config })),
      (started) => Effect.promise(started.dispose)
    )
    yield* Effect.promise(() => process.untilRunning())
    const desktop = yield* open(browser, process.url, { scheme: "light", size: DESKTOP })
    const phone = yield* open(browser, process.url, { scheme: "light", size: PHONE })
    return { process, desktop: desktop.page, phone: phone.page }
  })
  const [first, second] = [yield* startProcess, yield* startProcess]
  yield* Effect.forkScoped(Effect.forever(Effect.delay(Effect.sync(() => produce(east, "payments", 10)), 500)))
  return { east, billing, first, second, stopWest: Scope.close(westScope, Exit.void) }
})

class Story extends Context.Service<Story, Effect.Success<typeof startStory>>()("test/Story") {}

layer(Layer.effect(Story, startStory), { excludeTestServices: true })("the pages of two processes", (it) => {
  const step = (name: string, body: (story: Story["Service"]) => Promise<void>) =>
    it.effect(name, () => Story.use((story) => Effect.promise(() => body(story))))

  step("both have the flow's groups, its throughput and a link to each process", async ({ first, second }) => {
    for (const { desktop } of [first, second]) {
      const text = await awaitText(desktop, /work\?\s+Ready/, /billing\s+yes/, /Throughput\s+[345]\d\/s/, /2 processes/)
      assert.notInclude(text, "no records are being mirrored")
      assert.include(text, "All clients still use east")
      const links = await desktop.locator(".processes a").allInnerTexts()
      assert.sameMembers(links, [first.process.url, second.process.url])
    }
    await photograph(second.desktop, "processes-healthy-desktop")
  })

  step("a long name leaves every row's lag on the screen, and the filter ignores case", async ({ second }) => {
    for (const [page, { width }] of [[second.desktop, DESKTOP], [second.phone, PHONE]] as const) {
      await awaitText(page, /12 partitions/)
      const rows = listRows(page, "Partitions of standby")
      for (const cell of await rows.locator(":is(th, td):visible").all()) {
        const { width: own = Infinity, x = 0 } = await cell.boundingBox() ?? {}
        assert.isAtMost(x + own, width, await cell.innerText())
      }
      await page.getByLabel("Filter partitions").fill("LOGISTICS.Ware")
      assert.strictEqual(await rows.count(), 2)
      await page.getByLabel("Filter partitions").fill("")
    }
    await photograph(second.phone, "processes-healthy-phone")
  })

  step("both show a blocked partition with its command, and mark the group that would read again", async (story) => {
    const { billing, east, first, second } = story
    east.append("orders", 0, [{ value: "x".repeat(3_000_000) }])
    east.append("orders", 0, Array.from({ length: 1_233 }, (_, n) => ({ value: `late ${n}` })))
    for (const { desktop } of [first, second]) {
      const text = await awaitText(desktop, /1 partition is blocked \(orders-0\)/, /onceover skip .*orders/)
      assert.notMatch(text, /Nothing needs to be done|work\?\s+Ready/)
      assert.match(await listRows(desktop, "Partitions of standby").first().innerText(), /^orders-0[^]*blocked/)
    }
    const readiness = await Promise.all([first, second].map(({ process }) => process.get("/health/ready")))
    assert.sameMembers(readiness.map(({ status }) => status), [200, 503])
    await Effect.runPromise(Effect.andThen(billing.poll(), billing.poll()))
    for (const [name, { desktop, phone }] of Object.entries({ first, second })) {
      await awaitText(desktop, /billing.*\s+1,234/s, /1 would read records again/)
      assert.include(await desktop.locator("tr.marked").innerText(), "billing")
      await photograph(desktop, `processes-blocked-${name}-desktop`)
      await photograph(phone, `processes-blocked-${name}-phone`)
    }
  })

  step("a stopped process's figures lose their colours, and its banner stays in view", async ({ first, second }) => {
    await second.phone.locator("footer").scrollIntoViewIfNeeded()
    await second.process.kill("SIGKILL")
    await awaitText(second.phone, /The service is not responding/)
    const { height = 0, y = -1 } = await second.phone.locator("#silent").boundingBox() ?? {}
    assert.isTrue(y >= 0 && y + height < PHONE.height, `the banner is at ${y}`)
    const filter = await second.phone.evaluate("getComputedStyle(document.querySelector('.flow')).filter")
    assert.strictEqual(filter, "grayscale(1)")
    await photograph(second.phone, "processes-stale-phone", false)
    await awaitText(second.desktop, /The service is not responding/)
    await photograph(second.desktop, "processes-stale-desktop", false)
    // The block is this process's own by then, whichever had it before.
    await awaitText(first.desktop, /^(?![^]*2 processes)/, /orders-0: /)
  })

  step("a lone process whose target has stopped calls unknown what it cannot know", async ({ first, stopWest }) => {
    await Effect.runPromise(stopWest)
    await awaitText(first.desktop, /target "west" is unreachable/, /groups unknown/, /billing\s+unknown/)
    assert.notInclude(await first.desktop.locator("body").innerText(), "by another process")
    assert.notInclude((await listRows(first.desktop, "Partitions of standby").allInnerTexts()).join(), "mirroring")
    await photograph(first.desktop, "processes-target-down-desktop")
    await photograph(first.phone, "processes-target-down-phone")
  })
})
