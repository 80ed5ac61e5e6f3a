import { assert, describe, expect, it } from "@effect/vitest"
import { Effect } from "effect"
import { GROUP_RESOURCE } from "../../../src/kafka/admin/describeConfigs.ts"
import { INVALID_CONFIG } from "../../../src/kafka/wire/protocol/errorCodes.ts"
import { prepareGroup, readRecordLocks } from "../../../src/share/groupConfig.ts"
import { assertFields } from "../../kit/assertFields.ts"
import { makeScriptedCluster } from "../../kit/scriptedCluster.ts"
import { itVirtual } from "../../kit/virtualTime.ts"

const RESET = "share.auto.offset.reset"
const ISOLATION = "share.isolation.level"
const LIMIT = "share.delivery.count.limit"
const LOCKS = "share.partition.max.record.locks"
const RENEW = "share.renew.acknowledge.enable"
const INTERVAL = "share.assignment.interval.ms"
const DURATION = "share.record.lock.duration.ms"
const MAX_LIMIT = "group.share.max.delivery.count.limit"

const WANTED = {
  [RESET]: "earliest",
  [ISOLATION]: "read_committed",
  [LIMIT]: "10",
  [LOCKS]: "4000",
  [RENEW]: "true",
  [INTERVAL]: "0"
}

/** Null: the brokers do not report the config. */
type Configs = Record<string, string | null>

interface Brokers {
  /** The differences from a group that needs no change. */
  readonly group?: Configs
  readonly broker?: Configs
  readonly rejected?: ReadonlyArray<string>
}

interface ConfigRequest {
  readonly validateOnly?: boolean
  readonly resources: [
    { resourceType: number; configurationKeys?: Array<string> | null; configs?: Array<{ name: string; value: string }> }
  ]
}

const makeBrokers = ({ rejected = [], ...given }: Brokers) => {
  const group: Configs = { ...WANTED, ...given.group }
  const broker: Configs = { [MAX_LIMIT]: "10", "group.share.max.partition.max.record.locks": "4000", ...given.broker }
  const respond = ({ resources: [{ configs, configurationKeys, resourceType }], validateOnly }: ConfigRequest) => {
    if (configs === undefined) {
      const reported = Object.entries(resourceType === GROUP_RESOURCE ? group : broker)
        .filter(([name, value]) => value !== null && (configurationKeys?.includes(name) ?? true))
      return { results: [{ errorCode: 0, configs: reported.map(([name, value]) => ({ name, value })) }] }
    }
    if (configs.some(({ name, value }) => rejected.includes(name) || (name === LIMIT && Number(value) > 10))) {
      return { responses: [{ errorCode: INVALID_CONFIG, errorMessage: "must be in the range 2 to 10 inclusive." }] }
    }
    if (!validateOnly) { for (const { name, value } of configs) group[name] = value }
    return { responses: [{ errorCode: 0 }] }
  }
  const request = (_to: unknown, _api: unknown, body: ConfigRequest) => Effect.sync(() => respond(body))
  return { group, cluster: makeScriptedCluster({}, { request }).cluster }
}

interface Case extends Brokers {
  readonly does: string
  readonly overrides?: Record<string, string>
  readonly changed?: Configs
  readonly warnings?: ReadonlyArray<object>
}

const lack = (key: string): Brokers => ({ group: { [key]: null }, rejected: [key] })

