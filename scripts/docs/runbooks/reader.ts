/** Follows a page of the manual: runs its commands as written and in their order, and collects the output that it shows. */
import { Effect, type Scope } from "effect"
import assert from "node:assert/strict"
import { appendFileSync, readFileSync } from "node:fs"
import { hostname } from "node:os"
import { join } from "node:path"
import { fetchStatus } from "../../../src/cli/statusCommand.ts"
import type { FlowStatus } from "../../../src/metrics/status.ts"
import { projectRoot } from "../../../test/kit/paths.ts"
import { releasePorts, takePorts } from "../../../test/kit/ports.ts"
import { until } from "../../../test/kit/until.ts"
import { isPrintedCommand, listCommands, listOutputNames, selectSection } from "./page.ts"
import { openShell, type Shell, type ShellJob } from "./shell.ts"
import { readTopic, type Site } from "./site.ts"

/** Only a last resort, so it allows for a very busy machine. */
const TIMEOUT_MS = 200_000

/** `PATH#Heading` reads only that section. */
export const readPage = (page: string): string => {
  const [path = "", heading] = page.split("#")
  const markdown = readFileSync(join(projectRoot, path), "utf8")
  return heading === undefined ? markdown : selectSection(markdown, heading)
}

/** The clusters that the page's addresses `east-1:9092` and `west-1:9092` lead to. */
export interface Sites {
  readonly east: Pick<Site, "bootstrap">
  readonly west: Pick<Site, "bootstrap">
}

export interface Expectation {
  /** Default 0. */
  readonly exitCode?: number
  /** A phrase of the standard output that the page relies on. */
  readonly prints?: string
  /** The name of the page's block that shows the standard output. */
  readonly shownAs?: string
  /** The part of the output that the block shows. By default, all of it. */
  readonly excerpt?: RegExp
}

const isReady = ({ failover, groups = [], partitions, source }: FlowStatus): boolean =>
  source === "east" && failover?.ready === true && groups.length > 0 &&
  groups.every(({ ready }) => ready) && partitions.every(({ lag }) => lag === 0)

export class Reader {
  readonly shell: Shell
  /** The standard output of the command that has finished last. */
  lastOutput = ""
  readonly #markdown: string
  readonly #sites: Sites
  readonly #httpPort: number
  readonly #commands: Array<string>
  readonly #outputs = new Map<string, string>()

  constructor(markdown: string, sites: Sites, shell: Shell, httpPort: number) {
    this.shell = shell
    this.#markdown = markdown
    this.#sites = sites
    this.#httpPort = httpPort
    this.#commands = [...listCommands(markdown)]
  }

  get serviceUrl(): URL {
    return new URL(`http://127.0.0.1:${this.#httpPort}`)
  }

  pathOf(file: string): string {
    return join(this.shell.folder, file)
  }

  /** Puts another page's commands first, for a page that refers to them. */
  borrow(page: string, ...names: ReadonlyArray<string>): void {
    const commands = listCommands(readPage(page))
    this.#commands.unshift(...names.flatMap((name) => commands.find((line) => line.split(" ")[1] === name) ?? []))
  }

  /** Starts the page's next command, which must have each of these words. */
  start(words: string): Effect.Effect<ShellJob, never, Scope.Scope> {
    const line = this.#commands.shift() ?? "no further command"
    const isExpected = words.split(" ").every((word) => line.split(" ").includes(word))
    assert(isExpected, `expected "${words}", but the page has: ${line}`)
    const { east, west } = this.#sites
    return this.shell.start(line.replace("east-1:9092", east.bootstrap).replace("west-1:9092", west.bootstrap))
  }

  finish(
    job: ShellJob,
    { excerpt = /[^]*/, exitCode = 0, prints = "", shownAs }: Expectation = {}
  ): Effect.Effect<void> {
    return Effect.promise(async () => {
      assert.equal(await job.exitCode, exitCode, `unexpected exit code\n${this.shell.transcript}`)
      assert(job.stdout.includes(prints), `"${prints}" was not printed\n${this.shell.transcript}`)
      this.lastOutput = job.stdout
      if (shownAs === undefined) return
      const shown = excerpt.exec(job.stdout)?.[0]
      assert(shown !== undefined, `nothing matches ${excerpt}\n${this.shell.transcript}`)
      this.show(shownAs, shown)
    })
  }

