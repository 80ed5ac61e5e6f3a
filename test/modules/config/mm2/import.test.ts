/** How each line of a MirrorMaker 2 file is imported, ignored or rejected. */
import { assert, describe, it } from "@effect/vitest"
import { parse } from "yaml"
import { flowSettings } from "../../../../src/config/flowSettings.ts"
import { renderYaml } from "../../../../src/config/mm2/yaml.ts"
import { BASE, importLines, importText } from "../../../kit/mm2File.ts"

const MIRROR = "org.apache.kafka.connect.mirror"

/** Lines added to the base file, and the resulting settings of flow east->west. */
const FLOW: ReadonlyArray<readonly [lines: ReadonlyArray<string>, flow: Readonly<Record<string, unknown>>]> = [
  [["topics = a.*, b"], { topics: ["a.*", "b"] }],
  [["topics = a", "east->west.topics = b"], { topics: ["b"] }],
  [["topics = x(a,b)y"], { topics: ["x(a|b)y"] }],
  [["topics = x{1,2}"], { topics: ["x{1,2}"] }],
  // MirrorMaker joins the parts with "|", so (?i) applies to the later parts only.
  [["topics = a, (?i)b, c"], { topics: ["a", "(?i)b", "(?i)c"] }],
  [["topics.exclude ="], { "topics.exclude": [] }],
  [["topics.blacklist = tmp.*"], { "topics.exclude": ["tmp.*"] }],
  [["topics.blacklist = tmp.*", "topics.exclude = other"], { "topics.exclude": ["other"] }],
  [["groups.exclude = new", "groups.blacklist = old"], { "groups.exclude": ["new"] }],
  [["config.properties.exclude = new", "config.properties.blacklist = old"], { "config.properties.exclude": ["new"] }],
  [["source.cluster.alias = site", "east->west.target.cluster.alias = dr"], {
    "source.cluster.alias": "site",
    "target.cluster.alias": "dr"
  }],
  [["sync.topic.acls.interval.seconds = -1", "sync.topic.acls.enabled = true"], { "sync.topic.acls.enabled": "false" }],
  [["refresh.topics.interval.seconds = -1"], { "refresh.topics.interval.seconds": "86400" }],
  [["west.producer.client.id = mirror"], { "producer.override.client.id": "mirror" }],
  [["topic.mapping.a.v1 = b", "topic.mapping.c = d", "east->west.topic.mapping.c = e"], {
    "topic.mapping": { "a.v1": "b", c: "e" }
  }],
  [["name = mirror", "west->east.enabled = false"], {}],
  [["config.properties.exclude = retention\\\\.ms"], { "config.properties.exclude": ["retention\\.ms"] }],
  [["tasks.max = 4", "replication.factor = -1"], { "tasks.max": "4", "replication.factor": "-1" }],
  [["replication.policy.class = " + MIRROR + ".IdentityReplicationPolicy"], { "replication.policy": "identity" }],
  [["replication.policy.class = IdentityReplicationPolicy"], { "replication.policy": "identity" }],
  [["replication.policy.class = " + MIRROR + ".DefaultReplicationPolicy", "replication.policy.separator = _"], {
    "replication.policy": "default",
    "replication.policy.separator": "_"
  }],
  [["refresh.topics.interval.seconds = 1000000"], { "refresh.topics.interval.seconds": "86400" }],
  [["refresh.topics.interval.seconds = 30", "refresh.topics.enabled = false"], {
    "refresh.topics.interval.seconds": "86400"
  }],
  [["refresh.groups.interval.seconds = 30", "refresh.groups.enabled = false"], {
    "refresh.groups.interval.seconds": "86400"
  }],
  [["emit.checkpoints.interval.seconds = 0", "replication.policy.internal.topic.separator.enabled = false"], {
    "emit.checkpoints.interval.seconds": "1",
    "replication.policy.internal.topic.separator.enabled": "false"
  }],
  [["west.exactly.once.source.support = enabled"], { "delivery.guarantee": "exactly-once" }],
  [["west.exactly.once.source.support = disabled"], { "delivery.guarantee": "at-least-once" }],
  [["east.exactly.once.source.support = disabled"], {}],
  [["east->west.exactly.once.support = required"], {
    "delivery.guarantee": "exactly-once",
    "exactly.once.fallback": "fail"
  }],
  [["east.consumer.fetch.max.bytes = 1", "east->west.consumer.fetch.max.bytes = 2"], {
    "consumer.override.fetch.max.bytes": "1"
  }],
  [["east.consumer.fetch.max.bytes = 1", "east->west.source.consumer.fetch.max.bytes = 2"], {
    "consumer.override.fetch.max.bytes": "2"
  }],
  [["east->west.consumer.fetch.max.bytes = 2"], { "consumer.override.fetch.max.bytes": "2" }],
  [["west.producer.max.request.size = 1", "east->west.producer.override.max.request.size = 2"], {
    "producer.override.max.request.size": "2"
  }],
  [["west.producer.compression.type = zstd"], { "producer.override.compression.type": "zstd" }],
  [["replication.policy.class = com.amazonaws.kafka.samples.CustomMM2ReplicationPolicy"], {
    "replication.policy": "identity"
  }],
  ...["", "east->west.", "east->west.consumer.override.", "east.consumer."].map((prefix) =>
    [[`${prefix}share.acquisition.lock.timeout.ms = 45000`], {
      "consumer.override.share.record.lock.duration.ms": "45000"
    }] as const
  ),
  [["west.admin.request.timeout.ms = 1"], { "admin.override.request.timeout.ms": "1" }],
  [["east->west.source.cluster.security.protocol = SSL"], { "consumer.override.security.protocol": "SSL" }],
  [["east->west.target.cluster.security.protocol = SSL"], {
    "producer.override.security.protocol": "SSL",
    "admin.override.security.protocol": "SSL"
  }],
  [["east.consumer.isolation.level = read_committed"], { "consumer.override.isolation.level": "read_committed" }],
  [["east.consumer.isolation.level = read_uncommitted"], {
    "consumer.override.isolation.level": "read_uncommitted",
    "delivery.guarantee": "at-least-once"
  }],
  [["east.consumer.isolation.level = read_uncommitted", "west.exactly.once.source.support = enabled"], {
    "delivery.guarantee": "exactly-once",
    "consumer.override.isolation.level": "read_committed"
  }],
  [["east.consumer.auto.offset.reset = latest"], { "consumer.override.auto.offset.reset": "latest" }],
  [["east->west.group.protocol = share", "east->west.on.source.gap = continue"], {
    "group.protocol": "share",
    "on.source.gap": "continue"
  }],
  [["east->west.transforms = a", "east->west.transforms.a.type = DropHeaders", "errors.tolerance = all"], {
    transforms: "a",
    "transforms.a.type": "DropHeaders",
    "errors.tolerance": "all"
  }]
]

