/** `onceover status` against a real HTTP server, and against a closed port. */
import { assert, describe, it } from "@effect/vitest"
import { Deferred, Effect, Fiber } from "effect"
import { TestClock } from "effect/testing"
import { createServer } from "node:http"
import type { AddressInfo } from "node:net"
import { fetchStatus, renderFrame, renderStatus, StatusError, watchStatus } from "../../../src/cli/statusCommand.ts"
import { serveHttp } from "../../../src/metrics/http.ts"
import type { StatusInput } from "../../../src/metrics/status.ts"
import { runCli, startCli } from "../../kit/cli.ts"
import {
  addSummaries,
  flow,
  MIGRATING,
  NO_HISTORY,
  NOTHING,
  partition,
  type Status
} from "../../kit/statusDocuments.ts"
import { runCommand } from "./runCommand.ts"

const totals = {
  ...NOTHING,
  recordsMirrored: 1_234_567,
  bytesMirrored: 89,
  duplicatesPrevented: 3,
  transactionsCommitted: 7,
  recordsSkipped: 41,
  loopsPrevented: 40,
  deadLetters: 2
}

const unsummarized: Status = {
  service: { name: "onceover", version: "9.9.9" },
  startedAt: "2026-01-01T00:00:00.000Z",
  uptimeSeconds: 61.4,
  flows: [flow("east->west", {
    guarantee: {
      wanted: "exactly-once",
      effective: "at-least-once",
      binding: "none",
      reasons: ["ledger: the target has no transactions"]
    },
    totals,
    partitions: [
      partition("orders", 0, { lag: 5, rate: 10.6, latencySeconds: 0.25 }),
      partition("orders", 1, {
        position: null,
        lag: null,
        latencySeconds: null,
        state: "blocked",
        reason: "offset 7:\u001b[31m too large"
      })
    ]
  })]
}
const document = addSummaries(unsummarized)

const render = (flows: Status["flows"]) => renderStatus(addSummaries({ ...unsummarized, flows }))

/** `asked` receives the Authorization header of each request. */
const web = (answer: string, code = 200, asked: Array<string | undefined> = []) =>
  Effect.acquireRelease(
    Effect.callback<string>((resume) => {
      const server = createServer(({ headers }, response) => {
        asked.push(headers.authorization)
        response.writeHead(code).end(answer)
      })
      server.listen(
        0,
        "127.0.0.1",
        () => resume(Effect.succeed(`http://127.0.0.1:${(server.address() as AddressInfo).port}`))
      )
      server.unref()
    }),
    () => Effect.void
  )