  run(words: string, expectation?: Expectation): Effect.Effect<void, never, Scope.Scope> {
    return Effect.flatMap(this.start(words), (job) => this.finish(job, expectation))
  }

  /** Pastes each printed command that has this phrase into the shell, unchanged. There must be one, and each must succeed. */
  paste(phrase: string, output = this.lastOutput): Effect.Effect<void, never, Scope.Scope> {
    const lines = output.split("\n").filter((line) => isPrintedCommand(line) && line.includes(phrase))
    assert(lines.length > 0, `no command with "${phrase}" has a line of its own in:\n${output}`)
    const run = (line: string) => Effect.flatMap(this.shell.start(line), (job) => this.finish(job))
    return Effect.forEach(lines, run, { discard: true })
  }

  /** Runs `init`, and gives the service a free port. */
  init(expectation?: Expectation): Effect.Effect<void, never, Scope.Scope> {
    const settings = `http: { listen: "${this.serviceUrl.host}" }\n`
    return Effect.map(this.run("init", expectation), () => appendFileSync(this.pathOf("onceover.yaml"), settings))
  }

  /** Starts a `promote --wait`, and returns once it asks the operator to stop the clients. */
  startWaiting(words: string): Effect.Effect<ShellJob, never, Scope.Scope> {
    const isOver = (job: ShellJob) => job.stderr.includes("waiting for") || job.child.exitCode !== null
    return Effect.tap(this.start(words), (job) => this.waitFor("promote to wait", Effect.sync(() => isOver(job))))
  }

  /** Keeps the text for the page, with the page's names for this run's folder, addresses and host. */
  show(name: string, text: string): void {
    const { east, west } = this.#sites
    const shown = text.replaceAll(`${this.shell.folder}/`, "")
      .replaceAll(east.bootstrap, "east-1:9092")
      .replaceAll(west.bootstrap, "west-1:9092")
      .replaceAll(`on ${hostname()},`, "on mirror-1,")
    this.#outputs.set(name, shown)
  }

  waitFor<E>(what: string, condition: Effect.Effect<boolean, E>): Effect.Effect<void> {
    const describe = () => `${what}\n${this.shell.transcript}`
    return Effect.asVoid(Effect.promise((signal) =>
      until(() => signal.aborted || Effect.runPromise(condition), {
        timeoutMs: TIMEOUT_MS,
        everyMs: 200,
        what: describe
      })
    ))
  }

  /** Waits until `to` has every record that `from` has. */
  waitForCopies(topic: string, from: Site, to: Site): Effect.Effect<void> {
    const isCopied = Effect.zipWith(
      readTopic(from, topic),
      readTopic(to, topic),
      (originals, copies) => new Set(originals).isSubsetOf(new Set(copies))
    )
    return this.waitFor(`the copies of ${topic} on ${to.name}`, isCopied)
  }

  waitForStatus(what: string, condition: (flow: FlowStatus) => boolean): Effect.Effect<void> {
    return this.waitFor(what, Effect.map(fetchStatus(this.serviceUrl), ({ status }) => status.flows.some(condition)))
  }

  /** Waits until west has caught up, and has the groups' offsets. */
  waitUntilReady(): Effect.Effect<void> {
    return this.waitForStatus("the flow to be ready", isReady)
  }

  /** Returns the output by name. Fails unless every command has run and every block of the page has its output. */
  close(): ReadonlyMap<string, string> {
    assert.deepEqual(this.#commands, [], "the page has commands that were not run")
    assert.deepEqual([...this.#outputs.keys()].toSorted(), listOutputNames(this.#markdown).toSorted())
    return this.#outputs
  }
}

export const openReader = Effect.fnUntraced(function*(pages: string | ReadonlyArray<string>, sites: Sites) {
  const [httpPort] = yield* Effect.acquireRelease(
    Effect.promise(() => takePorts(1)),
    (ports) => Effect.sync(() => releasePorts(ports))
  )
  return new Reader([pages].flat().map(readPage).join("\n"), sites, yield* openShell, httpPort!)
})

/** A page, and what its reader and the applications do between its commands. */
export interface Walkthrough {
  readonly page: string
  /** A page that the reader follows first. */
  readonly setUpPage?: string
  /** What a successful run proves. */
  readonly claim: string
  readonly run: Effect.Effect<ReadonlyMap<string, string>, never, Scope.Scope>
}
