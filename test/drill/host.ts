/** What a process gets from its machine: connections, schema registries, files, a log and an HTTP port. hooks.ts puts these functions in place of the product's. */
import { Context, Effect, Fiber } from "effect"
import { pino } from "pino"
import type * as Logging from "../../src/cli/logging.ts"
import type { RegistryConnection } from "../../src/config/registrySettings.ts"
import type { HttpOptions } from "../../src/metrics/http.ts"
import type * as Pool from "../../src/kafka/wire/client/brokerPool.ts"
import type { SendRequest } from "../../src/sync/schemas/http.ts"
import type { RegistryDouble } from "../kit/registry.ts"

export class Host extends Context.Service<Host, {
  readonly name: string
  readonly openPool: typeof Pool.makeBrokerPool
  /** By host name. */
  readonly registries: Readonly<Record<string, RegistryDouble>>
  readonly files: Map<string, string>
  readonly log: (message: string) => void
  readonly serve: (status: HttpOptions["status"]) => void
}>()("drill/Host") {}

export const makeBrokerPool = (...args: Parameters<typeof Pool.makeBrokerPool>) =>
  Host.use((host) => host.openPool(...args))

export { classicMembership } from "./classicMember.ts"

/** The product loads the add-on before it joins a classic group. The drill's member does not need it. */
export const librdkafka = () => null

const REGISTRY_DELAY_MS = 2

const passAsJson = (body: unknown): unknown => body === undefined ? undefined : JSON.parse(JSON.stringify(body))

export const openTransport = (_name: string, { endpoints }: RegistryConnection) =>
  Host.useSync(({ registries }): SendRequest => ({ body, method, path }) =>
    Effect.map(Effect.sleep(REGISTRY_DELAY_MS), () => {
      const reply = registries[new URL(endpoints[0]!.url).hostname]!.respond(method, path, passAsJson(body))
      return { status: reply.status, body: passAsJson(reply.body), retryAfter: undefined }
    })
  )

export const readText = (path: string) =>
  Host.use(({ files }) => {
    const text = files.get(path)
    return text === undefined ? Effect.fail("there is no such file") : Effect.succeed(text)
  })

export const createFile = (path: string, text?: string) =>
  Host.use(({ files }) => text === undefined ? Effect.void : Effect.sync(() => void files.set(path, text)))

export const makePino: typeof Logging.makePino = ({ level }) => {
  const { log } = Context.getUnsafe(Fiber.getCurrent()!.context, Host)
  return pino(
    { level, base: null, timestamp: false },
    { write: (line) => log((JSON.parse(line) as { readonly msg: string }).msg) }
  )
}

export const claimInstance = (_flow: string, configured: string | null) =>
  Host.use(({ name }) => Effect.succeed(configured ?? name))

export const serveHttp = ({ port, status }: HttpOptions) =>
  Host.use(({ name, serve }) => {
    serve(status)
    return Effect.succeed({ host: name, port, url: `http://${name}:${port}` })
  })

export const registerProcessMetrics = () => Effect.void

/** The original counts bytes across all processes, so one seed would affect the next. */
export const yieldIfDue = (): undefined => undefined