/** Lines that are ignored, and the reason given for the last of them. */
const IGNORED: ReadonlyArray<readonly [lines: ReadonlyArray<string>, why: RegExp]> = [
  [["auto.offset.reset = latest"], /MirrorMaker ignores it too/],
  [["east->west.auto.offset.reset = latest"], /MirrorMaker ignores it too/],
  [["offset.storage.replication.factor = 1"], /progress is stored in the flow's group/],
  [["offset.flush.interval.ms = 10000"], /offsets are stored/],
  [["listeners = http://localhost:8083"], /no REST/],
  [["west.group.id = x"], /no Connect worker/],
  [["west.compression.type = zstd"], /with producer\.override\./],
  [["west.producer.acks = 1"], /always uses all/],
  [["west.producer.enable.idempotence = false"], /always uses true/],
  [["west.producer.max.in.flight.requests.per.connection = 10"], /at most 5/],
  [["west.producer.transactional.id = x"], /onceover sets its transactional ids/],
  [["east.producer.max.request.size = 1"], /offset syncs/],
  [["west.consumer.fetch.max.bytes = 1"], /internal topics on the target/],
  [["east->west.producer.max.request.size = 1"], /offset syncs/],
  [["east.consumer.group.id = x"], /joins no group/],
  [["consumer.fetch.max.bytes = 1"], /under a cluster or flow prefix/],
  [["west.replication.factor = 1"], /ignores it under a cluster prefix/],
  [["key.converter = org.apache.kafka.connect.converters.ByteArrayConverter"], /copied as bytes/],
  [["topic.filter.class = " + MIRROR + ".DefaultTopicFilter"], /built in/],
  [["errors.tolerance = all"], /blocks its partition/],
  [["east->west.exactly.once.support = requested"], /is the default/],
  [["config.providers = vault"], /always available/],
  [["offset.lag.max = 0"], /offset map is exact/],
  [["refresh.groups.enabled = true"], /always runs/],
  [["east->west.connector.class = x"], /no use for it/],
  [["value.converter = org.apache.kafka.connect.json.JsonConverter"], /MirrorMaker encodes them with .*JsonConverter/],
  [["east.consumer.max.poll.interval.ms = 500"], /at least 1000/],
  [["east->wset.enabled = true"], /refers to cluster "wset".*did you mean "west"\?$/],
  [["east->east.enabled = false"], /to itself/],
  [["esat.bootstrap.servers = a:1"], /did you mean "east\.bootstrap\.servers"\?$/],
  [["repliaction.factor = 1"], /did you mean "replication\.factor"\?$/],
  [["east.sasl.mechanisim = PLAIN"], /did you mean "east\.sasl\.mechanism"\?$/],
  [["east.consumer.fetch.max.byte = 1"], /did you mean "east\.consumer\.fetch\.max\.bytes"\?$/],
  [["east->west.sync.topic.acl.enabled = true"], /did you mean "east->west\.sync\.topic\.acls\.enabled"\?$/],
  [["factor.replication = 3"], /did you mean "replication\.factor"\?$/],
  [["groups.whitelist = billing"], /did you mean "groups"\?$/],
  [["east->west.mirroring.enabled = true"], /ignores it too$/],
  [["dlq.topic.replication.factor = 3"], /ignores it too$/],
  [["west.producer.override.linger.ms = 5"], /ignores it too$/],
  [["'east->west.topics' = a"], /quotes are part of the key$/],
  [["east->west.transforms.old.type = com.example.Unused"], /transforms does not list its name/],
  [["east->west.errors.deadletterqueue.topic.name = dead"], /Connect ignores it for a source connector/],
  [["errors.deadletterqueue.context.headers.enable = true"], /Connect ignores it for a source connector/]
]

const PROBLEMS: ReadonlyArray<readonly [line: string, problem: RegExp]> = [
  ["replication.policy.class = com.example.Mine", /loads no Java classes.*topic\.mapping/],
  ["replication.policy.class = com.example.CustomMM2ReplicationPolicy", /IdentityReplicationPolicy keeps all names/],
  ["topic.filter.class = com.example.Mine", /loads no Java classes.*topics\.exclude/],
  ["west->east.enabled = true # later", /^west->east\.enabled is "true # later"/],
  ["refresh.topics.enabled = yes", /^refresh\.topics\.enabled is "yes"/],
  ["topic.mapping = a:b", /topic\.mapping\.KEY = VALUE/],
  ["east.sasl.login.class = com.example.Mine", /no Java class is loaded/],
  ["east.sasl.login.callback.handler.class = com.example.Mine", /no Java class is loaded/]
]

describe("the import of a MirrorMaker 2 file", () => {
  it("converts properties to a flow's settings", () => {
    for (const [lines, flow] of FLOW) {
      const imported = importLines(...lines)
      assert.deepStrictEqual(imported.problems, [], lines.join("; "))
      assert.deepStrictEqual(imported.flow, flow, lines.join("; "))
    }
  })

  it("writes no default that equal offsets refuse", () => {
    const [flow] = importLines("east->west.offsets = equal").draft.flows
    assert.deepStrictEqual(["on.source.gap", "exactly.once.fallback"].filter((key) => flow!.section.has(key)), [])
  })

  it("ignores properties that have no effect, and gives the reason", () => {
    for (const [lines, why] of IGNORED) {
      const { flow, ignored, problems } = importLines(...lines)
      assert.deepStrictEqual(problems, [], lines.join("; "))
      assert.deepStrictEqual(flow, {}, lines.join("; "))
      const key = lines.at(-1)?.split(" = ")[0]
      const [first, ...more] = ignored.filter(({ from }) => from.key === key)
      assert.match(first?.why ?? "not ignored", why, lines.join("; "))
      assert.deepStrictEqual(more, [], "reported once")
    }
  })

  it.each([
    ["west.producer.interceptor.classes", "com.example.Tracing", ""],
    ["west.producer.acks", "1", null],
    ["west.producer.retries", "0", "2147483647"],
    ["west.producer.compression.zstd.level", "19", null],
    ["west.producer.max.in.flight.requests.per.connection", "10", null],
    ["east.consumer.receive.buffer.bytes", "8388608", "-1"],
    ["east.client.dns.lookup", "resolve_canonical_bootstrap_servers_only", "use_all_dns_ips"],
    ["ssl.protocol", "TLSv1.2", "TLSv1.3"],
    ["east.admin.security.protocol", "SSL", "PLAINTEXT"],
    ["east->west.source.admin.sasl.mechanism", "PLAIN", null],
    ["metric.reporters", "com.example.Reporter", ""],
    ["header.converter", "org.apache.kafka.connect.storage.SimpleHeaderConverter", "ByteArrayConverter"],
    ["east->west.topic.creation.default.replication.factor", "3", null],
    ["east->west.transaction.boundary", "interval", "poll"],
    ["errors.log.include.messages", "true", "false"],
    ["listeners", "https://:8443", "http://:8083"],
    ["west.ssl.client.auth", "required", "none"],
    ["rest.extension.classes", "org.apache.kafka.connect.rest.basic.auth.extension.BasicAuthSecurityRestExtension", ""],
    ["west.task.shutdown.graceful.timeout.ms", "60000", null]
  ])("does not call %s = %s not needed", (key, noticed, harmless) => {
    const kindsOf = (value: string) =>
      importLines("east.security.protocol = PLAINTEXT", `${key} = ${value}`).ignored.map(({ kind }) => kind)
    assert.deepStrictEqual(kindsOf(noticed), ["unsupported"])
    if (harmless !== null) assert.deepStrictEqual(kindsOf(harmless), ["unneeded"])
  })

  it("rejects invalid properties with the nearest name or the reason", () => {
    for (const [line, wanted] of PROBLEMS) {
      const { problems } = importLines(line)
      assert.lengthOf(problems, 1, line)
      assert.match(problems[0] ?? "", wanted)
    }
  })

  it("applies top-level security settings to every cluster that does not override them", () => {
    const { clusters } = importLines("security.protocol = SSL", "east.security.protocol = PLAINTEXT")
    assert.strictEqual(clusters["east"]?.["security.protocol"], "PLAINTEXT")
    assert.strictEqual(clusters["west"]?.["security.protocol"], "SSL")
  })

  it("renames config providers, and rejects those that need a Java class", () => {
    const renamed = importLines(
      "config.providers = vault",
      "config.providers.vault.class = org.apache.kafka.common.config.provider.FileConfigProvider",
      "east.sasl.jaas.config = ${vault:/run/s.properties:jaas} ${env:X} ${nobody:y}"
    )
    assert.deepStrictEqual(renamed.problems, [])
    assert.strictEqual(
      renamed.clusters["east"]?.["sasl.jaas.config"],
      "${file:/run/s.properties:jaas} ${env:X} $${nobody:y}"
    )
    const { problems } = importLines(
      "config.providers = dir",
      "config.providers.dir.class = org.apache.kafka.common.config.provider.DirectoryConfigProvider",
      "east.ssl.key.password = ${dir:/run:key}"
    )
    assert.lengthOf(problems, 1)
    assert.match(problems[0] ?? "", /^east\.ssl\.key\.password needs config provider "dir"/)
  })

  it("reads flows in both directions, disabled flows, and aliases that are keywords or contain dots", () => {
    const { draft } = importText(`clusters = source, eu.west
source.bootstrap.servers = a:1
eu.west.bootstrap.servers = b:1
source->eu.west.enabled = true
source.consumer.fetch.max.bytes = 7
eu.west->source.topics = x
`)
    assert.deepStrictEqual(draft.problems, [])
    const [first, second] = draft.flows
    assert.deepStrictEqual([first?.source, first?.target, second?.source], ["source", "eu.west", "eu.west"])
    assert.strictEqual(first?.section.get("consumer.override.fetch.max.bytes")?.value, "7")
    assert.isFalse(first?.section.has("enabled"))
    assert.strictEqual(second?.section.get("enabled")?.value, "false")
  })

  it("reads a connector's settings as properties and as Connect's JSON", () => {
    const config = {
      "connector.class": MIRROR + ".MirrorSourceConnector",
      "source.cluster.alias": "east",
      "target.cluster.alias": "west",
      "source.cluster.bootstrap.servers": "a:1",
      "target.cluster.bootstrap.servers": "b:1",
      topics: "orders",
      "tasks.max": 3,
      "source.consumer.fetch.max.bytes": "9",
      "producer.override.max.request.size": "8",
      "key.converter": "org.apache.kafka.connect.converters.ByteArrayConverter"
    }
    const properties = Object.entries(config).map(([key, value]) => `${key}=${value}`).join("\n")
    for (
      const { clusters, flow, problems } of [
        importText(JSON.stringify({ name: "m", config }), "m.json"),
        importText(JSON.stringify(config), "m.json"),
        importText(`name=m\n${properties}`, "m.properties")
      ]
    ) {
      assert.deepStrictEqual(problems, [])
      assert.deepStrictEqual(flow, {
        topics: ["orders"],
        "tasks.max": "3",
        "consumer.override.fetch.max.bytes": "9",
        "producer.override.max.request.size": "8"
      })
      assert.deepStrictEqual(clusters, { east: { "bootstrap.servers": "a:1" }, west: { "bootstrap.servers": "b:1" } })
    }
  })

  it("lists exactly the defaults that differ", () => {
    const text = renderYaml(importText(BASE).draft, "mm2.properties").replaceAll(/\n# */g, " ")
    const listed = [...text.matchAll(/([a-z.]+) is (\d+) \(MirrorMaker: (\d+)\)/g)].map(([, key, ours, theirs]) => {
      assert.strictEqual(ours, flowSettings[key as keyof typeof flowSettings].info.fallback, key)
      assert.notStrictEqual(ours, theirs, key)
      return key
    })
    assert.include(listed, "refresh.topics.interval.seconds")
    assert.notInclude(text, "tasks.max")
  })

  it("applies MirrorMaker's defaults unless the file overrides them", () => {
    const KEYS = [
      "emit.heartbeats.enabled",
      "heartbeats.topic.location",
      "heartbeats.replication.enabled",
      "emit.checkpoints.enabled",
      "emit.offset-syncs.enabled",
      "sync.group.offsets.enabled"
    ]
    const defaults = (text: string, at = 0) =>
      KEYS.map((key) => importText(text).draft.flows[at]?.section.get(key)?.value ?? "-").join(" ")
    assert.strictEqual(defaults(BASE), "true both true true true false")
    assert.strictEqual(defaults(`${BASE}emit.heartbeats.interval.seconds = -1\n`), "false - true true true false")
    // Each direction writes its heartbeats on its own target.
    const both = `${BASE}west->east.enabled = true\n`
    assert.deepStrictEqual([defaults(both), defaults(both, 1)], Array(2).fill("true - true true true false"))
    assert.strictEqual(defaults(`${BASE}emit.heartbeats.enabled = false\n`), "false - true true true false")
    assert.strictEqual(defaults(`${BASE}west->east.emit.heartbeats.enabled = false\n`), "true - true true true false")
    assert.strictEqual(
      defaults(`${BASE}east->west.emit.heartbeats.enabled = false\n`),
      "true source true true true false"
    )
    assert.strictEqual(
      defaults(`${BASE}heartbeats.replication.enabled = false
emit.checkpoints.enabled = false
emit.offset-syncs.enabled = false
sync.group.offsets.enabled = true
heartbeats.topic.location = target
`),
      "true target false false false true"
    )
    const connector = `connector.class=${MIRROR}.MirrorSourceConnector
source.cluster.alias=east
target.cluster.alias=west
source.cluster.bootstrap.servers=a:1
target.cluster.bootstrap.servers=b:1
`
    assert.strictEqual(defaults(connector), "- - true - true false")
  })

  it("rejects a connector that mirrors no records, and names the one that the file needs", () => {
    for (const type of ["MirrorCheckpointConnector", "MirrorHeartbeatConnector"]) {
      const { problems } = importText(`connector.class=${MIRROR}.${type}\nsource.cluster.alias=east\n`)
      assert.lengthOf(problems, 1)
      assert.match(problems[0] ?? "", /^connector\.class is .*mirrors no records.*MirrorSourceConnector/)
    }
  })

  it("reports a file that lists no clusters or enables no flow", () => {
    assert.match(importText("a.bootstrap.servers = x:1\n").problems.join(), /^clusters is missing/)
    assert.match(importText(BASE.replace("true", "false")).problems.join(), /east->west\.enabled = true/)
  })
})

describe("the generated YAML", () => {
  const lines = [
    "west.sasl.jaas.config = login required password=\"a#b\";",
    "east->west.topics = orders, pay.*",
    "tasks.max = 8",
    "listeners = http://:8083",
    "west.ssl.key.password = 0123",
    "http.listen = 127.0.0.1:0"
  ]

  it("has the same settings, with numbers as numbers and passwords as strings", () => {
    const { draft } = importLines(...lines)
    assert.deepStrictEqual(parse(renderYaml(draft, "mm2.properties")), {
      clusters: {
        east: { "bootstrap.servers": "127.0.0.1:19092" },
        west: {
          "bootstrap.servers": "127.0.0.1:29092",
          "sasl.jaas.config": "login required password=\"a#b\";",
          "ssl.key.password": "0123"
        }
      },
      flows: [{
        source: "east",
        target: "west",
        topics: ["orders", "pay.*"],
        "group.protocol": "consumer",
        "tasks.max": 8,
        "on.source.gap": "continue",
        "exactly.once.fallback": "at-least-once",
        "emit.checkpoints.enabled": true,
        "emit.heartbeats.enabled": true,
        "emit.offset-syncs.enabled": true,
        "heartbeats.replication.enabled": true,
        "heartbeats.topic.location": "both",
        "sync.group.offsets.enabled": false
      }],
      http: { listen: "127.0.0.1:0" }
    })
  })

  it("lists in its header only the differences that apply to this file", () => {
    const head = (...more: ReadonlyArray<string>) =>
      renderYaml(importLines(...more).draft, "mm2.properties").split("clusters:")[0]
    const usual = head()
    for (const part of ["exactly once", "aborted transactions", "refresh.topics.interval.seconds", "Whole batches"]) {
      assert.include(usual, part)
    }
    assert.notInclude(head("west.exactly.once.source.support = disabled"), "exactly once")
    assert.notInclude(head("east.consumer.isolation.level = read_uncommitted"), "aborted transactions")
    assert.notInclude(head("refresh.topics.interval.seconds = 600"), "refresh.topics.interval.seconds")
    assert.notInclude(head("replication.policy.class = IdentityReplicationPolicy"), "Whole batches")
  })

  it("lists ignored properties with their line numbers, and marks secrets in clear text", () => {
    const yaml = renderYaml(importLines(...lines).draft, "mm2.properties")
    assert.match(yaml, /^# - listeners \(line 8\): processes need no REST/m)
    assert.strictEqual(yaml.match(/A secret in clear text/g)?.length, 2)
    assert.match(yaml, /# Like MirrorMaker, one reader per partition/)
  })
})
