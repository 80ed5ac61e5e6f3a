/** The advice on a quota that differs. */
import { assert, it } from "vitest"
import { findDifferingQuotas } from "../../../../src/checks/failover/loginFindings.ts"

const clusters = new Map(["east", "west"].map((alias) => [alias, { settings: { "bootstrap.servers": alias } }]))
const control = { principalMapping: new Map([["User:shop", "User:CN=shop"]]) }
const FORWARD = { name: "flow", source: "east", target: "west", control }
const BACK = { name: "flow.reverse", source: "west", target: "east", control, reverses: FORWARD }

const toQuotas = (entityName: string, value: number | null) =>
  value === null
    ? []
    : [{ entity: [{ entityType: "user", entityName }], values: [{ key: "producer_byte_rate", value }] }]

const onWest = (value: number) =>
  `west --alter --add-config producer_byte_rate=${value} --entity-type users --entity-name CN=shop`

it.each([
  ["only the primary has it", FORWARD, 5, null, [onWest(5)]],
  ["only the standby has it", FORWARD, null, 7, []],
  ["the standby has another", FORWARD, 5, 7, [onWest(5)]],
  ["only the first primary has it at a failback", BACK, 5, null, [onWest(5)]],
  ["the first primary has another at a failback", BACK, 5, 7, [onWest(5)]]
])("neither deletes a quota nor changes the first primary's, if %s", (_, flow, east, west, expected) => {
  const quotas = { east: toQuotas("shop", east), west: toQuotas("CN=shop", west) }
  const context = { config: { clusters }, flow } as never
  const findings = findDifferingQuotas(
    context,
    { source: quotas[flow.source], target: quotas[flow.target] },
    () => true
  )
  assert.lengthOf(findings, 1)
  assert.deepStrictEqual(findings[0]!.remedies.flatMap(({ command }) => command?.slice(2).join(" ") ?? []), expected)
})
