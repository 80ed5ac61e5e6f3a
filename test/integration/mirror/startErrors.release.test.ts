/** What is in the way at the start: each in one clear line, no stack, and the exit code of the contract. */
import { createServer as createHttpServer } from "node:http"
import { createServer, type Server } from "node:net"
import { afterAll, assert, beforeAll, describe, it } from "vitest"
import { createTopic } from "../../kit/admin.ts"
import { assertBothSay, endOfCheck, endOfRun } from "../../kit/failures.ts"
import { load, makeRecords } from "../../kit/loader.ts"
import { mirrorUntilCaughtUp } from "../../kit/mirror.ts"
import { type Config, mirrorConfig, startOnceover } from "../../kit/onceover.ts"
import { releasePorts, takePorts } from "../../kit/ports.ts"
import { sharedClusters, unique } from "../../kit/shared.ts"

const { source, target } = sharedClusters()
const topic = unique("errors")
/** Long enough for an answer, short enough for a test. */
const IMPATIENT = { "default.api.timeout.ms": 4_000, "request.timeout.ms": 3_000 }

beforeAll(async () => {
  await createTopic(source, topic)
  await load(source, makeRecords({ topic, count: 10 }))
})

/** An earlier test may have mirrored the topic. */
const newFlow = (): Config => ({ topics: [topic], "group.id": unique("g"), "on.already.mirrored": "continue" })

/** A flow between the shared clusters, with other settings for one of them. */
const withCluster = (end: "east" | "west", settings: Config, flow: Config = {}): Config => {
  const config = mirrorConfig(source, target, { ...newFlow(), ...flow })
  const clusters = config["clusters"] as Record<string, Config>
  return { ...config, clusters: { ...clusters, [end]: { ...clusters[end], ...IMPATIENT, ...settings } } }
}
const withFlow = (flow: Config, top: Config = {}): Config =>
  mirrorConfig(source, target, { ...newFlow(), ...flow }, top)

describe("check and run name the cause if a cluster is unusable:", () => {
  let nobody: number
  let http: Server
  let httpPort: number
  beforeAll(async () => {
    ;[nobody] = await takePorts(1) as [number]
    http = createHttpServer((_, answer) => answer.end("hello"))
    await new Promise<void>((resolve) => http.listen(0, "127.0.0.1", resolve))
    httpPort = (http.address() as { port: number }).port
  })
  afterAll(() => {
    http.close()
    releasePorts([nobody])
  })

  for (const end of ["east", "west"] as const) {
    it(`no broker listens at the bootstrap address of ${end}`, () =>
      assertBothSay(
        withCluster(end, { "bootstrap.servers": `127.0.0.1:${nobody}` }),
        new RegExp(`the (source|target) "${end}" cannot be used: 127\\.0\\.0\\.1:${nobody}: connection refused`)
      ))
  }

  it("the bootstrap host name does not resolve", () =>
    assertBothSay(
      withCluster("east", { "bootstrap.servers": "no-such-host.invalid:9092" }),
      /the source "east" cannot be used: .*no-such-host\.invalid/
    ))

  it("the bootstrap address is not a Kafka broker", () =>
    assertBothSay(
      withCluster("east", { "bootstrap.servers": `127.0.0.1:${httpPort}` }),
      /the source "east" cannot be used: 127\.0\.0\.1:\d+ .*(HTTP|Kafka)/
    ))

  it("the client uses TLS on a plaintext listener", () =>
    assertBothSay(withCluster("east", { "security.protocol": "SSL" }), /the source "east" cannot be used: .*TLS/))

  it("the client uses SASL on a listener without SASL", () =>
    assertBothSay(
      withCluster("west", {
        "security.protocol": "SASL_PLAINTEXT",
        "sasl.mechanism": "PLAIN",
        "sasl.username": "a",
        "sasl.password": "not-to-be-seen"
      }),
      /the target "west" cannot be used: .*the listener does not use SASL(?!.*not-to-be-seen)/
    ))
})

