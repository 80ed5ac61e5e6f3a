/** Which topic configs the sync changes, case by case. */
import { assert, describe, it } from "@effect/vitest"
import type { DescribedConfig } from "../../../src/kafka/admin/describeConfigs.ts"
import { diffConfigs, makeConfigRules, configsAtCreation, mergeConfigs } from "../../../src/topics/configs.ts"

const DEFAULT = 5
const OF_TOPIC = 1
const DYNAMIC_BROKER = 3
const STATIC_BROKER = 4
const DAY = "86400000"
const TIMESTAMPS = "message\\.timestamp\\..*"

const setting = (name: string, value: string, configSource = OF_TOPIC, more: Partial<DescribedConfig> = {}) => ({
  name,
  value,
  configSource,
  readOnly: false,
  isSensitive: false,
  ...more
})

const rules = (over: Partial<Parameters<typeof makeConfigRules>[0]> = {}) =>
  makeConfigRules({ settingsExclude: [], settingsPinned: new Map(), useDefaultsFrom: "target", ...over })

const changes = (
  source: ReadonlyArray<DescribedConfig>,
  target: ReadonlyArray<DescribedConfig>,
  with_: Parameters<typeof rules>[0] = {}
) => diffConfigs(source, target, "east.t", rules(with_)).map(({ name, to }) => `${name}=${to}`)

describe("the config changes for a target topic", () => {
  it("include only configs whose effective values differ", () => {
    const source = [setting("a", "1"), setting("b", "2"), setting("c", "3")]
    const target = [setting("a", "1"), setting("b", "1", DEFAULT), setting("c", "3", DEFAULT)]
    assert.deepStrictEqual(changes(source, target), ["b=2"])
  })

  it("remove overrides that only the target has, and leave its broker defaults", () => {
    const source = [setting("a", "1", DEFAULT), setting("b", "1", STATIC_BROKER)]
    assert.deepStrictEqual(changes(source, [setting("a", "9"), setting("b", "9", STATIC_BROKER)]), ["a=null"])
  })

  it("skip configs that are pinned by topic pattern and config pattern", () => {
    const source = [setting("retention.ms", "1"), setting("retention.bytes", "1"), setting("x", "1", DEFAULT)]
    const target = [setting("retention.ms", "7"), setting("retention.bytes", "7"), setting("x", "7")]
    const pinned = (topic: string, ...names: ReadonlyArray<string>) => ({ settingsPinned: new Map([[topic, names]]) })
    assert.deepStrictEqual(changes(source, target, pinned("east\\..*", "retention\\.ms")), [
      "retention.bytes=1",
      "x=null"
    ])
    assert.deepStrictEqual(changes(source, target, pinned("east\\.t", "retention\\..*", "x")), [])
    assert.lengthOf(changes(source, target, pinned("east", "retention\\..*")), 3)
  })

  it("skip excluded, read-only and sensitive configs", () => {
    const source = [
      setting("min.insync.replicas", "2"),
      setting("r", "1", OF_TOPIC, { readOnly: true }),
      setting("s", "1", OF_TOPIC, { isSensitive: true })
    ]
    assert.deepStrictEqual(changes(source, [], { settingsExclude: ["min\\.insync\\.replicas"] }), [])
  })

  it("skip the source's broker defaults, unless use.defaults.from is source", () => {
    const source = [setting("a", "1", DYNAMIC_BROKER), setting("b", "2", DEFAULT)]
    const target = [setting("a", "9", DEFAULT), setting("b", "2", DEFAULT)]
    assert.deepStrictEqual(changes(source, target), [])
    assert.deepStrictEqual(changes(source, target, { useDefaultsFrom: "source" }), ["a=1"])
  })

  it("include a config that the target does not know, so that its error names it", () => {
    assert.deepStrictEqual(changes([setting("new.setting", "1")], []), ["new.setting=1"])
  })
})

