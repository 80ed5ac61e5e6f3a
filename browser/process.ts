/** A real process with a browser in front of it. */
import { assert } from "@effect/vitest"
import { Context, Effect, Exit, Scope } from "effect"
import type { Browser, Page } from "playwright-core"
import { produce, startSite } from "../scripts/docs/runbooks/site.ts"
import { runCli } from "../test/kit/cli.ts"
import { type Config, startOnceover } from "../test/kit/onceover.ts"
import { awaitText, DESKTOP, listMisplacedWords, open, PHONE, photograph } from "./stand.ts"

export class Chromium extends Context.Service<Chromium, Browser>()("test/Chromium") {}

export const TIMEOUT_MS = 240_000

/** Runs a command line, and returns what it prints. */
export const runLine = (line: string): Effect.Effect<string> =>
  Effect.promise(async () => {
    const { code, err, out } = await runCli(line.split(" ").slice(1))
    assert.strictEqual(code, 0, `${line}\n${out}${err}`)
    return out
  })

/** Runs the first command that the page shows, which must be this one. */
export const runPrinted = Effect.fnUntraced(function*(page: Page, command: string) {
  const line = yield* Effect.promise(() => page.locator(".summary .command:visible").first().innerText())
  assert.include(line, `onceover ${command} `)
  return yield* runLine(line)
})

/** Starts a process, and opens its page at both sizes. */
export const startProcess = Effect.fnUntraced(function*(config: Config) {
  const process = yield* Effect.acquireRelease(
    Effect.promise(() => startOnceover({ config })),
    (started) => Effect.promise(started.dispose)
  )
  const browser = yield* Chromium
  yield* Effect.promise(() => process.untilRunning())
  const { page: desktop } = yield* open(browser, process.url, { scheme: "light", size: DESKTOP })
  const { page: phone } = yield* open(browser, process.url, { scheme: "light", size: PHONE })
  const pages = Object.entries({ desktop, phone })
  /** Waits until both pages have the patterns, photographs them, and returns their texts. */
  const expectPages = (picture: string, ...patterns: ReadonlyArray<RegExp>) =>
    Effect.promise(() =>
      Promise.all(pages.map(async ([size, page]) => {
        const text = await awaitText(page, ...patterns)
        await photograph(page, `${picture}-${size}`)
        assert.deepStrictEqual(await listMisplacedWords(page), [])
        return text
      }))
    )
  /** Runs a command on the process's file. */
  const run = (command: string, options = "") => runLine(`onceover ${command} ${process.configFile} ${options}`.trim())
  return { process, desktop, expectPages, run }
})

/** Starts a cluster with one topic, which the test can stop. */
export const startStoppable = Effect.fnUntraced(function*(name: string, seed: number, topic: string) {
  const scope = yield* Scope.fork(yield* Effect.scope)
  const site = yield* Scope.provide(startSite(name, seed), scope)
  site.createTopic(topic, { partitions: 2 })
  produce(site, topic, 5)
  return { ...site, stop: Scope.close(scope, Exit.void) }
})
