/** The registry client and its settings, against the double. */
import { assert, describe, it } from "@effect/vitest"
import { Effect } from "effect"
import { readFileSync, rmSync } from "node:fs"
import type { ResolvedConfig } from "../../../../src/config/types.ts"
import { MAX_CONCURRENT_REQUESTS, MAX_RESPONSE_BYTES } from "../../../../src/sync/schemas/http.ts"
import { openRegistry } from "../../../../src/sync/schemas/open.ts"
import { makeAuthority } from "../../../kit/certificates.ts"
import { CLUSTERS, flowOf, loadFlow, type Plain } from "../../../kit/configFile.ts"
import { makeWorkFolder } from "../../../kit/paths.ts"
import { errorReply, type Reply } from "../../../kit/registry.ts"
import { avro, scopedRegistry } from "./registries.ts"

const loadEast = (settings: Plain, flow: Plain = {}) =>
  loadFlow(flow, { clusters: { ...CLUSTERS, east: { ...CLUSTERS.east, ...settings } } })

const connect = (url: string | ReadonlyArray<string>, settings: Plain = {}) =>
  Effect.flatMap(loadEast({ "schema.registry.url": url, ...settings }), (loaded) => {
    flowOf(loaded)
    return openRegistry(loaded.config as ResolvedConfig, "east")
  })

const basic = (userInfo: string) => `Basic ${Buffer.from(userInfo).toString("base64")}`

describe("registry settings", () => {
  const URL = { "schema.registry.url": "http://127.0.0.1:1" }
  it.live.each<[Plain, string]>([
    [{ "schema.registry.url": "ftp://me:hunter2@127.0.0.1" }, "schema.registry.url is not usable; allowed: http:"],
    [{ "schema.registry.url": "http://127.0.0.1:1/hunter2@127.0.0.1" }, "percent-encode user info"],
    [{ "schema.registry.url": "http://me:hunter2%@127.0.0.1" }, "%25"],
    [{ "basic.auth.user.info": "me:hunter2" }, "schema.registry.url is missing"],
    [{ ...URL, "basic.auth.user.info": "hunter2" }, "basic.auth.user.info is not usable; allowed: user:password"],
    [{ ...URL, "basic.auth.user.info": "me:hunter2", "bearer.auth.token": "hunter2" }, "not both"],
    [{ ...URL, "bearer.auth.token": "hunter2\nx" }, "one line"],
    [{ ...URL, "bearer.auth.credentials.source": "OAUTHBEARER" }, "bearer.auth.issuer.endpoint.url is missing"],
    [{ ...URL, "schema.registry.ssl.truststore.location": "none.pem" }, "schema.registry.ssl.truststore.location is"],
    [{ ...URL, "basic.auth.credentials.source": "me:hunter2" }, "URL, USER_INFO"],
    [{ ...URL, "bearer.auth.credentials.source": "hunter2" }, "STATIC_TOKEN"],
    [{ ...URL, "bearer.auth.issuer.endpoint.url": "http://me:hunter2@" }, "an http:"],
    [{ ...URL, "bearer.auth.issuer.endpoint.url": "http://127.0.0.1:1?hunter2@127.0.0.1" }, "percent-encode"],
    [{ ...URL, "bearer.auth.issuer.endpoint.url": ["http://me:hunter2@127.0.0.1", {}] }, "bearer.auth.issuer"],
    [{ ...URL, "bearer.auth.logical.cluster": "lsrc-1\nbearer.auth.token=hunter2" }, "one line"],
    [{ ...URL, "basic.auth.user.info": { me: "hunter2" } }, "basic.auth.user.info"],
    [{ ...URL, "basic.auth.userinfo": "me:hunter2" }, "basic.auth.userinfo"],
    [{ "schema.registry.url": "http://me:a,hunter2@127.0.0.1" }, "percent-encode"],
    [
      { "schema.registry.url": ["http://me:hunter2@127.0.0.1", ["http://me:hunter2@127.0.0.1"]] },
      "schema.registry.url"
    ],
    [{ "schema.registry.url": { "http://me:hunter2@127.0.0.1": null } }, "schema.registry.url"],
    [{ "schema.registry.uri": "http://me:hunter2@127.0.0.1" }, "did you mean \"schema.registry.url\""]
  ])("rejects %j without printing a secret", ([settings, expected]) =>
    Effect.map(loadEast(settings), ({ lines }) => {
      assert.include(lines.join("\n"), expected)
      assert.notInclude(lines.join("\n"), "hunter2")
    }))

  it.live("requires a registry on both clusters", () =>
    Effect.map(loadEast(URL, { "schemas.mode": "preserve-ids" }), ({ lines }) =>
      assert.deepStrictEqual(lines, [
        "flows[0].schemas.mode is \"preserve-ids\" but clusters.west.schema.registry.url is not set"
      ])))
})

