/** When the KIP-1289 binding may be used, and that its probe is harmless. */
import { assert, describe, it } from "@effect/vitest"
import { Effect } from "effect"
import { groupByPartition, kip1289 } from "../../src/txn/kip1289.ts"
import { PROBE } from "../../src/txn/kip1289Probe.ts"
import type { Cluster } from "../../src/kafka/wire/cluster.ts"
import { ConnectionError, UnsupportedError, type WireError } from "../../src/kafka/wire/errors.ts"
import { ProtocolError } from "../../src/kafka/wire/protocol/bytes.ts"
import { DRAFTS, txnShareAcknowledgeA, txnShareAcknowledgeB } from "../../src/kafka/wire/protocol/kip1289.ts"
import { type AnyApi, loadAllApis, versionsOf } from "../kit/messages.ts"

type Response = Effect.Effect<unknown, WireError>

const respond = (errorCode: number, topics: ReadonlyArray<unknown> = []): Response =>
  Effect.succeed({ errorCode, topics, responses: topics })
const GROUP_ID_NOT_FOUND = respond(69)
const disconnect = (outcome: ConnectionError["outcome"]): Response =>
  Effect.fail(new ConnectionError({ address: "broker", kind: "closed", outcome, what: "closed" }))

/** Two brokers that implement only what `support` uses. */
const cluster = (of: {
  readonly id: string
  readonly shareVersion?: number
  readonly keys?: ReadonlyArray<number>
  readonly onRequest?: (broker: number, key: number) => Response
}): Cluster => ({
  clusterId: Effect.succeed(of.id),
  features: Effect.succeed(new Map([["share.version", of.shareVersion ?? 0]])),
  brokers: Effect.succeed([{ id: 1 }, { id: 2 }]),
  negotiate: (_: unknown, api: { readonly key: number; readonly name: string }) =>
    of.keys?.includes(api.key) === true
      ? Effect.succeed(0)
      : Effect.fail(new UnsupportedError({ api: api.name, what: "not offered" })),
  request: (to: { readonly id: number }, api: { readonly key: number }) =>
    of.onRequest?.(to.id, api.key) ?? GROUP_ID_NOT_FOUND,
  release: () => Effect.void,
  retrying: <A>(effect: A) => effect
} as unknown as Cluster)

const support = (source: Cluster, target: Cluster, groupProtocol: "share" | "consumer" = "share") =>
  kip1289({ source, target, groupProtocol, transactionalId: (lane) => lane }).support

const reason = (checked: ReturnType<typeof support>) =>
  Effect.map(checked, (result) => result.supported ? "supported" : result.reason)

const able = { id: "one", shareVersion: 3, keys: [95] }

