/** The demo's variants, and the flow that each of them runs. */
import type { Bootstrap } from "../../test/kit/loader.ts"
import type { Config } from "../../test/kit/onceover.ts"

export const BINDINGS = ["ledger", "kip-1289", "at-least-once"] as const
export const KAFKAS = ["broker", "embedded"] as const

export type DemoBinding = (typeof BINDINGS)[number]

export interface Variant {
  /** The binding that the flow is configured for. */
  readonly binding: DemoBinding
  readonly kafka: (typeof KAFKAS)[number]
}

/** The addresses of the source and the target. */
export interface Endpoints {
  readonly east: Bootstrap
  readonly west: Bootstrap
}

export const FLOW = "demo"
export const GROUP = "onceover-demo"
export const TOPICS = [{ topic: "orders", partitions: 4 }, { topic: "payments", partitions: 2 }]
export const SOURCE_TOPICS = TOPICS.map(({ topic }) => topic)
export const toTargetTopic = (topic: string): string => `east.${topic}`
export const TARGET_TOPICS = SOURCE_TOPICS.map(toTargetTopic)

export const SHORT_SESSION = {
  timeoutMs: 6_000,
  heartbeatMs: 1_000,
  reason: "Without the ledger, a killed worker keeps its partitions until its session expires."
}

const SHORT_SESSION_KEYS = {
  "consumer.override.share.session.timeout.ms": SHORT_SESSION.timeoutMs,
  "consumer.override.share.heartbeat.interval.ms": SHORT_SESSION.heartbeatMs
}

const FLOW_KEYS: Readonly<Record<DemoBinding, Config>> = {
  "ledger": {},
  "kip-1289": { "exactly.once.bindings": ["kip-1289"], ...SHORT_SESSION_KEYS },
  "at-least-once": { "delivery.guarantee": "at-least-once", ...SHORT_SESSION_KEYS }
}

/** `clientKeys` are added to both clusters. */
export const makeConfig = (binding: DemoBinding, { east, west }: Endpoints, clientKeys: Config = {}): Config => ({
  clusters: {
    east: { "bootstrap.servers": east.bootstrap, ...clientKeys },
    west: { "bootstrap.servers": west.bootstrap, ...clientKeys }
  },
  flows: [{
    name: FLOW,
    source: "east",
    target: "west",
    topics: SOURCE_TOPICS,
    "group.protocol": "share",
    "group.id": GROUP,
    ...FLOW_KEYS[binding]
  }]
})
