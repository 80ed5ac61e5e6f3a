/**
 * Exports metrics to an OpenTelemetry collector (OTLP over HTTP). This file reads the standard environment variables, and Effect's
 * exporter sends the metrics.
 *
 * - Nothing is sent unless OTEL_EXPORTER_OTLP_ENDPOINT or OTEL_EXPORTER_OTLP_METRICS_ENDPOINT is set, or
 *   OTEL_METRICS_EXPORTER names otlp (then to http://localhost:4318). OTEL_METRICS_EXPORTER=none and
 *   OTEL_SDK_DISABLED=true turn it off.
 * - OTEL_EXPORTER_OTLP_PROTOCOL (or _METRICS_PROTOCOL): http/protobuf (default) or http/json.
 * - OTEL_SERVICE_NAME ("onceover" by default), OTEL_RESOURCE_ATTRIBUTES, OTEL_METRIC_EXPORT_INTERVAL (10 s here), and
 *   OTEL_EXPORTER_OTLP_HEADERS, _TIMEOUT, _COMPRESSION and _METRICS_TEMPORALITY_PREFERENCE follow the specification.
 * - Prometheus makes the resource attribute service.instance.id its label `instance`, so each process has its own by default.
 *
 * /metrics is served regardless. An unresponsive collector does not affect mirroring; the export is retried after a minute.
 *
 * The `@opentelemetry` packages would need a second definition of each metric.
 */
import { Config, ConfigProvider, Effect, Layer, References, type Scope } from "effect"
import { FetchHttpClient, HttpClient, type HttpClientError } from "effect/http"
import { OtlpMetrics, OtlpSerialization } from "effect/observability"
import { hostname } from "node:os"
import { hasStrayUserInfo, HIDDEN, holdsSecret } from "../kafka/wire/settings.ts"
import { isObject } from "../util/json.ts"
import { plainError } from "../util/plainError.ts"

export class OtlpSettingsError extends plainError("OtlpSettingsError") {}

const DEFAULT_ENDPOINT = "http://localhost:4318"
const ENDPOINTS = ["OTEL_EXPORTER_OTLP_METRICS_ENDPOINT", "OTEL_EXPORTER_OTLP_ENDPOINT"] as const
const PROTOCOLS = ["OTEL_EXPORTER_OTLP_METRICS_PROTOCOL", "OTEL_EXPORTER_OTLP_PROTOCOL"] as const

const variable = (name: string): Effect.Effect<string | null> =>
  Effect.map(Effect.orElseSucceed(Config.String(name), () => ""), (text) => text.trim() === "" ? null : text.trim())

interface EnvVariable {
  readonly name: string
  readonly value: string
}

/** Returns the first of the variables that is set. */
const firstOf = Effect.fnUntraced(function*(names: ReadonlyArray<string>): Effect.fn.Return<EnvVariable | null> {
  for (const name of names) {
    const value = yield* variable(name)
    if (value !== null) return { name, value }
  }
  return null
})

const invalid = ({ name, value }: EnvVariable, allowed: string): OtlpSettingsError =>
  new OtlpSettingsError({
    what: `the environment variable ${name} is "${holdsSecret(value) ? HIDDEN : value}"; allowed: ${allowed}`
  })

/** OTEL_METRICS_EXPORTER decides if it is set. Otherwise the export is enabled by setting an endpoint. */
const isEnabled = (endpoint: EnvVariable | null): Effect.Effect<boolean, OtlpSettingsError> =>
  Effect.gen(function*() {
    const disabled = yield* variable("OTEL_SDK_DISABLED")
    if (disabled?.toLowerCase() === "true") return false
    const name = "OTEL_METRICS_EXPORTER"
    const value = yield* variable(name)
    if (value === null) return endpoint !== null
    const exporters = value.toLowerCase().split(",").map((one) => one.trim())
    if (exporters.some((one) => !["otlp", "none", "prometheus"].includes(one))) {
      return yield* invalid({ name, value }, "otlp, none, prometheus (/metrics, which is always served)")
    }
    return exporters.includes("otlp")
  })

const protocol: Effect.Effect<"http/protobuf" | "http/json", OtlpSettingsError> = Effect.gen(function*() {
  const found = yield* firstOf(PROTOCOLS)
  if (found === null || found.value === "http/protobuf") return "http/protobuf"
  return found.value === "http/json" ? found.value : yield* invalid(found, "http/protobuf, http/json")
})

/** The values that the exporter uses for unset variables. */
const defaults = (endpoint: EnvVariable | null): Effect.Effect<Readonly<Record<string, string>>> =>
  Effect.map(variable("OTEL_RESOURCE_ATTRIBUTES"), (attributes) => ({
    OTEL_METRICS_EXPORTER: "otlp",
    ...(endpoint === null ? { OTEL_EXPORTER_OTLP_ENDPOINT: DEFAULT_ENDPOINT } : {}),
    ...(attributes?.includes("service.name=") === true ? {} : { OTEL_SERVICE_NAME: "onceover" })
  }))

