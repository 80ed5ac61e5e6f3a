/** Checks that span several settings or several flows. */
import { assert, describe, it } from "@effect/vitest"
import { Effect } from "effect"
import { CLUSTERS, flowOf, load, loadFlow, minimal, type Plain } from "../../kit/configFile.ts"

const refused = (value: unknown, line: string) =>
  Effect.gen(function*() {
    assert.deepStrictEqual((yield* load(value)).lines, [line])
  })
const flows = (...list: ReadonlyArray<Plain>): Plain => minimal({ flows: list })

describe("clusters and flows", () => {
  it.effect("rejects a flow whose source or target is not defined", () =>
    refused(
      minimal({}, { source: "eest" }),
      "flows[0].source is \"eest\", which is not under clusters; allowed: east, west; did you mean \"east\"?"
    ))

  it.effect("rejects a flow whose target is its source", () =>
    refused(
      minimal({}, { target: "east" }),
      "flows[0].target is \"east\", the source of the same flow; source and target must differ"
    ))

  it.effect("reports a missing bootstrap.servers together with other problems", () =>
    Effect.gen(function*() {
      const { lines } = yield* load(minimal({ clusters: { ...CLUSTERS, x: { "client.idd": "y" } } }))
      assert.deepStrictEqual(lines, [
        "clusters.x.bootstrap.servers is missing; allowed: host:port, several with commas between them",
        "clusters.x.client.idd is not a Kafka client setting; did you mean \"client.id\"?"
      ])
    }))

  it.effect("rejects an invalid address before connecting", () =>
    Effect.gen(function*() {
      const { lines } = yield* load(minimal({ clusters: { ...CLUSTERS, x: { "bootstrap.servers": "a:b" } } }))
      assert.lengthOf(lines, 1)
      assert.match(
        lines[0] ?? "",
        /^clusters\.x\.bootstrap\.servers is "a:b"; allowed: a comma-separated list of host:port/
      )
    }))

  it.effect("reports a missing certificate file, in a cluster and in an override", () =>
    Effect.gen(function*() {
      const tls = { "security.protocol": "SSL", "ssl.ca.location": "/no/such/ca.pem" }
      const cluster = yield* load(minimal({ clusters: { ...CLUSTERS, x: { "bootstrap.servers": "a:1", ...tls } } }))
      assert.match(cluster.lines.join("\n"), /^clusters\.x\.ssl\.ca\.location is "[^\n]*no\/such\/ca\.pem[^\n]*$/)
      const override = yield* loadFlow({
        "producer.override.security.protocol": "SSL",
        "producer.override.ssl.ca.location": "/no/such/ca.pem"
      })
      assert.match(override.lines.join("\n"), /^flows\[0\]\.producer\.override\.ssl\.ca\.location is [^\n]*$/)
    }))

  it.effect("requires clusters and flows", () =>
    Effect.gen(function*() {
      assert.deepStrictEqual((yield* load({})).lines, [
        "clusters is missing; allowed: a map of aliases to Kafka client settings",
        "flows is missing; allowed: a list of flows, each a map with source and target"
      ])
      assert.deepStrictEqual((yield* load({ clusters: CLUSTERS, flows: [] })).lines, [
        "flows is an empty list; allowed: a list of flows, each a map with source and target"
      ])
    }))

  it.effect("requires source and target", () =>
    Effect.gen(function*() {
      assert.deepStrictEqual((yield* load(flows({}))).lines, [
        "flows[0].source is missing; allowed: an alias defined under clusters",
        "flows[0].target is missing; allowed: an alias defined under clusters"
      ])
    }))
})

describe("between flows", () => {
  it.effect("requires unique names, including default names", () =>
    Effect.gen(function*() {
      const { lines } = yield* load(
        flows({ source: "east", target: "west" }, { source: "east", target: "west", "group.id": "other" })
      )
      assert.deepStrictEqual(lines, [
        "flows[1].name is not set, and its default is \"east->west\", the name of flows[0] too; flow names must be unique"
      ])
    }))

  it.effect("rejects two flows with one group on one source, even through different aliases", () =>
    Effect.gen(function*() {
      const twin = yield* load(
        flows({ name: "a", source: "east", target: "west" }, { name: "b", source: "east", target: "west" })
      )
      assert.deepStrictEqual(twin.lines, [
        "flows[1].group.id is not set, and its default is \"onceover-east-to-west\", the group of flows[0] on the same source; each flow would miss the records that the other consumes"
      ])
      const aliased = yield* load({
        clusters: { ...CLUSTERS, again: CLUSTERS.east },
        flows: [
          { source: "east", target: "west", "group.id": "g" },
          { source: "again", target: "west", "group.id": "g" }
        ]
      })
      assert.deepStrictEqual(aliased.lines, [
        "flows[1].group.id is \"g\", the group of flows[0] on the same source; each flow would miss the records that the other consumes"
      ])
    }))

  it.effect("allows a repeated group id in a disabled flow or on another source", () =>
    Effect.gen(function*() {
      const { config } = yield* load(flows(
        { name: "a", source: "east", target: "west", "group.id": "g" },
        { name: "b", source: "east", target: "west", "group.id": "g", enabled: false },
        { name: "c", source: "west", target: "east", "group.id": "g" }
      ))
      assert.lengthOf(config?.flows ?? [], 3)
    }))
})

describe("between settings of a flow", () => {
  it.effect("implicit acknowledgement needs at-least-once", () =>
    Effect.gen(function*() {
      yield* refused(
        minimal({}, { "share.acknowledgement.mode": "implicit" }),
        "flows[0].share.acknowledgement.mode is \"implicit\", which acknowledges records before the target has confirmed them; it needs delivery.guarantee: at-least-once; allowed: explicit"
      )
      const flow = flowOf(
        yield* loadFlow({ "share.acknowledgement.mode": "implicit", "delivery.guarantee": "at-least-once" })
      )
      assert.strictEqual(flow.shareAcknowledgementMode, "implicit")
    }))

  it.effect("read_uncommitted needs at-least-once", () =>
    Effect.gen(function*() {
      yield* refused(
        minimal({}, { "consumer.override.isolation.level": "read_uncommitted" }),
        "flows[0].consumer.override.isolation.level is \"read_uncommitted\", which mirrors aborted records; it needs delivery.guarantee: at-least-once; allowed: read_committed"
      )
      const flow = flowOf(
        yield* loadFlow({
          "consumer.override.isolation.level": "read_uncommitted",
          "delivery.guarantee": "at-least-once"
        })
      )
      assert.strictEqual(flow.isolationLevel, "read_uncommitted")
    }))

  it.effect("rejects producer settings that would break the guarantee", () =>
    Effect.gen(function*() {
      yield* refused(
        minimal({}, { "producer.override.acks": 1 }),
        "flows[0].producer.override.acks is 1; allowed: all, -1"
      )
      yield* refused(
        minimal({}, { "producer.override.enable.idempotence": false }),
        "flows[0].producer.override.enable.idempotence is false; allowed: true"
      )
      yield* refused(
        minimal({}, { "producer.override.transactional.id": "x" }),
        "flows[0].producer.override.transactional.id is set by onceover: the delivery guarantee depends on it"
      )
    }))

  it.effect("rejects mapping two topics to one", () =>
    refused(
      minimal({}, { "topic.mapping": { a: "x", b: "y", c: "x" } }),
      "flows[0].topic.mapping.c is \"x\", which is already the target of \"a\"; topic.mapping cannot merge topics. To merge them, rename them with a RegexRouter transform instead (docs/reference/transforms.md#routing)"
    ))

  describe("topic mappings of two flows", () => {
    const mapping = (name: string, topic: string, more: Plain = {}): Plain => ({
      name,
      source: "east",
      target: "west",
      "group.id": name,
      topics: [topic],
      "topic.mapping": { [topic]: "all" },
      ...more
    })
    const a = mapping("a", "orders")

    it.effect("are rejected if they merge two topics", () =>
      refused(
        flows(a, mapping("b", "payments")),
        "flows[1].topic.mapping.payments is \"all\", which is already the target of \"orders\" in flows[0]; topic.mapping cannot merge topics. To merge them, rename them with a RegexRouter transform instead (docs/reference/transforms.md#routing)"
      ))

    it.effect("are accepted if the topics may stay separate, or are the same topic", () =>
      Effect.gen(function*() {
        const clusters = { ...CLUSTERS, north: { "bootstrap.servers": "north:9092" } }
        const route = {
          transforms: "r",
          "transforms.r.type": "RegexRouter",
          "transforms.r.regex": "all",
          "transforms.r.replacement": "b"
        }
        for (
          const b of [
            mapping("b", "payments", { enabled: false }),
            mapping("b", "payments", { target: "north" }),
            mapping("b", "payments", { topics: ["other"] }),
            mapping("b", "payments", { "topics.exclude": ["pay.*"] }),
            mapping("b", "payments", route),
            mapping("b", "orders")
          ]
        ) {
          assert.deepStrictEqual((yield* load(minimal({ clusters, flows: [a, b] }))).lines, [])
        }
      }))
  })

  it.effect("requires a dead-letter topic for deadletter, and rejects an unused one", () =>
    Effect.gen(function*() {
      const topic = "errors.deadletterqueue.topic.name"
      yield* refused(
        minimal({}, { "on.record.refused": "deadletter" }),
        `flows[0].on.record.refused is "deadletter" but ${topic} is not set`
      )
      yield* refused(
        minimal({}, { "errors.deadletterqueue.context.headers.enable": true }),
        `flows[0].errors.deadletterqueue.context.headers.enable has no effect: ${topic} is not set`
      )
      yield* refused(
        minimal({}, { [topic]: "dead" }),
        `flows[0].${topic} is never used: the flow has no transforms that could fail, and on.record.refused is not deadletter`
      )
      const flow = flowOf(
        yield* loadFlow({
          [topic]: "dead",
          "on.record.refused": "deadletter",
          "errors.deadletterqueue.context.headers.enable": true
        })
      )
      assert.deepStrictEqual(flow.deadLetter, {
        topic: "dead",
        content: "record",
        contextHeaders: true,
        replicationFactor: -1
      })
    }))

  it.effect("warns about settings that have no effect in the flow's mode", () =>
    Effect.gen(function*() {
      const { config } = yield* loadFlow({ "group.protocol": "consumer", "share.acknowledgement.mode": "implicit" })
      assert.deepStrictEqual(config?.warnings, [
        "flows[0].share.acknowledgement.mode has no effect: group.protocol is consumer"
      ])
    }))
})

describe("shutdown.timeout.ms", () => {
  it.effect("of a flow overrides the top level, and the process uses the longest of the enabled flows", () =>
    Effect.gen(function*() {
      const { config } = yield* load(minimal({
        "shutdown.timeout.ms": 5_000,
        flows: [
          { source: "east", target: "west" },
          { source: "west", target: "east", "shutdown.timeout.ms": 9_000 },
          { name: "off", source: "west", target: "east", "shutdown.timeout.ms": 90_000, enabled: false }
        ]
      }))
      assert.deepStrictEqual(config?.flows.map((f) => f.shutdownTimeoutMs), [5_000, 9_000, 90_000])
      assert.strictEqual(config?.shutdownTimeoutMs, 9_000)
    }))
})