const CASES: ReadonlyArray<Case> = [
  { does: "changes nothing that is right" },
  {
    does: "corrects every config",
    group: {
      [RESET]: "latest",
      [ISOLATION]: "read_uncommitted",
      [LIMIT]: "5",
      [LOCKS]: "2000",
      [RENEW]: "false",
      [INTERVAL]: "1000"
    },
    changed: WANTED
  },
  {
    does: "sets the others if one is rejected",
    group: { [LOCKS]: "2000", [LIMIT]: "5" },
    rejected: [LOCKS],
    changed: { [LIMIT]: "10" },
    warnings: [{ key: LOCKS, wanted: "4000", current: "2000" }]
  },
  {
    does: "learns a maximum from a rejection",
    group: { [LIMIT]: "5" },
    broker: { [MAX_LIMIT]: null },
    changed: { [LIMIT]: "10" }
  },
  { does: "reports no change to a learned maximum", broker: { [MAX_LIMIT]: null } },
  {
    does: "warns if a learned maximum is rejected",
    broker: { [MAX_LIMIT]: null },
    rejected: [LIMIT],
    warnings: [{ key: LIMIT, why: expect.stringContaining("INVALID_CONFIG") }]
  },
  { does: "does not lower an override", overrides: { [LIMIT]: "11" }, warnings: [{ key: LIMIT, wanted: "11" }] },
  { does: "ignores a rejected optimization", group: { [INTERVAL]: "1000" }, rejected: [INTERVAL] },
  { does: "ignores an unknown optimization", ...lack(INTERVAL) },
  {
    does: "warns of a rejected override of it",
    overrides: { [INTERVAL]: "5" },
    rejected: [INTERVAL],
    warnings: [{ key: INTERVAL }]
  },
  {
    does: "sets only the overrides that are group configs",
    group: { [DURATION]: "1" },
    overrides: { [DURATION]: "2", "share.other": "1" },
    changed: { [DURATION]: "2" }
  },
  {
    does: "warns of any rejected override",
    group: { [DURATION]: "1" },
    overrides: { [DURATION]: "2" },
    rejected: [DURATION],
    warnings: [{ key: DURATION }]
  },
  { does: "sets an unreported config", group: { [ISOLATION]: null }, changed: { [ISOLATION]: "read_committed" } },
  { does: "warns of an unsupported config", ...lack(ISOLATION), warnings: [{ key: ISOLATION, current: null }] },
  { does: "accepts that Kafka 4.2 always renews", ...lack(RENEW) },
  {
    does: "warns that Kafka 4.2 cannot stop renewing",
    ...lack(RENEW),
    overrides: { [RENEW]: "false" },
    warnings: [{ key: RENEW }]
  },
  { does: "accepts a sufficient broker config", ...lack(LOCKS), broker: { [`group.${LOCKS}`]: "4000" } },
  {
    does: "warns of a low broker config",
    ...lack(LIMIT),
    broker: { [`group.${LIMIT}`]: "9", [MAX_LIMIT]: null },
    warnings: [{ current: "9", wanted: "10", why: expect.stringContaining(`group.${LIMIT}`) }]
  },
  { does: "warns of an unknown broker config", ...lack(LIMIT), warnings: [{ key: LIMIT, current: null }] }
]

describe.each(["apply", "validate"] as const)("preparing a share group (%s)", (mode) => {
  itVirtual.each(CASES)(
    "$does",
    ({ changed = {}, overrides = {}, warnings = [], ...brokers }) =>
      Effect.gen(function*() {
        const { cluster, group } = makeBrokers(brokers)
        const before = { ...group }
        const result = yield* prepareGroup({ cluster, groupId: "g", mode, overrides })
        assert.deepStrictEqual(
          result.changes,
          Object.entries(changed).map(([key, to]) => ({ key, from: before[key], to }))
        )
        assertFields(result.warnings, warnings)
        assertFields(Object.fromEntries(result.values), changed)
        assert.deepStrictEqual(group, mode === "apply" ? { ...before, ...changed } : before)
      })
  )
})

it.effect("a group whose configs cannot be read gets a warning for each one that matters", () =>
  Effect.gen(function*() {
    const { cluster } = makeScriptedCluster({
      DescribeConfigs: [{ results: [{ errorCode: INVALID_CONFIG, errorMessage: null }] }]
    })
    const { changes, warnings } = yield* prepareGroup({ cluster, groupId: "g", overrides: { [LIMIT]: "3" } })
    assert.deepStrictEqual(changes, [])
    assertFields(warnings, [
      { wanted: "earliest" },
      { key: ISOLATION },
      { wanted: "3" },
      { key: LOCKS },
      { key: RENEW }
    ])
  }))

it.effect.each([
  { group: "300", broker: "200", locks: 300 },
  { group: null, broker: "200", locks: 200 },
  { group: null, broker: null, locks: 100 }
])(
  "a group has $locks record locks if it reports $group and the broker $broker",
  ({ broker, group, locks }) =>
    Effect.gen(function*() {
      const { cluster } = makeBrokers({ group: { [LOCKS]: group }, broker: { [`group.${LOCKS}`]: broker } })
      assert.strictEqual(yield* readRecordLocks(cluster, "g"), locks)
    })
)
