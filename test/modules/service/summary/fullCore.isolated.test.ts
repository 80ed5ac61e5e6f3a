/** A flow that lags is told to add a process only if this one has no idle time, and another could take some of its work. */
import { performance } from "node:perf_hooks"
import { afterEach, assert, it, vi } from "vitest"
import { FlowState } from "../../../../src/flow/status/flowState.ts"
import { RecentRate } from "../../../../src/flow/status/recentRate.ts"
import { reportConditions } from "../../../../src/service/summary/conditions.ts"

afterEach(() => void vi.restoreAllMocks())

interface Scene {
  readonly mode: "share" | "consumer"
  /** The share of each second in which the thread is busy. */
  readonly loadAt: (second: number) => number
  /** How many of the four late partitions this process mirrors. */
  readonly own: number
}

/** The remedy for the lag after two minutes. */
const adviseOn = ({ loadAt, mode, own }: Scene): string => {
  const state = new FlowState({
    name: "flow",
    source: "east",
    target: "west",
    mode,
    lanes: 1,
    wanted: "exactly-once",
    wallMs: 0
  })
  let active = 0
  vi.spyOn(performance, "eventLoopUtilization").mockImplementation(() => ({ active, idle: 0, utilization: 0 }))
  for (let second = 0; second <= 120; second++) {
    const wallMs = 1_000 * second
    active += 1_000 * loadAt(second)
    for (let partition = 0; partition < 4; partition++) {
      const at = Object.assign(state.partition("events", partition, "events"), {
        lag: 9_000,
        lagSeconds: 600,
        polledAtMs: wallMs
      })
      if (partition < own) (at.rate ??= new RecentRate()).add(100, wallMs)
    }
    reportConditions(state, (command) => [command], wallMs)
  }
  return state.problems.list().find(({ code }) => code === "flow-lagging")!.remedies[0]!.text
}

const FULL: Scene = { mode: "consumer", loadAt: () => 0.98, own: 4 }

it.each<readonly [string, Scene]>([
  ["several partitions", FULL],
  ["one partition in share mode", { ...FULL, mode: "share", own: 1 }]
])(
  "a busy process that mirrors %s advises another",
  (_what, scene) => assert.include(adviseOn(scene), "another process")
)

it.each<readonly [string, Scene]>([
  ["waits for the network", { ...FULL, loadAt: () => 0.6 }],
  ["has been busy for only ten seconds", { ...FULL, loadAt: (second) => second > 110 ? 1 : 0.3 }],
  ["was busy earlier", { ...FULL, loadAt: (second) => second < 90 ? 1 : 0.3 }],
  ["mirrors none of the late partitions", { ...FULL, mode: "share", own: 0 }],
  ["has one late partition in consumer mode", { ...FULL, own: 1 }]
])("a process that %s does not", (_what, scene) => assert.notInclude(adviseOn(scene), "another process"))
