/** The web page at "/", in a real browser. */
import { assert, layer } from "@effect/vitest"
import axe from "axe-core"
import { Context, Effect, Layer } from "effect"
import { mkdirSync } from "node:fs"
import { join } from "node:path"
import type { Browser, Page } from "playwright-core"
import type { SummaryFacts } from "../src/service/summary/facts.ts"
import { summarizeFlow } from "../src/service/summary/summary.ts"
import {
  HALF_MOVED,
  HEALTHY,
  MIGRATING,
  SHOPS,
  status,
  strayWrite,
  TROUBLED,
  TROUBLED_HISTORY
} from "../test/kit/statusDocuments.ts"
import { until } from "../test/kit/until.ts"
import { addFindings, FIVE_CAUSES, ONE_CAUSE, SOURCE_DOWN, WELL } from "../test/modules/service/summary/outages.ts"
import { DESKTOP, launch, open, PHONE, serve } from "./stand.ts"

class Chromium extends Context.Service<Chromium, Browser>()("test/Chromium") {
  static readonly layer = Layer.effect(Chromium, launch)
}

const pictures = join(import.meta.dirname, "../.work/page")

const promised = <A>(of: () => Promise<A>) => Effect.promise(of)

const waited = (what: string, condition: () => Promise<boolean>) => promised(() => until(condition, { what }))

const opened = (look: Parameters<typeof open>[2], document = TROUBLED) =>
  Effect.gen(function*() {
    const stand = yield* serve(document, TROUBLED_HISTORY)
    const shown = yield* open(yield* Chromium, stand.url, look)
    yield* promised(() => shown.page.waitForSelector(".flow"))
    return { stand, ...shown }
  })

/** Returns the violations of WCAG 2.2 A and AA and of best practices, one line each. */
const violations = (page: Page) =>
  promised(async () => {
    await page.evaluate(axe.source)
    const found = await page.evaluate(`axe.run(document, { resultTypes: ["violations"] })`) as axe.AxeResults
    return found.violations.flatMap(({ id, nodes }) => nodes.map((node) => `${id}: ${node.target.join(" ")}`))
  })

const toDocument = (facts: SummaryFacts) => status({ ...facts.flow, summary: summarizeFlow(facts) })

const focused = (page: Page) =>
  promised(() => page.evaluate("document.activeElement?.getAttribute('aria-label') ?? ''"))