describe("onceover status", () => {
  it.effect("says after five seconds that it is waiting for the service", () =>
    Effect.scoped(Effect.gen(function*() {
      const [asked, answered] = [yield* Deferred.make<void>(), yield* Deferred.make<StatusInput>()]
      const status = Effect.andThen(Deferred.succeed(asked, undefined), Deferred.await(answered))
      const { url } = yield* serveHttp({ host: "127.0.0.1", port: 0, status, history: () => NO_HISTORY })
      const command = yield* Effect.forkChild(runCommand("status", "--url", url))
      yield* Deferred.await(asked)
      for (let seconds = 0; seconds < 6; seconds++) yield* TestClock.adjust("1 second")
      yield* Deferred.succeed(answered, document)
      const { printed } = yield* Fiber.join(command)
      assert.match(printed, /^onceover: still waiting for the service after 5 s\n[^]*onceover 9\.9\.9/)
    })))

  it.live("shows flows, effective guarantees and partitions, and prints the service's response with --json", () =>
    Effect.scoped(Effect.gen(function*() {
      const { url } = yield* serveHttp({
        host: "127.0.0.1",
        port: 0,
        status: Effect.succeed(document),
        history: () => NO_HISTORY
      })
      const [text, json] = yield* Effect.promise(() =>
        Promise.all([runCli(["status", "--url", url]), runCli(["status", "--url", url, "--json"])])
      )
      assert.deepStrictEqual([text.code, text.err], [0, ""])
      for (
        const part of [
          "onceover 9.9.9, up for 61 s",
          "east->west  east -> west",
          "effective: at-least-once (configured: exactly-once), binding none",
          "ledger: the target has no transactions",
          "1,234,567 records",
          "progress   11 records/s, lag 5, latency 250 ms",
          "prevented  3 duplicates; transactions: 7 committed, 0 aborted, 0 fenced",
          "records    1 skipped, 40 not sent back to the cluster that they came from, 2 sent to the dead-letter topic"
        ]
      ) {
        assert.include(text.out, part)
      }
      assert.match(text.out, /orders-0 +east\.orders +1,000 +5 +11 +250 ms +running/)
      assert.match(text.out, /orders-1 +east\.orders +\? +\? +0 +\? +blocked: offset 7:\\u001b\[31m too large/)
      assert.deepStrictEqual(JSON.parse(json.out), document)
    })))

  it.live("exits with 1 and suggests --url if the connection is refused", () =>
    Effect.gen(function*() {
      const free = yield* Effect.scoped(
        Effect.map(
          serveHttp({ host: "127.0.0.1", port: 0, status: Effect.succeed(document), history: () => NO_HISTORY }),
          ({ url }) => url
        )
      )
      const end = yield* Effect.promise(() => runCli(["status", "--url", free]))
      assert.deepStrictEqual([end.code, end.out], [1, ""])
      assert.deepStrictEqual(end.errLines, [
        `onceover: cannot read ${free}/status: connection refused. Start the service with onceover run, or pass its address with --url`
      ])
    }))

  it.live("reports a response that is not an onceover status document", () =>
    Effect.scoped(Effect.gen(function*() {
      for (const answer of ["<html>", "{}", "{\"service\":{}}"]) {
        const url = yield* web(answer)
        const error = yield* Effect.flip(fetchStatus(new URL(url)))
        assert.strictEqual(error.message, `${url}/status did not return an onceover status document`)
      }
      const url = yield* web("no", 404)
      assert.include((yield* Effect.flip(fetchStatus(new URL(url)))).message, "the server responded with 404")
    })))

  it.live("names the release of a service whose status it cannot read", () =>
    Effect.scoped(Effect.gen(function*() {
      const url = yield* web(JSON.stringify({ ...unsummarized, service: { name: "onceover", version: "0.4.0" } }))
      assert.include((yield* Effect.flip(fetchStatus(new URL(url)))).message, "is served by onceover 0.4.0")
    })))

  it.live("keeps the URL's path prefix, as needed behind a proxy", () =>
    Effect.scoped(Effect.gen(function*() {
      const error = yield* Effect.flip(fetchStatus(new URL(`${yield* web("x")}/mirror?a=1`)))
      assert.match(error.message, /\/mirror\/status did not return/)
    })))

  it.live("sends credentials from the URL and never prints them", () =>
    Effect.scoped(Effect.gen(function*() {
      const asked: Array<string | undefined> = []
      const url = yield* web("no", 401, asked)
      const error = yield* Effect.flip(fetchStatus(new URL(url.replace("//", "//me%40home:pass%20word@"))))
      assert.deepStrictEqual(asked, [`Basic ${Buffer.from("me@home:pass word").toString("base64")}`])
      assert.match(error.message, /^cannot read http:\/\/127\.0\.0\.1:\d+\/status: the server responded with 401/)
    })))

  it("reports a flow without partitions", () => {
    const [flow] = document.flows
    if (flow === undefined) return assert.fail("no flow")
    assert.include(renderStatus({ ...document, flows: [{ ...flow, partitions: [] }] }), "no partitions")
  })
})

describe("onceover status --watch", () => {
  const screen = { rows: () => 40, columns: () => 100, colours: false }

  /** What was written after each of `answers` was given, on virtual time. */
  const watched = (answers: ReadonlyArray<StatusInput | null>, json: boolean, on: typeof screen | null) =>
    Effect.gen(function*() {
      const written: Array<string> = []
      let n = 0
      const fetch = Effect.suspend(() => {
        const answer = answers[Math.min(n++, answers.length - 1)] ?? null
        return answer === null
          ? Effect.fail(new StatusError({ what: "cannot read it: connection refused" }))
          : Effect.succeed({ text: JSON.stringify(answer, null, 2), status: answer })
      })
      const out = (text: string) => void written.push(text)
      const fiber = yield* Effect.forkChild(watchStatus(fetch, json, { out, err: out, screen: on }))
      yield* TestClock.adjust(`${answers.length * 2 - 1} seconds`)
      yield* Fiber.interrupt(fiber)
      return written
    })

  it.effect("redraws the screen, keeps polling after an error, and restores the terminal", () =>
    Effect.gen(function*() {
      const written = yield* watched([document, null, document], false, screen)
      assert.lengthOf(written, 5)
      assert.deepStrictEqual([written[0], written[4]], ["\u001b[?1049h\u001b[?25l", "\u001b[?25h\u001b[?1049l"])
      assert.include(written[1], "orders-0")
      assert.include(written[2], "connection refused")
      assert.strictEqual(written[3], written[1])
      for (const text of written.slice(1, 4)) assert.isTrue(text.startsWith("\u001b[H") && text.endsWith("\u001b[J"))
    }))

  it.effect("prints each status in turn without a terminal, one per line with --json, and no control characters", () =>
    Effect.gen(function*() {
      const lines = yield* watched([document, document], true, screen)
      assert.deepStrictEqual(lines.map((line) => JSON.parse(line)), [document, document])
      for (const line of lines) assert.strictEqual(line.indexOf("\n"), line.length - 1)
      const text = (yield* watched([document, null], false, null)).join("")
      assert.notInclude(text, "\u001b")
      assert.include(text, "onceover: cannot read it: connection refused\n")
    }))

  it("truncates to the screen and reports the omitted lines", () => {
    const text = renderStatus({ ...document, flows: [...document.flows, ...document.flows] })
    const drawn = renderFrame(text, { rows: () => 10, columns: () => 30, colours: false })
    const lines = drawn.replaceAll(/\u001b\[[HKJ]/g, "").split("\r\n")
    assert.lengthOf(lines, 10)
    assert.isAtMost(Math.max(...lines.map((line) => line.length)), 30)
    assert.strictEqual(lines[8], "... 59 more lines; onceover st")
    assert.strictEqual(lines[9], "")
  })

  it("assumes 24 rows and 80 columns if the terminal reports no size", () => {
    const long = Array.from({ length: 30 }, () => "x".repeat(100)).join("\n")
    const sized = (rows: number, columns: number) =>
      renderFrame(long, { rows: () => rows, columns: () => columns, colours: false })
    assert.strictEqual(sized(0, 0), sized(24, 80))
  })

  it("colours flow and partition states if colours are enabled", () => {
    const drawn = renderFrame(renderStatus(document), { ...screen, colours: true })
    assert.include(drawn, "state      \u001b[32mrunning\u001b[0m")
    assert.match(drawn, /orders-1.*\u001b\[31mblocked\u001b\[0m: offset 7/)
  })

  it.live("runs until it is interrupted, then exits with 0", () =>
    Effect.scoped(Effect.gen(function*() {
      const { url } = yield* serveHttp({
        host: "127.0.0.1",
        port: 0,
        status: Effect.succeed(document),
        history: () => NO_HISTORY
      })
      const cli = startCli(["status", "--url", url, "--watch"])
      yield* Effect.promise(() => cli.saw("orders-1"))
      cli.signal("SIGINT")
      assert.strictEqual((yield* Effect.promise(() => cli.end)).code, 0)
    })))
})

it("shows lag in seconds, paused topics, throttling and which groups are ready to fail over", () => {
  const flows = unsummarized.flows.map((flow) => ({
    ...flow,
    lagSeconds: 12.5,
    topics: [{ topic: "audit", state: "paused" as const }],
    throttling: [{ cluster: "west", seconds: 3, quota: "producer_byte_rate" }],
    groups: [
      { group: "billing", ready: true, behindRecords: 0, partitions: { synced: 2 } },
      { group: "search", ready: false, behindRecords: 40, partitions: { synced: 1, behind: 1 } }
    ]
  }))
  const text = render(flows)
  assert.include(text, "lag 5 (12.5 s)")
  assert.include(text, "the lag of 1 more partition is unknown")
  assert.include(text, "paused     audit")
  assert.include(text, "throttled  west: by producer_byte_rate, 3.0 s in total")
  assert.match(text, /search +no +40 +1 synced, 1 behind\n +billing +yes +0 +2 synced/)
})

it("does not show a synced group as ready to fail over while a finding about it would stop promote", () => {
  const findings =
    ([["group", "billing", "stops"], ["group", "audit", "reported"], ["topic", "search", "stops"]] as const)
      .map(([kind, name, outcome]) => ({ ...MIGRATING.failover!.findings[0]!, subject: { kind, name }, outcome }))
  const groups = ["audit", "billing", "search"]
    .map((group) => ({ group, ready: true, behindRecords: 0, partitions: { synced: 2 } }))
  const flows = [{ ...MIGRATING, groups, failover: { ...MIGRATING.failover!, findings } }]
  assert.match(render(flows), /billing +no .*\n +audit +yes .*\n +search +yes /)
})

it("says that the data at risk is unknown while a blocked flow cannot read its source", () => {
  const partitions = MIGRATING.partitions.map((one) => ({ ...one, lag: null }))
  const blocked = { ...MIGRATING, state: "blocked" as const, secondsAtRisk: null }
  assert.match(render([{ ...blocked, partitions }]), /at risk +unknown, because/)
  assert.match(render([blocked]), /at risk +3,915 records in 27 partitions\n/)
})

it("shows a paused topic's partitions as paused, unless they are blocked", () => {
  const pause = (topic: string) =>
    render(unsummarized.flows.map((one) => ({ ...one, topics: [{ topic, state: "paused" }] })))
  assert.match(pause("orders"), /orders-1 .* blocked: offset 7.*\n +orders-0 .* paused\n/)
  assert.match(pause("audit"), /orders-0 .* running\n/)
})

it("shows each topic as mirroring, paused or promoted", () => {
  const topics = [
    { topic: "audit", state: "paused" },
    { topic: "clicks", state: "mirroring" },
    { topic: "orders", state: "promoted" }
  ] as const
  const flows = unsummarized.flows.map((flow) => ({ ...flow, topics }))
  assert.match(
    render(flows),
    /mirroring  clicks\n +paused     audit\n +promoted   orders\n[^]*orders-0 .* promoted\n/
  )
})

it("fits 150 topics on a screen, with the verdict, the findings and the highest lag first", () => {
  const migration = addSummaries({ ...document, flows: [MIGRATING] })
  const text = renderStatus(migration, "brief")
  assert.isBelow(text.split("\n").length, 37)
  assert.match(text, /failover   NOT ready[^]*at risk [^]*problem [^]*next       Stop their producer\./)
  assert.match(text, /^Flow migration needs attention: a client has written to topics events-70, events-71 and 2 more /)
  assert.include(text, "[records-on-standby] events-70 has records on")
  assert.lengthOf(text.split("docs/reference/findings.md"), 2)
  assert.include(text, "at risk    3,915 records in 27 partitions, the oldest 3 s old")
  assert.include(text, "16 of 150 topics, 9 of 30 groups")
  assert.match(text, /state\n +events-149-0 /)
  assert.lengthOf(renderStatus(migration).match(/^ +events-\d+-\d /gm) ?? [], 450)
})
