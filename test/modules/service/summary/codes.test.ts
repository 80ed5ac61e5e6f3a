/** `check` announces a condition under the code that the status of the running flow then gives it. */
import { assert } from "@effect/vitest"
import { Effect, Logger } from "effect"
import { FINDING_CODES } from "../../../../src/catalog/catalog.ts"
import { apiVersions } from "../../../../src/kafka/wire/messages/apiVersions.ts"
import { POLICY_VIOLATION } from "../../../../src/kafka/wire/protocol/errorCodes.ts"
import { startService } from "../../../../src/service/service.ts"
import { ledgerTopicName } from "../../../../src/txn/ledger/ledgerTopic.ts"
import { denyTopics } from "../../../kit/embedded/denyTopics.ts"
import { editResponses } from "../../../kit/embedded/intercept.ts"
import { itVirtual } from "../../../kit/virtualTime.ts"
import { type FlowWorld, makeFlowWorld } from "../flowWorld.ts"

const denyLedger = ({ west }: FlowWorld) => denyTopics(west).add(ledgerTopicName("flow"))

const rejectCopy = ({ west }: FlowWorld) =>
  west.faults(({ apiName, request }) =>
    apiName === "CreateTopics" && request.topics.some(({ name }) => name === "east.orders")
      ? { kind: "answer", response: { topics: [{ name: "east.orders", errorCode: POLICY_VIOLATION }] } }
      : null
  )

const disableShareGroups = ({ east }: FlowWorld) =>
  editResponses(east, apiVersions, (response) => ({
    ...response,
    finalizedFeatures: response.finalizedFeatures.filter(({ name }) => name !== "share.version")
  }))

/** It keeps the service running if the first flow is refused. */
const OTHER_FLOW = {
  name: "other",
  source: "east",
  target: "west",
  topics: ["none"],
  "group.protocol": "consumer",
  "replication.factor": 1
}

const CONDITIONS = {
  "flow-unsupported": { harm: disableShareGroups, settings: { "group.protocol": "share" }, headline: "flow-failed" },
  "guarantee-lowered": {
    harm: denyLedger,
    settings: { "exactly.once.fallback": "at-least-once" },
    headline: "guarantee-lowered"
  },
  "topic-not-creatable": { harm: rejectCopy, settings: {}, headline: "flow-blocked" }
}

itVirtual.each(Object.keys(CONDITIONS))("check and status both report %s", (code) =>
  Effect.gen(function*() {
    const { harm, headline, settings } = CONDITIONS[code]
    const world = yield* makeFlowWorld()
    world.east.createTopic("orders")
    harm(world)
    assert.include((yield* world.check(settings)).flows[0]!.runFindings.map((one) => one.code), code)
    const service = yield* startService(
      { ...yield* world.config(settings, [OTHER_FLOW]), http: null },
      { untilCaughtUp: false }
    )
    yield* Effect.sleep("30 seconds")
    const { control, summary: { causes } } = (yield* service.status).flows[0]!
    assert.deepStrictEqual(causes.map((cause) => cause.code), [headline])
    const shown = causes.flatMap(({ evidence, symptoms }) => [evidence, ...symptoms])
    assert.include(shown.map((one) => one?.code), code)
    const all = [...shown, ...control.flatMap(({ reasonDetails }) => reasonDetails)]
    assert.includeMembers([...FINDING_CODES], all.map((one) => one?.code))
  }).pipe(Effect.scoped, Effect.provide(Logger.layer([]))))
