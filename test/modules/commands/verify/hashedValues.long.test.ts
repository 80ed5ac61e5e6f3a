/** `verify --absent` covers what the masks hash, without being told. */
import { assert, describe } from "@effect/vitest"
import { Effect } from "effect"
import type { Plain } from "../../../kit/configFile.ts"
import { itVirtual } from "../../../kit/virtualTime.ts"
import { hashKeys, makeMaskedWorld, maskWith, SECRET } from "../../sync/keys/maskedWorld.ts"

const RUN = "run --until-caught-up"
const PROVE = "verify --absent email"

type MakeUser = (n: number) => readonly [key: string | Buffer, value: Plain]

const toLong = (n: number): Buffer => Buffer.from(n.toString(16).padStart(16, "0"), "hex")

const toEnvelope = (id: number): string =>
  JSON.stringify({ schema: { type: "struct", fields: [{ field: "id", type: "int32" }] }, payload: { id } })

const prove = Effect.fnUntraced(function*(flow: Plain, makeUser: MakeUser, expected: number) {
  const world = yield* makeMaskedWorld()
  for (let n = 1; n <= 12; n++) {
    const [key, value] = makeUser(n)
    world.east.append("users", 0, [{ key, value: JSON.stringify({ email: `${n}@example.com`, ...value }) }])
  }
  yield* world.command(RUN, flow)
  const printed = yield* world.command(PROVE, flow, expected)
  assert.notMatch(printed + (yield* world.command(`${PROVE} --json`, flow, expected)), /user-\d/)
  return printed
})

describe("the proof of a copy with hashes", () => {
  const LEAKS: ReadonlyArray<readonly [string, Plain, MakeUser, RegExp]> = [
    ["a kept field repeats the key", { keep: "id" }, (n) => [`user-${n}`, { id: `user-${n}` }], /the key .* at id in/],
    ["that key is a small number", { keep: "ids.own" }, (n) => [`${n}`, { ids: { own: n } }], /the key .* at ids\.own/],
    ["it is a long", { keep: "id", "key.format": "long" }, (n) => [toLong(n), { id: n }], /the key .* at id in/],
    ["it is in an envelope", { keep: "id", "key.format": "json" }, (n) => [toEnvelope(n), { id: n }], /at id in/],
    ["it is a part of a text", { keep: "url" }, (n) => [`${n}`, { url: `/users/${n}/photo` }], /at url in/],
    [
      "only a few records have that field",
      { keep: "id" },
      (n) => [`${n}`, n > 10 ? { id: n } : {}],
      /offset 10 .* at id in/
    ],
    [
      "one record mentions a hashed field",
      { keep: "note", "hash.fields": "owner" },
      (n) => [`${n}`, { owner: `user-${n}`, note: n === 5 ? "ask user-5" : "none" }],
      /owner of users-0 offset 4 is hashed, but is in the clear at note in the value/
    ],
    [
      "a kept map has it as a name",
      { keep: "seen.*" },
      (n) => [`user-${n}`, { seen: { [`user-${n}`]: true } }],
      /at seen\.\* in/
    ],
    [
      "the kept key is a hashed field",
      { keep: "tenant", key: "keep", "hash.fields": "id" },
      (n) => [`user-${n}`, { id: `user-${n}` }],
      /id of users-0 offset 0 is hashed, but is in the clear in the key/
    ]
  ]
  for (const [name, parameters, makeUser, place] of LEAKS) {
    itVirtual(
      `fails if ${name}, and names the place`,
      () =>
        Effect.map(prove(hashKeys(parameters), makeUser, 1), (printed) => {
          assert.match(printed, place)
          assert.include(printed, "NOT absent: ")
        })
    )
  }

  itVirtual(
    "passes once that field is hashed too, and names a field that equals a small key by chance",
    () =>
      Effect.gen(function*() {
        const flow = hashKeys({ keep: "items, opened, address.country", "hash.fields": "id, state, address, unused" })
        const address = { street: "Queen Street", country: "New Zealand" }
        const printed = yield* prove(
          flow,
          (n) => [`${n}`, { id: n, items: 1 + n % 2, state: "open", opened: true, address }],
          0
        )
        assert.include(printed, "Absent: email. No hashed key or field is in the clear.")
        const chance = yield* prove(flow, (n) => [`${n}`, { items: 3 }], 0)
        assert.include(
          chance,
          "the key of users-0 offset 2 recurs at items in the value of its copy, which counts as chance"
        )
      })
  )

  itVirtual(
    "covers each entry of a table, and searches its public topics as far as they are documents",
    () =>
      Effect.gen(function*() {
        const topics = {
          users: { keep: ["tenant"], key: "hash" },
          shops: { keep: ["id"], key: "keep" },
          "ref-.*": "public"
        }
        const flow = { ...maskWith({ topics, "hash.secret": SECRET }), topics: [".*"] }
        const world = yield* makeMaskedWorld()
        for (const topic of ["shops", "ref-rates", "ref-staff"]) world.createTopic(topic)
        world.putUsers(["user-1"])
        world.put("shop-1", { id: "shop-1", iban: "NZ12 3456" }, "shops")
        world.east.append("ref-rates", 0, [{ key: "NZD", value: "NZD,1.62" }])
        yield* world.command(RUN, flow)
        const proven = yield* world.command("verify --absent email,iban", flow)
        assert.include(proven, "Public topics with unreadable values were not searched: ref-rates.")

        world.putUsers(["staff-1"], "acme", "ref-staff")
        yield* world.command(RUN, flow)
        assert.include(yield* world.command("verify --absent email,iban", flow, 1), "email of ref-staff-")
      })
  )
})