layer(Chromium.layer)("the page", (it) => {
  for (const [name, size] of [["desktop", DESKTOP], ["phone", PHONE]] as const) {
    it.effect(`opens with a table of 200 flows, filters it, and shows a flow's details on demand, on a ${name}`, () =>
      Effect.scoped(Effect.gen(function*() {
        const { complaints, page } = yield* opened({ scheme: "light", size }, SHOPS)
        const links = page.locator(".overview tbody a")
        const names = yield* promised(() => links.allInnerTexts())
        assert.deepStrictEqual([names.length, ...names.slice(0, 3)], [200, "sales-42", "prices-17", "sales-17"])
        yield* promised(() => page.screenshot({ path: join(pictures, `200-flows-${name}.png`) }))
        const overflow =
          "(({ clientWidth, scrollWidth }) => scrollWidth - clientWidth)(document.querySelector('.scroll'))"
        assert.strictEqual(yield* promised(() => page.evaluate(overflow)), 0)

        yield* promised(() => page.getByLabel("Filter flows").fill("Offline"))
        assert.strictEqual(yield* promised(() => links.count()), 4)
        assert.deepStrictEqual(yield* violations(page), [])
        yield* promised(() => page.getByRole("link", { name: "sales-17" }).click())
        const details = yield* promised(() => page.getByRole("region", { name: "Flow sales-17" }).innerText())
        assert.include(details, "offline for 45 min")
        assert.notMatch(details, /failover|promote/i)
        yield* promised(() => page.screenshot({ path: join(pictures, `200-flows-details-${name}.png`) }))

        yield* promised(() => page.getByRole("link", { name: "All flows" }).click())
        yield* waited("the filtered table", async () => await links.count() === 4)
        assert.strictEqual(yield* promised(() => page.evaluate("document.activeElement.textContent")), "sales-17")
        assert.deepStrictEqual(complaints, [])
      })))
  }

  for (const scheme of ["light", "dark"] as const) {
    for (const [name, size] of [["desktop", DESKTOP], ["phone", PHONE]] as const) {
      it.effect(`is accessible, contacts no other host and fits the screen in the ${scheme} theme on a ${name}`, () =>
        Effect.scoped(Effect.gen(function*() {
          const { complaints, hosts, page, stand } = yield* opened({ scheme, size })
          mkdirSync(pictures, { recursive: true })
          yield* promised(() => page.screenshot({ path: join(pictures, `${name}-${scheme}.png`), fullPage: true }))
          assert.deepStrictEqual(yield* violations(page), [])
          assert.deepStrictEqual(complaints, [])
          assert.deepStrictEqual([...hosts], [new URL(stand.url).host])
          const wide = yield* promised(() => page.evaluate("document.documentElement.scrollWidth"))
          assert.strictEqual(wide, size.width)
          const back = yield* promised(() => page.evaluate("getComputedStyle(document.body).backgroundColor"))
          assert.strictEqual(back, scheme === "light" ? "rgb(244, 246, 248)" : "rgb(16, 20, 24)")
        })))
    }
  }

  for (const [name, scheme, size] of [["desktop", "light", DESKTOP], ["phone", "dark", PHONE]] as const) {
    it.effect(`shows a migration's progress and findings accessibly on a ${name}`, () =>
      Effect.scoped(Effect.gen(function*() {
        const { complaints, page } = yield* opened({ scheme, size }, status(MIGRATING))
        yield* promised(() => page.screenshot({ path: join(pictures, `migration-${name}.png`), fullPage: true }))
        const text = yield* promised(() => page.locator("section.flow").innerText())
        assert.include(text, "Clients moved to west: 16 of 150 topics, 9 of 30 groups")
        assert.include(text, "NOT ready: 4 problems")
        assert.include(text, "3,915 records in 27 partitions, the oldest 3 s old")
        assert.strictEqual(
          yield* promised(() => page.title()),
          "a client has written to topics events-70, events-71 and 2 more on the standby \"west\" · onceover"
        )
        assert.strictEqual(yield* promised(() => page.evaluate("document.documentElement.scrollWidth")), size.width)
        assert.deepStrictEqual([...yield* violations(page), ...complaints], [])
      })))
  }

  for (const [name, size] of [["desktop", DESKTOP], ["phone", PHONE]] as const) {
    for (const [count, facts] of [[0, WELL], [1, ONE_CAUSE], [5, FIVE_CAUSES]] as const) {
      it.effect(`has the verdict, the loss and ${count} causes on the first screen of a ${name}`, () =>
        Effect.scoped(Effect.gen(function*() {
          const { page } = yield* opened({ scheme: "light", size }, toDocument(facts))
          yield* promised(() => page.screenshot({ path: join(pictures, `causes-${count}-${name}.png`) }))
          assert.match(yield* promised(() => page.locator(".summary").innerText()), /^Would a failover work\?/)
          assert.strictEqual(yield* promised(() => page.locator(".cause").count()), count)
          const last = yield* promised(() => page.locator(".answer, .cause > summary").last().boundingBox())
          assert.isBelow((last?.y ?? Infinity) + (last?.height ?? 0), size.height)
          const red = yield* promised(() => page.locator(".summary .bad").allInnerTexts())
          assert.match(red.join(""), count === 0 ? /^$/ : /^NOT ready: \d problems?$/)
        })))
    }
  }

  it.effect("stays green with a warning, which it lists folded and without remedies", () =>
    Effect.scoped(Effect.gen(function*() {
      const warning = {
        ...strayWrite("logs"),
        code: "copy-starts-earlier",
        severity: "warning",
        outcome: "reported"
      } as const
      const { page } = yield* opened({ scheme: "light", size: DESKTOP }, toDocument(addFindings(WELL, warning)))
      assert.strictEqual(yield* promised(() => page.title()), "onceover")
      assert.strictEqual(yield* promised(() => page.locator(".cause, .summary .warn").count()), 0)
      const list = page.locator("details.notes", { hasText: "1 warning" })
      yield* promised(() => list.locator("summary").click())
      assert.strictEqual(yield* promised(() => list.locator("li").innerText()), `[${warning.code}] ${warning.message}`)
    })))

  it.effect("opens a cause to its remedies by keyboard, and keeps it open when the causes before it end", () =>
    Effect.scoped(Effect.gen(function*() {
      const { complaints, page, stand } = yield* opened({ scheme: "dark", size: DESKTOP }, toDocument(FIVE_CAUSES))
      const commands = page.locator(".summary .command:visible")
      assert.strictEqual(yield* promised(() => commands.count()), 0)
      yield* promised(() => page.locator(".cause > summary", { hasText: "nightly" }).press("Enter"))
      yield* promised(() => page.screenshot({ path: join(pictures, "cause-open.png") }))
      const problems = FIVE_CAUSES.problems.filter(({ code }) => code !== "partition-blocked")
      stand.status = toDocument({ ...FIVE_CAUSES, problems })
      yield* waited("a cause to end", async () => await page.locator(".cause").count() === 4)
      assert.match((yield* promised(() => commands.allInnerTexts())).join(), /--group nightly.*--group billing/)
      assert.deepStrictEqual([...yield* violations(page), ...complaints], [])
    })))

  it.effect("lists held-up topics first, and keeps a search while new findings arrive as text", () =>
    Effect.scoped(Effect.gen(function*() {
      const { page, stand } = yield* opened({ scheme: "light", size: DESKTOP }, status(MIGRATING))
      const rows = page.getByRole("region", { name: "Topics of migration" }).locator("tbody tr")
      assert.match(yield* promised(() => rows.first().innerText()), /events-70[^]*did not write[^]*on east by team-14/)
      yield* promised(() => page.getByLabel("Search topics of migration").fill("TEAM-29"))
      assert.strictEqual(yield* promised(() => rows.count()), 5)
      const markup = "<img src=x>"
      const findings = [{ ...strayWrite("events-149"), message: markup }]
      stand.status = status({ ...MIGRATING, failover: { ...HALF_MOVED, findings } })
      yield* waited("the new finding", async () => (await rows.first().innerText()).includes(markup))
      assert.strictEqual(yield* promised(() => rows.count()), 5)
      assert.strictEqual(yield* promised(() => page.locator("img").count()), 0)
    })))

  it.effect("does not show a synced group as ready while a finding about it would stop promote", () =>
    Effect.scoped(Effect.gen(function*() {
      const findings = [{ ...strayWrite("events-1"), subject: { kind: "group", name: "team-29" } as const }]
      const flow = { ...MIGRATING, failover: { ...HALF_MOVED, findings } }
      const { page } = yield* opened({ scheme: "light", size: DESKTOP }, status(flow))
      const rows = page.getByRole("region", { name: "Synced groups of migration" }).locator("tbody tr")
      const [first, second] = yield* promised(() => rows.allInnerTexts())
      assert.match(String(first), /team-29\s+no/)
      assert.match(String(second), /\syes\s/)
    })))

  it.effect("shows blocked partitions, the effective guarantee and start failures, with their reasons", () =>
    Effect.scoped(Effect.gen(function*() {
      const { page } = yield* opened({ scheme: "light", size: DESKTOP })
      const text = (selector: string) => promised(() => page.locator(selector).innerText())
      const closed = page.locator(".cause:not([open]) > summary")
      while ((yield* promised(() => closed.count())) > 0) yield* promised(() => closed.first().click())
      const audit = yield* text("section[aria-label='Flow audit to west']")
      assert.include(audit, "1 partition is blocked")
      assert.include(audit, "MESSAGE_TOO_LARGE")
      assert.include(yield* text("footer"), "docs/reference/findings.md")
      assert.include(audit, "Effective guarantee: at-least-once (configured: exactly-once)")
      assert.include(audit, "may not write the transactional id")
      assert.include(yield* text("section[aria-label='Flow clicks to west']"), "connection refused")
      const orders = yield* text("section[aria-label='Flow orders to west']")
      for (const part of ["12.2K", "488K", "17", "Show all 36"]) assert.include(orders, part)
      assert.match(yield* promised(() => page.title()), /^1 partition is blocked .*; 2 of 3 flows need attention/)
    })))

  it.effect("answers the four questions on its first screen while the source of 300 topics is down", () =>
    Effect.scoped(Effect.gen(function*() {
      const outage = toDocument(SOURCE_DOWN)
      const { complaints, page, stand } = yield* opened({ scheme: "light", size: DESKTOP }, outage)
      yield* promised(() => page.screenshot({ path: join(pictures, "source-down.png") }))
      const summary = page.locator(".summary")
      const text = yield* promised(() => summary.innerText())
      assert.match(text, /source "east" is unreachable\s+Since 2026-01-01 01:02:35 UTC \(4 min ago\)/)
      assert.match(text, /with --force[^]*41 records in 1 partition when last known[^]*promote .* --force --dry-run/)
      assert.strictEqual(yield* promised(() => page.locator(".cause").count()), 1)
      const box = yield* promised(() => summary.boundingBox())
      assert.isBelow((box?.y ?? Infinity) + (box?.height ?? 0), DESKTOP.height)
      const rows = page.getByRole("region", { name: "Partitions of flow" }).locator("tbody tr")
      assert.match(yield* promised(() => rows.first().innerText()), /^topic-299-0.*was 41/s)

      yield* promised(() => summary.getByText("more symptoms").click())
      stand.status = { ...outage, uptimeSeconds: outage.uptimeSeconds + 60 }
      yield* waited("a minute to pass", async () => (await summary.innerText()).includes("(5 min ago)"))
      assert.include(yield* promised(() => summary.innerText()), "150 partitions are blocked")
      assert.deepStrictEqual([...yield* violations(page), ...complaints], [])
    })))

  it.effect("makes plots readable by keyboard, as a slider and as a table", () =>
    Effect.scoped(Effect.gen(function*() {
      const { page } = yield* opened({ scheme: "light", size: DESKTOP })
      const plot = page.getByRole("slider", { name: "Lag of audit to west, last 15 minutes" })
      const value = () => promised(() => plot.getAttribute("aria-valuetext"))
      assert.match(String(yield* value()), /^now 35,990, lowest 0, highest 35,990/)
      yield* promised(() => plot.focus())
      yield* promised(() => page.keyboard.press("End"))
      assert.strictEqual(yield* value(), "01:06:40 UTC: 35,990 records")
      yield* promised(() => page.keyboard.press("ArrowLeft"))
      assert.strictEqual(yield* value(), "01:06:35 UTC: 35,380 records")
      yield* promised(() => page.keyboard.press("Home"))
      assert.strictEqual(yield* value(), "00:51:45 UTC: 3 records")
      yield* promised(() => page.keyboard.press("Escape"))
      assert.match(String(yield* value()), /^now/)
      const section = page.locator("section[aria-label='Flow audit to west'] .plot.lag")
      yield* promised(() => section.locator("summary").click())
      const rows = yield* promised(() => section.locator("tbody tr").allInnerTexts())
      assert.lengthOf(rows, 16)
      assert.match(rows[0] ?? "", /^01:06\s+33,550\s+35,990$/)
    })))

  it.effect("keeps focus, filter and sort order while it shows new data", () =>
    Effect.scoped(Effect.gen(function*() {
      const { page, stand } = yield* opened({ scheme: "light", size: DESKTOP })
      const orders = page.locator("section[aria-label='Flow orders to west']")
      const firstText = () => orders.locator(".scroll tbody tr").first().innerText()
      const first = () => promised(firstText)
      yield* promised(() => orders.getByRole("button", { name: "Lag" }).click())
      assert.match(yield* first(), /^orders-11\s/)
      yield* promised(() => orders.getByRole("searchbox").fill("payments"))
      assert.match(yield* first(), /^payments\.settled-0\s/)
      const [busy] = HEALTHY.flows
      if (busy === undefined) return assert.fail("no flow")
      stand.status = {
        ...HEALTHY,
        flows: [{
          ...busy,
          partitions: busy.partitions.map((p) =>
            p.topic === "payments.settled" && p.partition === 7 ? { ...p, lag: 77 } : p
          )
        }]
      }
      yield* waited(
        "the row with the new lag to be the first",
        async () => (await firstText()).startsWith("payments.settled-7")
      )
      assert.strictEqual(yield* promised(() => page.evaluate("document.activeElement?.tagName")), "INPUT")
      assert.strictEqual(yield* promised(() => page.locator("section.flow").count()), 1)
      assert.strictEqual(yield* promised(() => page.title()), "onceover")
      // The change is announced to screen readers.
      assert.strictEqual(yield* promised(() => page.locator("#live").innerText()), "orders to west is running")
    })))

  it.effect("shows a banner with the last update time until the service responds again", () =>
    Effect.scoped(Effect.gen(function*() {
      const { page, stand } = yield* opened({ scheme: "dark", size: PHONE })
      const silent = page.locator("#silent")
      stand.status = null
      yield* waited("the banner", () => silent.isVisible())
      assert.match(
        yield* promised(() => silent.innerText()),
        /^The service is not responding. Last updated at [\d-]+ [\d:]+ UTC\.$/
      )
      assert.deepStrictEqual(yield* violations(page), [])
      assert.isTrue(yield* promised(() => page.locator("section.flow").first().isVisible()))
      stand.status = HEALTHY
      yield* waited("the banner to go", () => silent.isHidden())
    })))

  it.effect("has a Tab order that starts with a skip link and follows the visual order", () =>
    Effect.scoped(Effect.gen(function*() {
      const { page } = yield* opened({ scheme: "light", size: DESKTOP })
      yield* promised(() => page.keyboard.press("Tab"))
      assert.strictEqual(yield* promised(() => page.evaluate("document.activeElement?.textContent")), "Skip to flows")
      for (
        const line of yield* promised(() => page.locator(".flow").first().locator(".cause > summary").allTextContents())
      ) {
        yield* promised(() => page.keyboard.press("Tab"))
        assert.strictEqual(yield* promised(() => page.evaluate("document.activeElement?.textContent")), line)
      }
      yield* promised(() => page.keyboard.press("Tab"))
      assert.strictEqual(yield* focused(page), "Throughput of audit to west, last 15 minutes")
    })))

  it.effect("renders markup in a name as text", () =>
    Effect.scoped(Effect.gen(function*() {
      const { complaints, page, stand } = yield* opened({ scheme: "light", size: DESKTOP })
      const [busy] = HEALTHY.flows
      if (busy === undefined) return assert.fail("no flow")
      const name = "<img src=x onerror=alert(1)>"
      stand.status = { ...HEALTHY, flows: [{ ...busy, name, reason: name, state: "retrying" }] }
      yield* waited("the flow of that name", async () => await page.locator("h2").first().innerText() === name)
      assert.strictEqual(yield* promised(() => page.locator("img").count()), 0)
      assert.deepStrictEqual(complaints, [])
    })))
})