describe("a limit of a target topic", () => {
  const WEEK = "604800000"
  const YEAR = "31536000000"
  /** The source inherits its value. `fallback`: the target cluster's default. */
  const change = (name: string, source: string, target: DescribedConfig, fallback?: string) =>
    diffConfigs(
      [setting(name, source, DYNAMIC_BROKER)],
      [{ ...target, name }],
      "east.t",
      rules(),
      new Map(fallback === undefined ? [] : [[name, fallback]])
    ).map(({ to }) => to)
  const own = (value: string) => setting("", value)
  const inherited = (value: string) => setting("", value, DEFAULT)

  it("loses its override only if the default keeps as much as the source", () => {
    assert.deepStrictEqual(change("retention.ms", YEAR, own(YEAR), WEEK), [])
    assert.deepStrictEqual(change("retention.ms", YEAR, own("-1"), WEEK), [YEAR])
    assert.deepStrictEqual(change("retention.ms", WEEK, own(DAY), "-1"), [null])
    assert.deepStrictEqual(change("retention.bytes", "-1", own("900"), "5000"), ["-1"])
    assert.deepStrictEqual(change("cleanup.policy", "compact", own("compact,delete"), "delete"), ["compact"])
    assert.deepStrictEqual(change("cleanup.policy", "delete", own("compact"), "delete"), [null])
  })

  it("is only raised while the default is unknown", () => {
    assert.deepStrictEqual(change("retention.ms", WEEK, own(YEAR)), [])
    assert.deepStrictEqual(change("retention.ms", WEEK, own(DAY)), [WEEK])
  })

  it("is raised above a stricter default, and keeps a more generous one", () => {
    assert.deepStrictEqual(change("delete.retention.ms", WEEK, inherited(DAY)), [WEEK])
    assert.deepStrictEqual(change("min.compaction.lag.ms", DAY, inherited("0")), [DAY])
    assert.deepStrictEqual(change("cleanup.policy", "delete", inherited("compact")), ["delete"])
    assert.deepStrictEqual(change("retention.ms", WEEK, inherited("-1")), [])
  })

  it("is never lowered once the operator has raised max.message.bytes", () => {
    const name = "max.message.bytes"
    assert.deepStrictEqual(change(name, "3000", own("9000"), "4000"), [])
    assert.deepStrictEqual(changes([setting(name, "3000")], [setting(name, "9000")]), [])
    assert.deepStrictEqual(changes([setting(name, "9500")], [setting(name, "9000")]), [`${name}=9500`])
  })

  it("keeps tiered storage on", () => {
    const name = "remote.storage.enable"
    assert.deepStrictEqual(changes([setting(name, "false")], [setting(name, "true")]), [])
  })

  it("is at least the highest of several sources", () => {
    const { common } = mergeConfigs([[setting("retention.ms", DAY)], [setting("retention.ms", YEAR)]])
    assert.deepStrictEqual(configsAtCreation(common, "all", rules({ settingsExclude: [TIMESTAMPS] })), [{
      name: "retention.ms",
      value: YEAR
    }])
    assert.deepStrictEqual(changes(common, [setting("retention.ms", "-1")]), [])
  })
})

describe("the timestamp limits of a target topic", () => {
  const [AFTER, DIFFERENCE] = ["message.timestamp.after.max.ms", "message.timestamp.difference.max.ms"]

  it("follow a source before Kafka 3.6 under the target's own names", () => {
    assert.deepStrictEqual(changes([setting(DIFFERENCE, DAY)], [setting(AFTER, "3600000", DEFAULT)]), [
      `${AFTER}=${DAY}`
    ])
  })

  it("are lifted on a target before Kafka 3.6, whose limit also rejects a backlog", () => {
    assert.deepStrictEqual(changes([setting(AFTER, DAY)], [setting(DIFFERENCE, DAY, STATIC_BROKER)]), [
      `${DIFFERENCE}=9223372036854775807`
    ])
  })
})

describe("the configs of a new target topic", () => {
  it("are the source topic's overrides, except excluded and pinned ones", () => {
    const source = [
      setting("cleanup.policy", "compact"),
      setting("retention.ms", "5", DYNAMIC_BROKER),
      setting("min.insync.replicas", "2"),
      setting("segment.ms", "7")
    ]
    const with_ = rules({
      settingsExclude: ["min\\.insync\\.replicas", TIMESTAMPS],
      settingsPinned: new Map([[".*", ["segment\\.ms"]]])
    })
    assert.deepStrictEqual(configsAtCreation(source, "east.t", with_), [{ name: "cleanup.policy", value: "compact" }])
  })
})