describe.concurrent("the registry client", () => {
  it.live("authenticates as Confluent's clients do", () =>
    Effect.gen(function*() {
      const [double, issuer] = [yield* scopedRegistry(), yield* scopedRegistry()]
      issuer.intercept = () => ({ status: 200, body: { access_token: "issued", expires_in: 600 } })
      const headersWith = (settings: Plain, url = double.url) =>
        Effect.map(
          Effect.flatMap(connect(url, settings), (client) => client.subjects()),
          () => double.requests.at(-1)?.headers
        )
      const sasl = { "sasl.mechanism": "PLAIN", "sasl.username": "kafka", "sasl.password": "pw" }
      for (
        const [settings, expected] of [
          [{}, undefined],
          [{ "schema.registry.basic.auth.user.info": "me:a:b" }, basic("me:a:b")],
          [{ ...sasl, "basic.auth.credentials.source": "SASL_INHERIT" }, basic("kafka:pw")],
          [{ "bearer.auth.credentials.source": "STATIC_TOKEN", "bearer.auth.token": "fixed" }, "Bearer fixed"]
        ] as const
      ) {
        assert.strictEqual((yield* headersWith(settings))?.authorization, expected)
      }
      assert.strictEqual(
        (yield* headersWith({}, double.url.replace("//", "//me:a%2Fb@")))?.authorization,
        basic("me:a/b")
      )
      const oauth = yield* headersWith({
        "bearer.auth.issuer.endpoint.url": issuer.url,
        "bearer.auth.client.id": "id",
        "bearer.auth.client.secret": "secret",
        "bearer.auth.logical.cluster": "lsrc-1"
      })
      assert.deepInclude(oauth, { "authorization": "Bearer issued", "target-sr-cluster": "lsrc-1" })
      assert.deepStrictEqual(
        issuer.requests.map(({ headers }) => headers.authorization),
        [basic("id:secret")]
      )
    }))

  it.live("uses its own trust store and client certificate", () =>
    Effect.gen(function*() {
      const folder = makeWorkFolder("registry")
      yield* Effect.addFinalizer(() => Effect.sync(() => rmSync(folder, { recursive: true })))
      const { caFile, issue } = makeAuthority(folder, "ca")
      const { file } = issue({ name: "both", subjectAltName: "IP:127.0.0.1" })
      const pem = readFileSync(file)
      const { url } = yield* scopedRegistry({ key: pem, cert: pem, ca: readFileSync(caFile), requestCert: true })
      const trust = { "schema.registry.ssl.truststore.location": caFile }
      const list = (settings: Plain) => Effect.flatMap(connect(url, settings), (client) => client.subjects())
      assert.deepStrictEqual(yield* list({ ...trust, "schema.registry.ssl.keystore.location": file }), [])
      assert.strictEqual((yield* Effect.flip(list(trust)))._tag, "RegistryError")
      assert.include((yield* Effect.flip(list({}))).message, "check schema.registry.ssl.truststore.location")
    }))

  it.live("reads every page, also of a registry that ignores paging, and escapes names", () =>
    Effect.gen(function*() {
      const double = yield* scopedRegistry()
      const names = ["a/b.proto", "../..", "x y?z#%", "ü-value", "e"]
      for (const name of names) for (const n of [1, 2, 3]) double.add(name, avro(`V${n}`))
      double.pageSize = 2
      const client = yield* connect(double.url)
      assert.deepStrictEqual(yield* client.subjects(), names)
      for (const name of names) assert.deepStrictEqual(yield* client.versions(name), [1, 2, 3])
      double.intercept = () => ({ status: 200, body: names })
      assert.deepStrictEqual(yield* client.subjects("x"), ["x y?z#%"])
    }))

  it.live("bounds its concurrency, retries, and moves on to the next URL", () =>
    Effect.gen(function*() {
      const [first, second] = [yield* scopedRegistry(), yield* scopedRegistry()]
      first.intercept = () => "reset"
      second.add("a", avro("A"))
      const faults: Array<Reply> = [{ status: 429, headers: { "retry-after": "0" } }, { status: 429 }]
      second.intercept = () => faults.shift()
      const client = yield* connect([first.url, second.url])
      assert.isNotNull(yield* client.schemaById(1))
      yield* Effect.forEach(Array.from({ length: 100 }), () => client.schemaById(1), { concurrency: "unbounded" })
      assert.strictEqual(second.connections, MAX_CONCURRENT_REQUESTS)
      assert.lengthOf(first.requests, 1)
    }))

  it.live("sends nothing until Retry-After has passed", () =>
    Effect.gen(function*() {
      const double = yield* scopedRegistry()
      double.intercept = () => ({ status: 429, headers: { "retry-after": "120" } })
      const client = yield* connect(double.url)
      for (const id of [1, 2]) assert.include((yield* Effect.flip(client.schemaById(id))).message, "is rate-limiting")
      assert.lengthOf(double.requests, 1)
    }))

  it.live.each<[string, () => Reply | "hang", string, string]>([
    ["no response", () => "hang", "unavailable", "no response in 300 ms"],
    ["a server error", () => errorReply(50001, "store down"), "unavailable", "HTTP 500 (store down)"],
    ["wrong credentials", () => errorReply(401, "me:hunter2"), "denied", "check basic.auth"],
    ["a proxy's 404", () => ({ status: 404, body: "<html>" }), "rejected", "HTTP 404"],
    ["a body of another shape", () => ({ status: 200, body: { schema: 1 } }), "unavailable", "an unexpected body"],
    ["a huge body", () => ({ status: 200, body: " ".repeat(MAX_RESPONSE_BYTES + 1) }), "unavailable", "is larger than"]
  ])("reports %s", ([name, reply, kind, expected]) =>
    Effect.gen(function*() {
      const double = yield* scopedRegistry()
      double.intercept = reply
      const timeout = name === "no response" ? { "schema.registry.http.read.timeout.ms": 300 } : {}
      const client = yield* connect(double.url.replace("//", "//me:hunter2@"), timeout)
      const error = yield* Effect.flip(client.schemaById(1))
      assert.deepStrictEqual([error.kind, error.message.includes("hunter2")], [kind, false])
      assert.include(error.message, expected)
    }))

  it.live("rejects a URL that selects a context, whose subjects would all be ignored", () =>
    Effect.gen(function*() {
      const { config, lines } = yield* loadEast({ "schema.registry.url": "http://127.0.0.1:8081/contexts/.team" })
      assert.isNull(config)
      assert.include(lines.join(), "only the default context")
    }))

  it.live("does not follow a redirect", () =>
    Effect.gen(function*() {
      const [double, other] = [yield* scopedRegistry(), yield* scopedRegistry()]
      double.intercept = ({ path }) => ({ status: 307, headers: { location: other.url + path } })
      const client = yield* connect(double.url, { "bearer.auth.token": "t" })
      assert.include((yield* Effect.flip(client.subjects())).message, "a redirect")
      assert.isEmpty(other.requests)
    }))
})
