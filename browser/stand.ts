/** A served page with documents of the test's, and a browser in front of it. */
import { Effect, type Scope } from "effect"
import { join } from "node:path"
import { type Browser, chromium, type Page } from "playwright-core"
import type { HistoryDocument } from "../src/metrics/history.ts"
import { serveHttp } from "../src/metrics/http.ts"
import { addSummaries, type Status } from "../test/kit/statusDocuments.ts"
import { until } from "../test/kit/until.ts"

/** What a browser as root in a closed network needs. */
const FLAGS = [
  "--no-sandbox",
  "--disable-gpu",
  "--disable-quic",
  "--no-first-run",
  "--disable-background-networking",
  "--disable-component-update",
  "--disable-sync"
]

export const launch: Effect.Effect<Browser, never, Scope.Scope> = Effect.acquireRelease(
  Effect.promise(() =>
    chromium.launch({ executablePath: process.env["CHROMIUM"] ?? "/usr/bin/chromium", args: FLAGS })
  ),
  (browser) => Effect.promise(() => browser.close())
)

export interface Stand {
  readonly url: string
  /** What the service says from now on; null: it answers 500. */
  status: Status | null
  history: HistoryDocument
}

export const serve = (
  status: Status,
  history: HistoryDocument
): Effect.Effect<Stand, never, Scope.Scope> =>
  Effect.gen(function*() {
    const now = { status: status as Status | null, history }
    const { url } = yield* Effect.orDie(serveHttp({
      host: "127.0.0.1",
      port: 0,
      status: Effect.suspend(() =>
        now.status === null ? Effect.die(new Error("not now")) : Effect.succeed(addSummaries(now.status))
      ),
      history: () => now.history
    }))
    return Object.assign(now, { url })
  })

export interface Look {
  readonly page: Page
  /** What the browser complained of: script errors, refused policies, files that did not load. */
  readonly complaints: Array<string>
  /** Hosts that were asked. */
  readonly hosts: Set<string>
}

export const DESKTOP = { width: 1280, height: 900 }
export const PHONE = { width: 390, height: 844 }

export const open = (
  browser: Browser,
  url: string,
  look: { readonly scheme: "light" | "dark"; readonly size: typeof DESKTOP }
): Effect.Effect<Look, never, Scope.Scope> =>
  Effect.gen(function*() {
    const context = yield* Effect.acquireRelease(
      // The page's times must not depend on the reader's zone.
      Effect.promise(() =>
        browser.newContext({ colorScheme: look.scheme, viewport: look.size, timezoneId: "Asia/Kolkata" })
      ),
      (made) => Effect.promise(() => made.close())
    )
    const page = yield* Effect.promise(() => context.newPage())
    const complaints: Array<string> = []
    const hosts = new Set<string>()
    page.on("pageerror", (error) => complaints.push(error.message))
    page.on("console", (message) => {
      if (message.type() === "error" || message.type() === "warning") complaints.push(message.text())
    })
    page.on("request", (request) => {
      if (!request.url().startsWith("data:")) hosts.add(new URL(request.url()).host)
    })
    yield* Effect.promise(() => page.goto(`${url}/`))
    return { page, complaints, hosts }
  })

export const photograph = (page: Page, name: string, fullPage = true) =>
  page.screenshot({ path: join(import.meta.dirname, `../.work/page/${name}.png`), fullPage })

/** Waits until the page has every pattern, and returns its text. */
export const awaitText = async (page: Page, ...patterns: ReadonlyArray<RegExp>): Promise<string> => {
  let text = ""
  await until(async () => {
    text = await page.locator("body").innerText()
    return patterns.every((pattern) => pattern.test(text))
  }, {
    what: () => `${patterns.filter((one) => !one.test(text)).join(", ")} in\n${text}`,
    everyMs: 500,
    timeoutMs: 90_000
  })
  return text
}

export const listRows = (page: Page, table: string) => page.getByRole("region", { name: table }).locator("tbody tr")

/** The visible words that lie beyond the screen's edge, and the ordinary ones that are broken over two lines. */
export const listMisplacedWords = (page: Page): Promise<ReadonlyArray<string>> =>
  page.evaluate(`(() => {
    const misplaced = []
    const texts = document.createTreeWalker(document.body, NodeFilter.SHOW_TEXT)
    for (let node; node = texts.nextNode();) {
      if (!node.parentElement.checkVisibility() || node.parentElement.closest(".unseen")) continue
      for (const { 0: word, index } of node.data.matchAll(/\\S+/g)) {
        const range = new Range()
        range.setStart(node, index)
        range.setEnd(node, index + word.length)
        const lines = [...range.getClientRects()]
        const isBroken = /^[a-z]+$/i.test(word) && lines.length > 1
        if (isBroken || lines.some(({ right }) => right > innerWidth)) misplaced.push(word)
      }
    }
    return misplaced
  })()`)