describe("the probe", () => {
  const probe = (onRequest: (broker: number, key: number) => Response, keys = [95]) => {
    const one = cluster({ ...able, keys, onRequest })
    return support(one, one)
  }

  it.effect.each([
    { what: "closes the connection", response: disconnect("unknown"), isPermanent: true },
    {
      what: "sends another API's response",
      response: Effect.fail(new ProtocolError({ what: "x" })),
      isPermanent: true
    },
    { what: "reports success", response: respond(0), isPermanent: true },
    { what: "reports INVALID_REQUEST", response: respond(42), isPermanent: true },
    { what: "reports UNSUPPORTED_VERSION", response: respond(35), isPermanent: true },
    { what: "is unreachable", response: disconnect("unsent"), isPermanent: false }
  ])("fails if one broker $what", ({ isPermanent, response }) =>
    Effect.gen(function*() {
      const result = yield* probe((broker) => broker === 2 ? response : GROUP_ID_NOT_FOUND)
      assert.include(result, { supported: false, isPermanent })
      assert.match(yield* reason(Effect.succeed(result)), /^broker 2 did not confirm that API key 95 is TxnShareAck/)
    }))

  it.effect("succeeds if the brokers report an error for its partition", () =>
    Effect.gen(function*() {
      const topics = PROBE.partitions.map(({ topicId }) => ({ topicId, partitions: [{ errorCode: 100 }] }))
      assert.isTrue((yield* probe(() => respond(0, topics))).supported)
    }))

  it.effect("finds the older draft when another API owns the newer draft's key", () =>
    Effect.gen(function*() {
      const result = yield* probe((_, key) => key === 95 ? disconnect("unknown") : GROUP_ID_NOT_FOUND, [93, 95])
      assert.isTrue(result.supported)
    }))

  it.effect.each(DRAFTS)("of key $api.key parses as no other request", (draft) =>
    Effect.gen(function*() {
      let bytes = Buffer.alloc(0)
      const request = (_: unknown, api: AnyApi, value: never) => {
        bytes = Buffer.concat(api.request.encode(0, value))
        return GROUP_ID_NOT_FOUND
      }
      yield* draft.send({ request } as unknown as Cluster, 1, PROBE, {})
      const apis = [...yield* Effect.promise(loadAllApis), txnShareAcknowledgeA, txnShareAcknowledgeB] as Array<AnyApi>
      // Every API added since Kafka 2.4 is flexible from version 0. Brokers ignore trailing bytes.
      const parses = (api: AnyApi, version: number): boolean => {
        try {
          api.request.decode(version, bytes, "ignore")
          return version >= api.flexibleFrom
        } catch {
          return false
        }
      }
      const parsers = apis.filter((api) => versionsOf(api).some((version) => parses(api, version)))
      assert.deepStrictEqual(parsers.map(({ key }) => key), [draft.api.key])
    }))
})

describe("the KIP-1289 binding", () => {
  it.effect("is supported in one cluster that has the feature and confirms either draft", () =>
    Effect.gen(function*() {
      for (const keys of [[93], [95], [93, 95]]) {
        const one = cluster({ ...able, keys })
        assert.strictEqual(yield* reason(support(one, one)), "supported")
      }
    }))

  it.effect("is unsupported between two clusters", () =>
    Effect.gen(function*() {
      assert.match(
        yield* reason(support(cluster(able), cluster({ ...able, id: "two" }))),
        /source \(one\) and target \(two\) are two clusters, and a Kafka transaction cannot span clusters/
      )
    }))

  it.effect("is unsupported if an API key is listed without the feature", () =>
    Effect.gen(function*() {
      const one = cluster({ ...able, shareVersion: 2, keys: [93, 95] })
      assert.match(yield* reason(support(one, one)), /share.version is 2; acknowledgements in transactions need 3/)
    }))

  it.effect("is unsupported if the feature is enabled without the API", () =>
    Effect.gen(function*() {
      const one = cluster({ ...able, keys: [] })
      assert.match(yield* reason(support(one, one)), /do not offer TxnShareAcknowledge/)
    }))

  it.effect("is unsupported in consumer mode", () =>
    Effect.gen(function*() {
      const one = cluster(able)
      assert.match(yield* reason(support(one, one, "consumer")), /this flow reads through a consumer group/)
    }))
})

it("staged ranges are grouped by share partition, in offset order", () => {
  const range = (partition: number, first: number, last: number, type: "accept" | "reject" | "gap") => ({
    topic: "t",
    topicId: "id",
    partition,
    first,
    last,
    type
  })
  const grouped = groupByPartition([
    range(1, 5, 9, "accept"),
    range(0, 0, 3, "accept"),
    range(1, 3, 4, "gap"),
    range(1, 10, 10, "reject")
  ])
  assert.deepStrictEqual(
    grouped.map(({ partition, ranges }) => [partition, ranges.map((r) => `${r.first}-${r.last} ${r.type}`)]),
    [
      [1, ["3-4 gap", "5-9 accept", "10-10 reject"]],
      [0, ["0-3 accept"]]
    ]
  )
})
