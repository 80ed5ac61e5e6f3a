/** The page with long names, with a search, and by keyboard. */
import { assert, layer } from "@effect/vitest"
import { Context, Effect, Layer } from "effect"
import type { Browser, Page } from "playwright-core"
import {
  flow,
  HALF_MOVED,
  history,
  partition,
  SHOPS,
  type Status,
  status,
  strayWrite
} from "../test/kit/statusDocuments.ts"
import { until } from "../test/kit/until.ts"
import {
  awaitText,
  DESKTOP,
  launch,
  listMisplacedWords,
  listRows,
  open,
  PHONE,
  photograph,
  serve,
  type Stand
} from "./stand.ts"

class Chromium extends Context.Service<Chromium, Browser>()("test/Chromium") {}

const nameTopic = (n: number) => `com.example.logistics.warehouse.inventory.reservations.confirmed.region_emea.v${n}`
const LONG_GROUP = "com.example.logistics.warehouse.inventory.reservations.projection_rebuilder"
const STATES = ["promoted", "promoted", "paused", "mirroring", "mirroring"] as const
const TOPICS = STATES.map((state, n) => ({ topic: nameTopic(n), state }))

const LONG_NAMES = status(flow("warehouse", {
  state: "blocked",
  topics: TOPICS,
  groups: [{ group: LONG_GROUP, ready: true, behindRecords: 12, partitions: { synced: 2 } }],
  failover: {
    ...HALF_MOVED,
    findings: [strayWrite(nameTopic(3))],
    topics: TOPICS.map((one) => ({ ...one, moved: one.state === "promoted", readers: [LONG_GROUP] })),
    groups: [{ group: LONG_GROUP, moved: false, topics: [nameTopic(3), nameTopic(4)] }]
  },
  partitions: [
    ...TOPICS.map(({ state, topic }) => partition(topic, 0, { rate: state === "mirroring" ? 73.5 : 0 })),
    partition(nameTopic(4), 1, { lag: 9, state: "blocked", reason: `offset 7 is too large for east.${nameTopic(4)}` })
  ]
}))

/** The records come in bursts, and the last step has none. */
const BURSTS = history({ warehouse: (n) => [n % 2 === 0 ? 294 : 0, 9] })

layer(Layer.effect(Chromium, launch))("the page", (it) => {
  const test = (name: string, document: Status, size, body: (page: Page, stand: Stand) => Promise<void>) =>
    it.effect(name, () =>
      Effect.scoped(Effect.gen(function*() {
        const stand = yield* serve(document, BURSTS)
        const { page } = yield* open(yield* Chromium, stand.url, { scheme: "light", size })
        yield* Effect.promise(() => page.waitForSelector(".flow"))
        yield* Effect.promise(() => body(page, stand))
      })))

  for (const [name, size] of [["desktop", DESKTOP], ["phone", PHONE]] as const) {
    test(
      `keeps long names on the screen, and breaks no ordinary word, on a ${name}`,
      LONG_NAMES,
      size,
      async (page) => {
        await awaitText(page, /Promoted: com\.example/, /mirroring/)
        await photograph(page, `long-names-${name}`)
        assert.deepStrictEqual(await listMisplacedWords(page), [])
      }
    )

    test(`has each flow's state and worst cause in its row, on a ${name}`, SHOPS, size, async (page) => {
      assert.match(await listRows(page, "Flows").first().innerText(), /^sales-42\s+blocked\s+1 partition is blocked/)
      assert.deepStrictEqual(await listMisplacedWords(page), [])
    })
  }

  for (const [name, document] of Object.entries({ "one flow": LONG_NAMES, "many flows": SHOPS })) {
    test(`clips no column of ${name} between the widths of a phone and a desktop`, document, DESKTOP, async (page) => {
      for (const width of [650, 768, 1024, 1025]) {
        await page.setViewportSize({ width, height: 1024 })
        await photograph(page, `${name.replace(" ", "-")}-${width}`, document === LONG_NAMES)
        const clipped = await page.evaluate(`[...document.querySelectorAll(".scroll")]
          .filter((one) => one.scrollWidth > one.clientWidth).map((one) => one.ariaLabel)`)
        assert.deepStrictEqual(clipped, [], `at ${width} px`)
      }
    })
  }

  test("keeps the open flow when the skip link is followed", SHOPS, DESKTOP, async (page) => {
    await page.getByRole("link", { name: "sales-42" }).click()
    await page.reload()
    await page.getByRole("region", { name: "Flow sales-42", exact: true }).waitFor()
    for (const key of ["Tab", "Enter", "Tab"]) await page.keyboard.press(key)
    assert.strictEqual(await page.evaluate("document.activeElement.textContent"), "All flows")
    assert.match(page.url(), /#flow=sales-42$/)
  })

  test("promises nothing while the service does not respond", status(flow("orders")), PHONE, async (page, stand) => {
    await awaitText(page, /Nothing needs to be done/)
    stand.status = null
    const text = await awaitText(
      page,
      /not responding/,
      /work\?\s+Unknown/,
      /lose\?\s+Unknown/,
      /Check that this process/
    )
    await photograph(page, "not-responding")
    assert.notInclude(text, "Nothing needs to be done")
    stand.status = status(flow("orders"))
    await awaitText(page, /Nothing needs to be done/)
  })

  test("has rates of records and of bytes that agree", LONG_NAMES, DESKTOP, async (page) => {
    assert.match(await page.locator(".tile").first().innerText(), /^Throughput\s+147\/s\s+records, 61 kB\/s$/)
  })

  test("leaves the focus on a row that moves up, and on one that moves down", SHOPS, DESKTOP, async (page, stand) => {
    const links = page.locator(".overview tbody a")
    await page.getByRole("link", { name: "sales-99" }).focus()
    const behind = SHOPS.flows.map((one) => one.name === "sales-99" ? { ...one, lagSeconds: 30 } : one)
    for (const [flows, isNearTop] of [[behind, true], [SHOPS.flows, false]] as const) {
      stand.status = { ...SHOPS, flows }
      const hasMoved = async () => (await links.allInnerTexts()).slice(0, 10).includes("sales-99") === isNearTop
      await until(hasMoved, { what: "the row to move" })
      assert.strictEqual(await page.evaluate("document.activeElement.textContent"), "sales-99")
    }
  })

  const names = Array.from({ length: 20 }, (_, n) => n === 19 ? "orders" : `back-orders-${n}`)
  const similar = flow("shop", {
    groups: names.map((group) => ({ group, ready: true, behindRecords: 0, partitions: { synced: 1 } })),
    partitions: names.map((topic) => partition(topic, 0))
  })

  test("has an exact match first in the table of flows", SHOPS, DESKTOP, async (page) => {
    await page.getByLabel("Filter flows").fill("sales-4")
    assert.match(await listRows(page, "Flows").first().innerText(), /^sales-4\s/)
  })

  test("has an exact match first among a flow's partitions and groups", status(similar), DESKTOP, async (page) => {
    for (const table of ["Partitions of shop", "Synced groups of shop"]) {
      await page.getByRole("searchbox", { name: table }).fill("Orders")
      assert.match(await listRows(page, table).first().innerText(), /^orders/)
    }
  })
})
