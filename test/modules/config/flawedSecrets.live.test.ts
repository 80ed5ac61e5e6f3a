/** A secret's file that is empty or has a blank line. test/modules/kafka/wire/security/sasl.live.test.ts has the logins to a broker. */
import { assert, it } from "@effect/vitest"
import { Effect } from "effect"
import { rmSync, writeFileSync } from "node:fs"
import { join } from "node:path"
import { onTestFinished } from "vitest"
import { parseSasl } from "../../../src/kafka/wire/security/saslSettings.ts"
import { openRegistry } from "../../../src/sync/schemas/open.ts"
import { makeAuthority, toPkcs12 } from "../../kit/certificates.ts"
import { CLUSTERS, loadFlow, type Plain } from "../../kit/configFile.ts"
import { makeWorkFolder } from "../../kit/paths.ts"
import { errorReply } from "../../kit/registry.ts"
import { scopedRegistry } from "../sync/schemas/registries.ts"

const writeSecret = (content: string) => {
  const folder = makeWorkFolder("secret")
  onTestFinished(() => rmSync(folder, { recursive: true }))
  writeFileSync(join(folder, "password"), content)
  return { folder, reference: `\${directory:${folder}:password}` }
}

const loadEast = (settings: Plain) =>
  loadFlow({}, { clusters: { ...CLUSTERS, east: { ...CLUSTERS.east, ...settings } } })

const loadConfig = (settings: Plain) =>
  Effect.map(loadEast(settings), ({ config, lines }) => config ?? assert.fail(lines.join("\n")))

/** Stands for a registry and for a token endpoint. */
const startRejecting = Effect.tap(scopedRegistry(), (registry) =>
  Effect.sync(() => {
    registry.intercept = () => errorReply(401, "Unauthorized")
  }))

it.live.each([
  ["", "the password is empty"],
  ["hunter2\n\n", "the password contains a line break"],
  ["hunter2\n", "bearer.auth.*$"]
])("a registry's 401 explains a password file with %j", ([content = "", expected = ""]) =>
  Effect.gen(function*() {
    const config = yield* loadConfig({
      "schema.registry.url": (yield* startRejecting).url,
      "basic.auth.user.info": `me:${writeSecret(content).reference}`
    })
    const { message } = yield* Effect.flip((yield* openRegistry(config, "east")).mode(null))
    assert.include(`${message}$`, expected)
    assert.notInclude(message, "hunter2")
  }))

it.live("a token endpoint's 401 explains a client secret with a blank line", () =>
  Effect.gen(function*() {
    const { url } = yield* startRejecting
    const { reference } = writeSecret("hunter2\n\n")
    const config = yield* loadConfig({
      "security.protocol": "SASL_PLAINTEXT",
      "sasl.mechanism": "OAUTHBEARER",
      "sasl.oauthbearer.token.endpoint.url": url,
      "sasl.oauthbearer.client.id": "me",
      "sasl.oauthbearer.client.secret": reference,
      "schema.registry.url": url,
      "bearer.auth.issuer.endpoint.url": url,
      "bearer.auth.client.id": "me",
      "bearer.auth.client.secret": reference
    })
    const sasl = parseSasl(config.clusters.get("east")?.settings ?? {})
    if (sasl.mechanism !== "OAUTHBEARER") return assert.fail(sasl.mechanism)
    const messages = [
      yield* Effect.promise(() => sasl.token().then(() => "", (error: Error) => error.message)),
      (yield* Effect.flip((yield* openRegistry(config, "east")).mode(null))).message
    ]
    for (const message of messages) {
      assert.include(message, "the client secret contains a line break")
      assert.notInclude(message, "hunter2")
    }
  }))

it.live("a key store that does not open explains a password with a blank line", () =>
  Effect.gen(function*() {
    const { folder, reference } = writeSecret("hunter2\n\n")
    const { lines } = yield* loadEast({
      "security.protocol": "SSL",
      "ssl.keystore.location": toPkcs12(makeAuthority(folder, "ca").issue({ name: "client" }), "hunter2"),
      "ssl.keystore.password": reference
    })
    assert.match(lines.join("\n"), /ssl\.keystore\.password.*the value contains a line break/)
    assert.notInclude(lines.join("\n"), "hunter2")
  }))
