import { assert, describe, it } from "@effect/vitest"
import { Effect } from "effect"
import { mkdtempSync, rmSync, writeFileSync } from "node:fs"
import { createServer, type IncomingMessage, type Server, type ServerResponse } from "node:http"
import { tmpdir } from "node:os"
import { join } from "node:path"
import { pathToFileURL } from "node:url"
import { vi } from "vitest"
import { ConnectionError } from "../../../../../src/kafka/wire/errors.ts"
import {
  cacheToken,
  type Token,
  tokenEndpoint,
  tokenFile,
  unsecuredToken
} from "../../../../../src/kafka/wire/security/oauth.ts"

const endpoint = (answer: (request: IncomingMessage, response: ServerResponse, body: string) => void) =>
  Effect.map(
    Effect.acquireRelease(
      Effect.promise(() =>
        new Promise<Server>((resolve) => {
          const server = createServer((request, response) => {
            let body = ""
            request.on("data", (chunk: Buffer) => (body += chunk.toString("utf8")))
            request.on("end", () => answer(request, response, body))
          }).listen(0, "127.0.0.1", () => resolve(server))
        })
      ),
      (server) =>
        Effect.sync(() => {
          server.closeAllConnections()
          server.close()
        })
    ),
    (server) => ({
      url: new URL(`http://127.0.0.1:${(server.address() as { port: number }).port}/token`),
      buildRequest: () => ({
        form: { grant_type: "client_credentials", scope: "read write" },
        basicAuth: "me:hunter2",
        tls: {}
      }),
      timeoutMs: 30_000
    })
  )

const failure = (source: () => Promise<unknown>) =>
  Effect.promise(() =>
    source().then(() => assert.fail("it succeeded"), (error: unknown) => {
      if (!(error instanceof ConnectionError)) throw error
      assert.notInclude(error.message, "hunter2")
      return error
    })
  )

const json = (response: ServerResponse, value: unknown) => response.writeHead(200).end(JSON.stringify(value))

