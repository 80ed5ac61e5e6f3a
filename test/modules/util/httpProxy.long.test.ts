/** Every HTTP client, in a process of its own, because Node reads NODE_USE_ENV_PROXY only when it starts. */
import { once } from "node:events"
import { readFileSync, rmSync } from "node:fs"
import { createServer, request as forward, type RequestListener, type Server } from "node:http"
import { createServer as createTlsServer } from "node:https"
import { type AddressInfo, connect, type Socket } from "node:net"
import { afterAll, assert, describe, it, onTestFinished } from "vitest"
import { makeAuthority } from "../../kit/certificates.ts"
import { runCli } from "../../kit/cli.ts"
import { makeWorkFolder } from "../../kit/paths.ts"
import { status } from "../../kit/statusDocuments.ts"

const CLIENTS = ["oauth", "sts", "registry", "otlp", "status"]
const ENABLED = { NODE_USE_ENV_PROXY: "1" }

const folder = makeWorkFolder("proxy")
afterAll(() => rmSync(folder, { recursive: true }))
const authority = makeAuthority(folder, "ca")
const pem = readFileSync(authority.issue({ name: "server", subjectAltName: "IP:127.0.0.1" }).file)

const RESPONSES: Readonly<Record<string, string>> = {
  oauth: JSON.stringify({ access_token: "token" }),
  sts:
    "<AssumeRoleResponse><AssumeRoleResult><Credentials><AccessKeyId>id</AccessKeyId><SecretAccessKey>secret</SecretAccessKey>" +
    "</Credentials></AssumeRoleResult></AssumeRoleResponse>",
  status: JSON.stringify(status())
}

const listen = async (server: Server): Promise<number> => {
  const sockets = new Set<Socket>()
  server.on("connection", (socket) => sockets.add(socket.on("error", () => {})))
  onTestFinished(() => {
    for (const socket of sockets) socket.destroy()
    server.close()
  })
  await once(server.listen(0, "127.0.0.1"), "listening")
  return (server.address() as AddressInfo).port
}

interface Setup {
  readonly scheme?: "http" | "https"
  readonly env: Readonly<Record<string, string>>
  readonly tunnel?: "open" | "deny" | "ignore"
  readonly clients?: ReadonlyArray<string>
}

const runClients = async ({ clients = CLIENTS, env, scheme = "https", tunnel = "open" }: Setup) => {
  /** The local ports of the proxy's connections to the server. */
  const proxyPorts = new Set<number | undefined>()
  const routes: Record<string, string> = {}
  const respond: RequestListener = ({ socket, url = "" }, response) => {
    const client = url.split("/")[1] ?? ""
    routes[client] = proxyPorts.has(socket.remotePort) ? "proxy" : "direct"
    response.end(RESPONSES[client] ?? "")
  }
  const port = await listen(
    scheme === "https" ? createTlsServer({ key: pem, cert: pem }, respond) : createServer(respond)
  )
  // The proxy connects only to that server, whatever a request names.
  const connectToServer = (): Socket => {
    const socket = connect(port, "127.0.0.1", () => proxyPorts.add(socket.localPort)).on("error", () => {})
    return socket
  }
  const proxy = createServer((request, response) => {
    const { headers, method, url = "" } = request
    const options = { headers, method, path: new URL(url).pathname, createConnection: connectToServer }
    request.pipe(forward(options, (reply) => reply.pipe(response)))
  }).on("connect", (_, socket) => {
    if (tunnel === "deny") socket.end("HTTP/1.1 407 Proxy Authentication Required\r\n\r\n")
    if (tunnel !== "open") return
    socket.write("HTTP/1.1 200 OK\r\n\r\n")
    socket.pipe(connectToServer()).pipe(socket)
  })
  const url = `${scheme}://127.0.0.1:${port}`
  const { code, err, out } = await runCli([url, tunnel === "ignore" ? "200" : "30000", ...clients], {
    script: "test/fixtures/httpClients.ts",
    env: {
      [`${scheme.toUpperCase()}_PROXY`]: `http://me:hunter2@127.0.0.1:${await listen(proxy)}`,
      NODE_EXTRA_CA_CERTS: authority.caFile,
      AWS_ENDPOINT_URL_STS: `${url}/sts`,
      AWS_EC2_METADATA_DISABLED: "true",
      OTEL_EXPORTER_OTLP_ENDPOINT: `${url}/otlp`,
      ...env
    }
  })
  assert.strictEqual(code, 0, err)
  assert.notInclude(out + err, "hunter2")
  return { routes, lines: out.trimEnd().split("\n") }
}

describe("every HTTP client", () => {
  it.each<[string, Setup, string]>([
    ["uses HTTPS_PROXY", { env: ENABLED }, "proxy"],
    ["uses HTTP_PROXY", { scheme: "http", env: ENABLED }, "proxy"],
    ["honours the manual's NO_PROXY", { env: { ...ENABLED, NO_PROXY: "127.0.0.1,localhost,.internal" } }, "direct"],
    ["ignores the proxy without NODE_USE_ENV_PROXY", { env: {} }, "direct"]
  ])("%s", async (_, setup, route) => {
    const { lines, routes } = await runClients(setup)
    assert.deepStrictEqual(lines, CLIENTS.map((client) => `${client}: ok`))
    assert.deepStrictEqual(routes, Object.fromEntries(CLIENTS.map((client) => [client, route])))
  })

  it("names a proxy that denies the tunnel", async () => {
    const { lines } = await runClients({ env: ENABLED, tunnel: "deny", clients: ["oauth", "sts", "registry"] })
    assert.deepStrictEqual(lines.filter((line) => !line.includes("the proxy denied the tunnel with HTTP 407")), [])
  })

  it("stops waiting for a proxy that does not respond", async () => {
    const { lines } = await runClients({ env: ENABLED, tunnel: "ignore", clients: ["oauth", "registry"] })
    assert.match(lines.join("\n"), /^oauth: .*(the proxy did not open|ABORT_ERR).*\nregistry: .*is unavailable/)
  })
})