describe("a flow fails to start and names the cause if", () => {
  it("its group.id belongs to a group of the other type", async () => {
    for (const [first, second] of [["consumer", "share"], ["share", "consumer"]] as const) {
      const groupId = unique("taken")
      await mirrorUntilCaughtUp(source, target, { topics: [topic], "group.protocol": first, "group.id": groupId })
      await assertBothSay(
        withFlow({ "group.protocol": second, "group.id": groupId }),
        new RegExp(
          `group\\.id ${groupId}: a (classic|consumer|share) group of this name exists.* needs a ${second} group.*progress`
        )
      )
    }
  })

  it("the HTTP port is taken", async () => {
    const taken = createServer()
    await new Promise<void>((resolve) => taken.listen(0, "127.0.0.1", resolve))
    const { port } = taken.address() as { port: number }
    const { code, output, said } = await endOfRun(withFlow({}, { http: { listen: `127.0.0.1:${port}` } }))
    taken.close()
    assert.strictEqual(code, 1, output)
    assert.match(said.join("\n"), new RegExp(`^cannot listen on .*${port}: the port is in use.*http: \\{ listen`))
  })

  it("the dead-letter topic cannot be created", async () => {
    const letters = unique("letters")
    const { code, output, said } = await endOfRun(withFlow({
      "on.record.refused": "deadletter",
      "errors.deadletterqueue.topic.name": letters,
      "errors.deadletterqueue.topic.replication.factor": 3
    }))
    assert.strictEqual(code, 1, output)
    assert.strictEqual(said.length, 1, output)
    assert.match(
      said[0] as string,
      new RegExp(`could not create the dead-letter topic ${letters}: .*REPLICATION_FACTOR`)
    )
  })

  it("a transform's module does not exist", () =>
    assertBothSay(
      withFlow({ transforms: "own", "transforms.own.type": "module", "transforms.own.path": "./nowhere.js" }),
      /transform "own": .*nowhere\.js cannot be loaded/
    ))
})

describe("when exactly-once is unavailable", () => {
  const only = { "exactly.once.bindings": ["kip-1289"], "delivery.guarantee": "exactly-once" }

  it("exactly.once.fallback=fail stops check and run with each binding's reason", () =>
    assertBothSay(
      withFlow({ ...only, "exactly.once.fallback": "fail" }),
      /exactly-once is not available and exactly\.once\.fallback is fail: kip-1289: \S+/
    ))

  it("the fallback is reported by check, the log and /status, and shows in the metric", async () => {
    const config = withFlow({ ...only, "exactly.once.fallback": "at-least-once" })
    const words = /the effective guarantee would be at-least-once, not exactly-once: kip-1289: \S+/
    const checked = await endOfCheck(config)
    assert.strictEqual(checked.code, 0, checked.output)
    assert.match(checked.output, words)
    assert.match(checked.output, /guarantee +effective: at-least-once \(configured: exactly-once\)/)
    const { http: _, ...rest } = config as Record<string, unknown>
    const mirror = await startOnceover({ config: rest })
    try {
      await mirror.untilRunning()
      assert.match(
        mirror.logs().filter(({ level }) => level === 40).map(({ msg }) => msg).join("\n"),
        /exactly-once is configured, but the flow runs at-least-once: kip-1289: \S+/
      )
      const guarantee = (await mirror.status())?.flows[0]?.guarantee
      assert.deepInclude(guarantee, { wanted: "exactly-once", effective: "at-least-once" })
      assert.match(guarantee?.reasons.join("\n") ?? "", /^kip-1289: \S+ \S+/)
      const samples = (await mirror.metrics()).get("onceover_guarantee") ?? []
      assert.deepStrictEqual(
        samples.map(({ labels, value }) => [labels["wanted"], labels["effective"], labels["binding"], value]),
        [
          ["exactly-once", "at-least-once", "none", 1]
        ]
      )
    } finally {
      await mirror.dispose()
    }
  })
})
