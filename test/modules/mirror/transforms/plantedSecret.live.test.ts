import { assert, describe, it } from "@effect/vitest"
import { Effect } from "effect"
import * as fc from "fast-check"
import { checkService, promote, verify } from "../../../../src/index.ts"
import { decodeRecords } from "../../../../src/kafka/wire/batch/records.ts"
import { DEAD_LETTERS, makeOrdersWorld, serveFlow } from "./world.ts"

const PLANTED = "41115555"
const HASH_SECRET = "the-key-of-the-hash"

/** Values with the secret in unlisted fields, and values that are cut short or encoded twice. */
const drawValues = (): Promise<ReadonlyArray<string>> => {
  const secret = fc.constantFrom<unknown>(PLANTED, Number(PLANTED), [PLANTED], { id: PLANTED })
  const document = fc.record(
    {
      id: fc.oneof(fc.nat(9), fc.record({ card: secret }), fc.tuple(fc.record({ card: secret }))),
      customer: fc.oneof(fc.record({ tier: fc.nat(9), card: secret }), secret),
      Id: secret,
      added: secret
    },
    { requiredKeys: [] }
  ).map((one) => JSON.stringify(one))
  const broken = document.chain((text) =>
    fc.constantFrom(text.slice(0, -1), JSON.stringify(text), `\0\0\0\0\u0001${text}`)
  )
  return fc.sample(fc.oneof({ arbitrary: document, weight: 9 }, { arbitrary: broken, weight: 1 }), {
    seed: 20,
    numRuns: 200
  })
}

describe.concurrent("a secret in a field that keep does not list", () => {
  for (
    const flow of [
      { "group.protocol": "share" },
      { "transforms.mask.replace.with": "hash", "transforms.mask.hash.secret": HASH_SECRET }
    ]
  ) {
    it.live(
      `is in no target topic, log line, HTTP route or report: ${Object.values(flow)[0]}`,
      () =>
        Effect.gen(function*() {
          const world = yield* makeOrdersWorld({
            ...DEAD_LETTERS,
            "errors.deadletterqueue.context.headers.enable": true,
            transforms: "mask",
            "transforms.mask.type": "MaskJson",
            "transforms.mask.keep": "id, customer.tier",
            ...flow
          })
          const values = yield* Effect.promise(drawValues)
          assert.isAbove(values.filter((value) => value.includes(PLANTED)).length, values.length / 2)
          world.append("orders", 0, ...values)
          const service = yield* serveFlow(world)
          yield* world.until(
            "every record",
            () => world.values("east.orders").length + world.values("dead").length === values.length
          )
          assert.isNotEmpty(world.values("dead"))
          const config = yield* world.config({})
          const verified = yield* verify(config)
          assert.isTrue(verified.equal)
          const reports = [verified, yield* checkService(config), yield* promote(config, { dryRun: true })]
          // Aborted records count too, because a consumer may read them.
          const onTarget = [...world.west.state.topics.values()].flatMap(({ partitions }) =>
            partitions.flatMap(({ log }) =>
              log.batches.flatMap(({ view }) => view.isControl ? [] : decodeRecords(view))
            )
          ).flatMap(({ headers, key, value }) => [key, value, ...headers.map((header) => header.value)])
          const everything = [...onTarget, ...service.lines, yield* service.readRoutes, JSON.stringify(reports)].join(
            "\n"
          )
          for (const secret of [PLANTED, HASH_SECRET]) assert.notInclude(everything, secret)
        })
    )
  }
})
