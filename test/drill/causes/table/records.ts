/** Records that cannot be mirrored, or are not. */
import { Effect, Fiber } from "effect"
import { startServices, stopServices } from "../../healthy/operator.ts"
import type { HealthySite } from "../../healthy/site.ts"
import { write } from "../../healthy/teams.ts"
import { editFile, runCommand } from "../../injured/advice.ts"
import { FILE } from "../../setup.ts"
import { type Causes, ORDERS, STANDBY } from "../cause.ts"
import { BROKEN_RELEASE, ENRICH, ENRICHMENT_SERVICE, MISROUTED_KEY } from "../enrich.ts"

/** The oracle does not follow this record, so a remedy may leave it out. It may leave out no other. */
const writePoison = (site: HealthySite, value: string, key = "plain"): void =>
  void site.cluster("primary").append("orders", 0, [{ key, value }])

const rollOutBrokenRelease = (site: HealthySite) =>
  Effect.as(editFile(site, { [BROKEN_RELEASE]: "yes" }), () => editFile(site, { [BROKEN_RELEASE]: "no" }))

const SKIP = /To leave the record out/
const DEAD_LETTERS = { "errors.deadletterqueue.topic.name": "dead-letters" }
const PINNED_SIZE = { "topic.settings.pinned": { ".*": ["max\\.message\\.bytes"] } }

const mask = (fields: string) => ({
  transforms: ["mask"],
  "transforms.mask.type": "MaskJson",
  "transforms.mask.fields": fields
})

export const RECORDS: Causes = {
  "record-too-large": {
    code: "partition-blocked",
    scene: { transforms: [], settings: PINNED_SIZE },
    begin: (site) => {
      const limitTo = (bytes: string) =>
        site.cluster("standby").configure("topic", site.nameOn("standby", "orders"), { "max.message.bytes": bytes })
      limitTo("5000")
      writePoison(site, "x".repeat(9000))
      return () => limitTo("1048588")
    },
    repairedOn: /Raise max\.message\.bytes/
  },
  "record-not-json": {
    code: "partition-blocked",
    scene: { transforms: ["mask"] },
    begin: (site) => writePoison(site, "not JSON"),
    takes: SKIP
  },
  "record-misrouted": {
    code: "partition-blocked",
    scene: { transforms: [], settings: ENRICH },
    begin: (site) => writePoison(site, "routed", MISROUTED_KEY),
    takes: SKIP
  },
  "lookup-down": {
    code: "partition-blocked",
    scene: { transforms: [], settings: ENRICH },
    begin: ({ down }) => {
      down.add(ENRICHMENT_SERVICE)
      return () => void down.delete(ENRICHMENT_SERVICE)
    },
    repairedOn: /[Rr]estore/
  },
  "broken-transform": {
    code: "partition-blocked",
    scene: { transforms: [], settings: ENRICH },
    begin: rollOutBrokenRelease,
    repairedOn: /[Cc]orrect the transform/
  },
  "broken-transform-with-dead-letters": {
    code: "transform-broken",
    precededBy: "records-failing",
    scene: { transforms: [], settings: { ...ENRICH, ...DEAD_LETTERS } },
    begin: rollOutBrokenRelease,
    holds: /have changed/,
    repairedOn: /roll that back/
  },
  "mask-misspelled": {
    code: "mask-path-unmatched",
    scene: { transforms: [], settings: mask("secret") },
    begin: Effect.fnUntraced(function*(site) {
      yield* editFile(site, mask("secret,ntoes"))
      site.cluster("primary").append("orders", 0, Array.from({ length: 1000 }, () => ({ value: `{"secret":"s"}` })))
      return () => editFile(site, mask("secret,notes"))
    }),
    holds: /field is elsewhere|misspelled/,
    repairedOn: /[Cc]orrect/
  },
  "topic-without-masked-field": {
    code: "mask-hides-nothing",
    scene: { transforms: [], settings: mask("secret") },
    begin: (site) => {
      site.cluster("primary").createTopic("customers")
      site.cluster("primary").append("customers", 0, [{ value: `{"email":"a@example.com"}` }])
      return () => editFile(site, mask("secret,email"))
    },
    holds: /field is elsewhere/,
    repairedOn: /[Cc]orrect/
  },
  "deleted-before-mirrored": {
    code: "source-gap",
    scene: { settings: { "on.source.gap": "fail" } },
    begin: Effect.fnUntraced(function*(site) {
      yield* stopServices(site)
      write(site, ORDERS)
      site.cluster("primary").deleteRecords("orders", 0, site.log("primary", ORDERS).endOffset)
      yield* startServices(site)
    })
  },
  "open-transaction": {
    code: "partition-stalled",
    scene: STANDBY,
    begin: Effect.fnUntraced(function*({ clients: { east } }) {
      const transaction = yield* east.beginTransaction("checkout", ORDERS)
      yield* east.produce(ORDERS, [{ value: `{"secret":"s"}`, headers: [] }], transaction)
      return () => east.endTransaction(transaction, false)
    }),
    repairedOn: /producer|transaction/
  },
  "forgotten-pause": {
    code: "topic-paused",
    begin: (site) => Effect.asVoid(runCommand(site, "pause", FILE, "--topic", "orders"))
  },
  "rate-limit": {
    code: "flow-lagging",
    scene: { transforms: [], processes: 1 },
    begin: Effect.fnUntraced(function*(site) {
      yield* editFile(site, { "max.bytes.per.second": 1024 })
      for (let n = 0; n < 300; n++) writePoison(site, "x".repeat(2000))
      return () => editFile(site, { "max.bytes.per.second": 10_000_000 })
    }),
    repairedOn: /raise .*max\.bytes\.per\.second/
  },
  "producer-writes-bad-records": {
    code: "records-failing",
    scene: { transforms: ["mask"], settings: DEAD_LETTERS },
    begin: (site) =>
      Effect.sync(() => writePoison(site, "not JSON")).pipe(
        Effect.delay(2000),
        Effect.forever,
        Effect.forkDetach,
        Effect.map((producer) => () => Fiber.interrupt(producer))
      ),
    repairedOn: /\bFix\b/
  }
}