interface ProcessNames {
  readonly instanceId: string | null
  readonly http: { readonly host: string; readonly port: number } | null
}

/** Like a scrape target's address, it survives a restart if the process listens on a fixed port. */
export const nameInstance = ({ http, instanceId }: ProcessNames): string =>
  `${instanceId ?? hostname()}/${http?.port ? `${http.host}:${http.port}` : process.pid}`

/** Effect gives every metric the unit "1", for which Prometheus appends `_ratio` to a gauge's name. Our names have their units. */
const withoutUnits = Layer.effect(
  OtlpSerialization.OtlpSerialization,
  OtlpSerialization.OtlpSerialization.useSync((serialization) => ({
    ...serialization,
    metrics: (data: OtlpMetrics.MetricsData) => {
      const all = data.resourceMetrics.flatMap(({ scopeMetrics }) => scopeMetrics).flatMap(({ metrics }) => metrics)
      for (const metric of all) metric.unit = ""
      return serialization.metrics(data)
    }
  }))
)

/** The error's message may quote the URL with its credentials, so only the code of its cause is used. */
const describeFailure = ({ reason }: HttpClientError.HttpClientError): string => {
  let cause: unknown = reason
  while (isObject(cause) && typeof cause["code"] !== "string") cause = cause["cause"]
  return isObject(cause) ? String(cause["code"]) : "the request could not be sent"
}

/** Logs when exports start to fail, and when they work again. */
const withFailureLog = (address: string) =>
  Layer.effect(
    HttpClient.HttpClient,
    Effect.gen(function*() {
      const client = yield* HttpClient.HttpClient
      // `report` runs inside the exporter, whose logging is turned off, so it restores this level.
      const level = yield* References.MinimumLogLevel
      let lastFailure: string | null = null
      const report = (failure: string | null): Effect.Effect<void> => {
        if (failure === lastFailure) return Effect.void
        lastFailure = failure
        const log = failure === null ? Effect.logInfo(`exporting metrics to ${address} again`) : Effect.logWarning(
          `could not export metrics to ${address}: ${failure}; check the collector and the OTEL_EXPORTER_OTLP_ variables`
        )
        return Effect.provideService(log, References.MinimumLogLevel, level)
      }
      return client.pipe(
        HttpClient.tap(({ status }) => report(status >= 200 && status < 300 ? null : `HTTP ${status}`)),
        HttpClient.tapError((error) => report(describeFailure(error)))
      )
    })
  )

/**
 * Exports the current registry until the scope closes, and flushes then for up to 3 seconds. Returns the endpoint without credentials
 * or query, or null if the export is disabled.
 */
export const exportMetrics = (
  version: string,
  instance: string
): Effect.Effect<string | null, OtlpSettingsError, Scope.Scope> =>
  Effect.gen(function*() {
    const endpoint = yield* firstOf(ENDPOINTS)
    if (!(yield* isEnabled(endpoint))) return null
    const url = URL.parse(endpoint?.value ?? DEFAULT_ENDPOINT)
    if (url === null || !/^https?:$/.test(url.protocol) || hasStrayUserInfo(url)) {
      return yield* invalid(endpoint as EnvVariable, "http://HOST:PORT or https://HOST:PORT")
    }
    const serialization = (yield* protocol) === "http/json"
      ? OtlpSerialization.layerJson
      : OtlpSerialization.layerProtobuf
    const environment = yield* ConfigProvider.ConfigProvider
    const provider = ConfigProvider.fromEnv({ env: yield* defaults(endpoint) })
    const address = `${url.origin}${url.pathname}`
    const isNamed = (yield* variable("OTEL_RESOURCE_ATTRIBUTES"))?.includes("service.instance.id=") === true
    const resource = { serviceVersion: version, attributes: isNamed ? {} : { "service.instance.id": instance } }
    const layer = OtlpMetrics.layerFromConfig({ resource }).pipe(
      // The exporter would log every failure, with a cause that may quote the URL's credentials.
      Layer.provide(Layer.succeed(References.MinimumLogLevel, "None")),
      Layer.provide(Layer.provide(withFailureLog(address), FetchHttpClient.layer)),
      Layer.provide(Layer.provide(withoutUnits, serialization)),
      Layer.provide(ConfigProvider.layer(ConfigProvider.orElse(environment, provider)))
    )
    // The exporter's layer dies on an invalid variable, with a message that names the variable.
    yield* Effect.catchDefect(Layer.build(layer), (defect) =>
      Effect.fail(
        new OtlpSettingsError({
          what: `an OTEL_ environment variable is invalid: ${defect instanceof Error ? defect.message : String(defect)}`
        })
      ))
    return address
  })
