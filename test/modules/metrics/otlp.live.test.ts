/** OTLP export, configured by the standard environment variables and received by a small local collector. */
import { assert, describe, it } from "@effect/vitest"
import { ConfigProvider, Effect, Exit, Logger, Metric, Scope } from "effect"
import { createServer, type IncomingHttpHeaders } from "node:http"
import type { AddressInfo } from "node:net"
import { gunzipSync } from "node:zlib"
import { makeFlowMetrics } from "../../../src/metrics/flowMetrics.ts"
import { type Instrument, INSTRUMENTS } from "../../../src/metrics/instruments.ts"
import { exportMetrics, nameInstance } from "../../../src/metrics/otlp.ts"
import { until } from "../../kit/until.ts"

interface Request {
  readonly path: string
  readonly headers: IncomingHttpHeaders
  readonly body: Buffer
}

const collector = (respond = (_count: number) => 200) =>
  Effect.acquireRelease(
    Effect.callback<{ readonly url: string; readonly requests: Array<Request>; readonly close: () => void }>(
      (resume) => {
        const requests: Array<Request> = []
        const server = createServer((request, response) => {
          const parts: Array<Buffer> = []
          request.on("data", (part: Buffer) => parts.push(part))
          request.on("end", () => {
            requests.push({ path: request.url ?? "", headers: request.headers, body: Buffer.concat(parts) })
            response.writeHead(respond(requests.length)).end()
          })
        })
        server.listen(0, "127.0.0.1", () =>
          resume(Effect.succeed({
            url: `http://127.0.0.1:${(server.address() as AddressInfo).port}`,
            requests,
            close: () => server.close()
          })))
      }
    ),
    (made) => Effect.sync(made.close)
  )

/** Starts the export with this environment and closes it, which flushes the metrics to the collector. */
const exported = (env: Readonly<Record<string, string>>, meanwhile: Effect.Effect<unknown> = Effect.void) =>
  Effect.gen(function*() {
    const scope = yield* Scope.make()
    const metrics = yield* Effect.provideService(makeFlowMetrics("f", "share"), Scope.Scope, scope)
    metrics.recordsMirrored("east.orders", 3, 41, 1_000)
    metrics.replicationLatency("east.orders", 2, 1, 10)
    const address = yield* Effect.provideService(exportMetrics("1.2.3", "mirror-0"), Scope.Scope, scope)
    yield* meanwhile
    yield* Scope.close(scope, Exit.void)
    return address
  }).pipe(
    Effect.provideService(Metric.MetricRegistry, new Map()),
    Effect.provide(ConfigProvider.layer(ConfigProvider.fromEnv({ env })))
  )

interface Attribute {
  readonly key: string
  readonly value: { readonly stringValue: string }
}
interface Sent {
  readonly resourceMetrics: ReadonlyArray<{
    readonly resource: { readonly attributes: ReadonlyArray<Attribute> }
    readonly scopeMetrics: ReadonlyArray<{
      readonly metrics: ReadonlyArray<{
        readonly name: string
        readonly unit: string
        readonly sum?: {
          readonly dataPoints: ReadonlyArray<
            { readonly asDouble: number; readonly attributes: ReadonlyArray<Attribute> }
          >
        }
        readonly histogram?: { readonly dataPoints: ReadonlyArray<{ readonly count: number }> }
      }>
    }>
  }>
}

const pairs = (attributes: ReadonlyArray<Attribute>) =>
  Object.fromEntries(attributes.map(({ key, value }) => [key, value.stringValue]))