describe("OAuth tokens", () => {
  it.live("are requested as in RFC 6749, with client id, secret and scope", () =>
    Effect.scoped(Effect.gen(function*() {
      const seen: Array<string | undefined> = []
      const options = yield* endpoint((request, response, body) => {
        seen.push(request.method, request.headers.authorization, request.headers["content-type"], body)
        json(response, { access_token: "opaque", expires_in: 100 })
      })
      const token = yield* Effect.promise(tokenEndpoint(options))
      assert.deepStrictEqual(token, { text: "opaque", freshMs: 80_000 })
      assert.deepStrictEqual(seen, [
        "POST",
        `Basic ${Buffer.from("me:hunter2").toString("base64")}`,
        "application/x-www-form-urlencoded",
        "grant_type=client_credentials&scope=read+write"
      ])
    })))

  it.live("fail authentication if the endpoint rejects the client, but are retriable if it is failing or overloaded", () =>
    Effect.scoped(Effect.gen(function*() {
      let status = 401
      const options = yield* endpoint((_, response) => response.writeHead(status).end("{}"))
      assert.strictEqual((yield* failure(tokenEndpoint(options))).kind, "authentication")
      for (status of [503, 408, 429]) {
        const error = yield* failure(tokenEndpoint(options))
        assert.strictEqual(error.kind, "refused")
        assert.include(error.message, `returned HTTP ${status}`)
      }
    })))

  it.live("fail with the endpoint's reason, unless that repeats the secret", () =>
    Effect.scoped(Effect.gen(function*() {
      let reason = { error: "invalid_scope", error_description: "No such scope:\nwrite" }
      const options = yield* endpoint((_, response) => response.writeHead(400).end(JSON.stringify(reason)))
      assert.match(
        (yield* failure(tokenEndpoint(options))).message,
        /HTTP 400 \(invalid_scope: No such scope:.+write\); check sasl\.oauthbearer\.scope/
      )
      reason = { error: "invalid_client", error_description: "hunter2 is wrong" }
      assert.include((yield* failure(tokenEndpoint(options))).message, "HTTP 400 (invalid_client);")
    })))

  it.live("are the id_token if the response has no access_token", () =>
    Effect.scoped(Effect.gen(function*() {
      for (const [body, expected] of [[{}, "identity"], [{ access_token: "access" }, "access"]] as const) {
        const options = yield* endpoint((_, response) => json(response, { ...body, id_token: "identity" }))
        assert.strictEqual((yield* Effect.promise(tokenEndpoint(options))).text, expected)
      }
    })))

  it.live("fail if the response is not JSON, has no access_token, is null or is endless", () =>
    Effect.scoped(Effect.gen(function*() {
      for (const body of ["<html>", "{}", "null", `{"access_token":7}`, "x".repeat(2_000_000)]) {
        const options = yield* endpoint((_, response) => response.writeHead(200).end(body))
        assert.include((yield* failure(tokenEndpoint(options))).message, "the response")
      }
    })))

  it.live("fail if the endpoint never responds or is unreachable", () =>
    Effect.scoped(Effect.gen(function*() {
      const options = yield* endpoint(() => undefined)
      assert.strictEqual((yield* failure(tokenEndpoint({ ...options, timeoutMs: 50 }))).kind, "timeout")
      const gone = yield* Effect.scoped(endpoint(() => undefined))
      assert.strictEqual((yield* failure(tokenEndpoint(gone))).kind, "refused")
    })))

  it.live("are cached, shared by concurrent callers, and requested again after a failure", () =>
    Effect.gen(function*() {
      let asked = 0
      const answers: ReadonlyArray<Token | Error> = [new Error("down"), { text: "a", freshMs: 1e9 }]
      const token = cacheToken(() => {
        const answer = answers[asked++] as Token | Error
        return answer instanceof Error ? Promise.reject(answer) : Promise.resolve(answer)
      })
      yield* Effect.promise(() => token().then(() => assert.fail("it succeeded"), () => undefined))
      const tokens = yield* Effect.promise(() => Promise.all([token(), token(), token()]))
      assert.deepStrictEqual([...tokens, yield* Effect.promise(token)].map(({ text }) => text), ["a", "a", "a", "a"])
      assert.strictEqual(asked, 2)
    }))

  it.live("are replaced when they are due for refresh", () =>
    Effect.gen(function*() {
      let asked = 0
      const token = cacheToken(async () => ({ text: String(++asked), freshMs: 0 }))
      assert.strictEqual((yield* Effect.promise(token)).text, "1")
      assert.strictEqual((yield* Effect.promise(token)).text, "2")
    }))

  it.each<[string, () => Promise<Token>]>([
    ["fails", () => Promise.reject(new Error("HTTP 503"))],
    ["is slow", () => new Promise((_, reject) => setTimeout(() => reject(new Error("HTTP 503")), 10_000))]
  ])("are used until they expire while the refresh %s, and replaced once it works", async (_, failing) => {
    vi.useFakeTimers()
    try {
      const issue = (text: string) => () => Promise.resolve({ text, freshMs: 240_000 })
      let source: () => Promise<Token> = issue("old")
      const token = cacheToken(() => source())
      const logIn = async (afterMs: number) => {
        await vi.advanceTimersByTimeAsync(afterMs)
        const result = token().then(({ text }) => text, ({ message }: Error) => message)
        await vi.advanceTimersByTimeAsync(10_000)
        return result
      }
      assert.strictEqual(await logIn(0), "old")
      source = failing
      assert.strictEqual(await logIn(250_000), "old", "40 seconds are left")
      assert.strictEqual(await logIn(29_000), "HTTP 503", "one second is left")
      source = issue("new")
      assert.strictEqual(await logIn(0), "new")
      source = issue("newer")
      assert.strictEqual(await logIn(250_000), "newer")
    } finally {
      vi.useRealTimers()
    }
  })

  it.live("use the lifetime in their own exp claim", () =>
    Effect.scoped(Effect.gen(function*() {
      const own = yield* Effect.promise(unsecuredToken({ sub: "a" }, 50))
      assert.strictEqual(own.freshMs, 40_000)
      const options = yield* endpoint((_, response) => json(response, { access_token: own.text, expires_in: 9_999 }))
      const token = yield* Effect.promise(tokenEndpoint(options))
      assert.isAtMost(token.freshMs, 40_000)
    })))

  it.live("can be read from a file that another process updates", () =>
    Effect.gen(function*() {
      const folder = mkdtempSync(join(tmpdir(), "onceover-token-"))
      const path = join(folder, "token")
      const read = tokenFile(pathToFileURL(path))
      assert.include((yield* failure(read)).message, "ENOENT")
      writeFileSync(path, "abc\n")
      assert.deepStrictEqual(yield* Effect.promise(read), { text: "abc", freshMs: 0 })
      writeFileSync(path, "")
      assert.deepInclude(yield* failure(read), { kind: "refused" }, "a half-written file is retried")
      rmSync(folder, { recursive: true })
      assert.deepInclude(yield* failure(read), { kind: "refused" }, "a file that is being replaced is retried")
    }))
})