describe("OpenTelemetry export", () => {
  it.live("sends every metric with its labels to the configured collector, as JSON if requested", () =>
    Effect.scoped(Effect.gen(function*() {
      const { requests, url } = yield* collector()
      const address = yield* exported({
        OTEL_EXPORTER_OTLP_ENDPOINT: `${url}/base`,
        OTEL_EXPORTER_OTLP_PROTOCOL: "http/json",
        OTEL_EXPORTER_OTLP_HEADERS: "x-token=s%20ecret",
        OTEL_RESOURCE_ATTRIBUTES: "deployment.environment=test"
      })
      assert.strictEqual(address, `${url}/base`)
      const [request] = requests
      if (request === undefined) return assert.fail("nothing came")
      assert.strictEqual(request.path, "/base/v1/metrics")
      assert.strictEqual(request.headers["x-token"], "s ecret")
      const { resourceMetrics: [sent] } = JSON.parse(request.body.toString()) as Sent
      assert.deepInclude(pairs(sent?.resource.attributes ?? []), {
        "service.name": "onceover",
        "service.version": "1.2.3",
        "service.instance.id": "mirror-0",
        "deployment.environment": "test"
      })
      const metrics = sent?.scopeMetrics[0]?.metrics ?? []
      assert.deepStrictEqual(new Set(metrics.map(({ unit }) => unit)), new Set([""]))
      const mirrored = metrics.find(({ name }) => name === "onceover_records_mirrored_total")?.sum?.dataPoints[0]
      if (mirrored === undefined) return assert.fail("no such metric")
      assert.strictEqual(mirrored.asDouble, 41)
      assert.deepStrictEqual(pairs(mirrored.attributes), { flow: "f", topic: "east.orders", partition: "3" })
      const latency = metrics.find(({ name }) => name === "onceover_replication_latency_seconds")
      assert.strictEqual(latency?.histogram?.dataPoints[0]?.count, 10)
    })))

  it.live("defaults to protobuf, supports gzip, and uses the metrics endpoint unchanged", () =>
    Effect.scoped(Effect.gen(function*() {
      const { requests, url } = yield* collector()
      yield* exported({
        OTEL_EXPORTER_OTLP_METRICS_ENDPOINT: `${url}/here`,
        OTEL_EXPORTER_OTLP_ENDPOINT: "http://127.0.0.1:1",
        OTEL_EXPORTER_OTLP_COMPRESSION: "gzip",
        OTEL_RESOURCE_ATTRIBUTES: "service.name=mirror-7,service.instance.id=chosen"
      })
      const [request] = requests
      assert.deepStrictEqual([request?.path, request?.headers["content-type"]], ["/here", "application/x-protobuf"])
      const body = gunzipSync(request?.body ?? Buffer.alloc(0)).toString("latin1")
      for (const part of ["mirror-7", "chosen", "onceover_records_mirrored_total", "east.orders"]) {
        assert.include(body, part)
      }
    })))

  it("has only names that Prometheus' translator keeps, if they come without a unit", () => {
    for (const [name, { kind }] of Object.entries<Instrument>(INSTRUMENTS)) {
      // It joins the words with single underscores, and moves a counter's `total` to the end.
      const words = name.split(/[^a-z0-9]+/)
      const translated = kind === "counter" ? [...words.filter((word) => word !== "total"), "total"] : words
      assert.strictEqual(translated.join("_"), name)
    }
  })

  it("names the processes of one host differently", () => {
    const listeners = [{ host: "0.0.0.0", port: 8080 }, { host: "0.0.0.0", port: 8081 }, null]
    assert.strictEqual(new Set(listeners.map((http) => nameInstance({ instanceId: null, http }))).size, 3)
    assert.strictEqual(nameInstance({ instanceId: "a", http: { host: "0.0.0.0", port: 0 } }), `a/${process.pid}`)
  })

  it.live("sends nothing if it is not configured or is disabled", () =>
    Effect.scoped(Effect.gen(function*() {
      const { requests, url } = yield* collector()
      const at = { OTEL_EXPORTER_OTLP_ENDPOINT: url }
      for (
        const env of [
          {},
          { ...at, OTEL_METRICS_EXPORTER: "none" },
          { ...at, OTEL_SDK_DISABLED: "true" },
          { ...at, OTEL_METRICS_EXPORTER: "prometheus" }
        ]
      ) assert.isNull(yield* exported(env))
      assert.lengthOf(requests, 0)
    })))

  it.live("uses the default endpoint if only the exporter is set", () =>
    Effect.map(
      exported({ OTEL_METRICS_EXPORTER: "otlp" }),
      (address) => assert.strictEqual(address, "http://localhost:4318/")
    ))

  it.live("rejects an invalid variable, naming it and the allowed values", () =>
    Effect.gen(function*() {
      const at = { OTEL_EXPORTER_OTLP_ENDPOINT: "http://127.0.0.1:1" }
      const cases: ReadonlyArray<readonly [Record<string, string>, string]> = [
        [
          { OTEL_EXPORTER_OTLP_ENDPOINT: "collector" },
          "the environment variable OTEL_EXPORTER_OTLP_ENDPOINT is \"collector\"; allowed: http://HOST:PORT"
        ],
        [
          { ...at, OTEL_EXPORTER_OTLP_PROTOCOL: "grpc" },
          "OTEL_EXPORTER_OTLP_PROTOCOL is \"grpc\"; allowed: http/protobuf, http/json"
        ],
        [
          { ...at, OTEL_METRICS_EXPORTER: "console" },
          "OTEL_METRICS_EXPORTER is \"console\"; allowed: otlp, none, prometheus"
        ],
        [{ OTEL_EXPORTER_OTLP_ENDPOINT: "grpc://user:hunter2@h:1" }, "OTEL_EXPORTER_OTLP_ENDPOINT is \"(hidden)\""],
        [{ OTEL_EXPORTER_OTLP_ENDPOINT: "http://user:a/hunter2@h" }, "OTEL_EXPORTER_OTLP_ENDPOINT is \"(hidden)\""],
        [{ ...at, OTEL_METRIC_EXPORT_INTERVAL: "soon" }, "OTEL_METRIC_EXPORT_INTERVAL"]
      ]
      for (const [env, words] of cases) assert.include((yield* Effect.flip(exported(env))).message, words)
    }))

  const captureLog = () => {
    const lines: Array<string> = []
    return { lines, logger: Logger.layer([Logger.make(({ message }) => void lines.push(String(message)))]) }
  }

  it.live("logs once that exports fail, and once that they work again", () =>
    Effect.scoped(Effect.gen(function*() {
      const { requests, url } = yield* collector((count) => count <= 2 ? 503 : 200)
      const { lines, logger } = captureLog()
      const env = { OTEL_EXPORTER_OTLP_ENDPOINT: url, OTEL_METRIC_EXPORT_INTERVAL: "10" }
      const recovery = Effect.promise(() => until(() => requests.length > 4, { what: "further exports" }))
      yield* Effect.provide(exported(env, recovery), logger)
      assert.deepStrictEqual(lines.map((line) => line.split(";")[0]), [
        `could not export metrics to ${url}/: HTTP 503`,
        `exporting metrics to ${url}/ again`
      ])
    })))

  it.live("logs the cause, and neither fails nor hangs, if the collector rejects the export or is gone", () =>
    Effect.scoped(Effect.gen(function*() {
      const gone = yield* Effect.scoped(collector())
      for (const [{ url }, cause] of [[gone, "ECONNREFUSED"], [yield* collector(() => 400), "HTTP 400"]] as const) {
        const { lines, logger } = captureLog()
        assert.isNotNull(yield* Effect.provide(exported({ OTEL_EXPORTER_OTLP_ENDPOINT: url }), logger))
        assert.deepStrictEqual(lines.map((line) => line.split(";")[0]), [
          `could not export metrics to ${url}/: ${cause}`
        ])
      }
    })))
})
