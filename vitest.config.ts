/**
 * `npm run test:unit` runs the project `unit`: tests without sockets, processes and mocks (scripts/unitTests.ts).
 * `npm test` adds `component` (the other quick tests without real brokers) and `smoke` (exactly-once on real brokers, with kills).
 * `npm run test:long` runs `flows` (whole flows and commands, simulations, process tests), `mocked` (those of them that replace a
 * module) and `integration` (the other tests on real brokers).
 * `npm run test:full` runs all six.
 * `npm run test:versions` runs the project `versions`: other Kafka versions and other brokers.
 * `npm run test:engines` runs the project `engines`: real Spark and Flink jobs.
 */
import { globSync } from "node:fs"
import { availableParallelism } from "node:os"
import { defineConfig } from "vitest/config"
import { BaseSequencer, type TestSpecification } from "vitest/node"
import { selectUnitTests, selectUnmockedTests } from "./scripts/unitTests.ts"

const SMOKE = ["test/integration/exactlyOnce/{killedProcesses,frozenProcesses,switchedModes}.test.ts"]
const SLOW = [
  "test/simulation/*.test.ts",
  "test/drill/*.test.ts",
  "test/**/*.sim.test.ts",
  "test/cli/{process,escaping,guides}.test.ts",
  "test/commands/lifecycle/*.test.ts",
  "test/compatibility/releasedFlows.test.ts",
  "test/flow/commands/replay.test.ts",
  "test/schemas/{copy,flow,polling,translateIds,uncheckedIds}.test.ts",
  "test/mirrormaker/{importOffsets,takeOver}.test.ts",
  "test/guards/{alreadyMirrored,hiddenLoops,refusedStart,targetRenamed}.test.ts",
  "test/topics/{flowTopics,illegalNames,recreatedSource,topicStart,twoWayTopics}.test.ts",
  "test/mirror/transforms/slowCalls.test.ts",
  "test/service/{manyPartitions,targetDeleted}.test.ts",
  "test/commands/verify/{bounds,explained,incremental}.test.ts",
  "test/offsets/ledger/{startAtLatest,switch}.test.ts",
  "test/offsets/catchUp/untilCaughtUpLost.test.ts",
  "test/commands/{advice,offsets,promote}.test.ts",
  "test/service/{brokerLimits,inheritedHeaders,staleBroker}.test.ts",
  "test/service/hangingTransactions.test.ts",
  "test/offsets/equal/{equalOffsets,obstacles}.test.ts",
  "test/offsets/map/{rejectedRecords,unmappedPeriods}.test.ts",
  "test/offsets/progress/{deletedByRetention,endOffsets}.test.ts",
  "test/guards/{deletedOrigin,emptyTarget,unknownTopics}.test.ts",
  "test/share/simulation.test.ts",
  "test/setup/package.test.ts"
]

const QUICK = globSync("test/**/*.test.ts", {
  cwd: import.meta.dirname,
  exclude: ["test/integration/**", "test/versions/**", "test/engines/**", ...SLOW]
})
const UNIT = selectUnitTests(import.meta.dirname, QUICK)
const COMPONENT = QUICK.filter((file) => !UNIT.includes(file))
/** These take most of the component tests' time. The lane is the core of the mirror, so its tests stay in `npm test`. */
const FLOW_FOLDERS =
  /^test\/(commands|service|failover|mirrormaker|guards|sync|schemas|acls|offsets|topics|flow|mirror\/\w+)\//
const LONG = [...COMPONENT.filter((file) => FLOW_FOLDERS.test(file)), ...globSync(SLOW, { cwd: import.meta.dirname })]
const FLOWS = selectUnmockedTests(import.meta.dirname, LONG)

/** Vitest starts the largest files first. The drill's files are small, so they would start last and run alone for minutes. */
class DrillFirstSequencer extends BaseSequencer {
  override async sort(files: Array<TestSpecification>): Promise<Array<TestSpecification>> {
    const sorted = await super.sort(files)
    const isDrill = ({ moduleId }: TestSpecification): boolean => moduleId.includes("/test/drill/")
    return [...sorted.filter(isDrill), ...sorted.filter((file) => !isDrill(file))]
  }
}

/** More workers than cores, because many tests mostly wait for the embedded broker's timers. */
const EMBEDDED_WORKERS = 5

const onEmbedded = {
  maxWorkers: EMBEDDED_WORKERS,
  sequence: { groupOrder: 1 },
  testTimeout: 120_000,
  hookTimeout: 60_000
}

const longOnEmbedded = { ...onEmbedded, sequence: { groupOrder: 3 }, testTimeout: 240_000 }

/** Files that do not break or reconfigure brokers share one pair of clusters (test/kit/shared.ts). */
const onBrokers = {
  globalSetup: ["test/kit/globalSetup.ts"],
  pool: "forks",
  maxWorkers: 3,
  // Last resorts. Every wait in a test has its own timeout, which reports what it waited for.
  testTimeout: 240_000,
  hookTimeout: 180_000
}

export default defineConfig({
  test: {
    allowOnly: false,
    restoreMocks: true,
    sequence: { sequencer: DrillFirstSequencer },
    teardownTimeout: 30_000,
    projects: [
      {
        test: {
          name: "unit",
          include: [...UNIT],
          // Starting a process and loading Effect takes longer than the tests of most files.
          isolate: false,
          setupFiles: ["test/kit/freshModules.ts", "test/kit/freshMetrics.ts"],
          maxWorkers: availableParallelism(),
          sequence: { groupOrder: 0 },
          testTimeout: 120_000,
          hookTimeout: 60_000
        }
      },
      { test: { ...onEmbedded, name: "component", include: COMPONENT.filter((file) => !LONG.includes(file)) } },
      {
        test: {
          ...longOnEmbedded,
          name: "flows",
          include: [...FLOWS],
          // Loading and compiling the product takes each new process several seconds of CPU time.
          isolate: false,
          setupFiles: ["test/kit/freshMetrics.ts"]
        }
      },
      { test: { ...longOnEmbedded, name: "mocked", include: LONG.filter((file) => !FLOWS.includes(file)) } },
      { test: { ...onBrokers, name: "versions", include: ["test/versions/*.test.ts"], sequence: { groupOrder: 5 } } },
      { test: { ...onBrokers, name: "engines", include: ["test/engines/*.test.ts"], sequence: { groupOrder: 6 } } },
      { test: { ...onBrokers, name: "smoke", include: SMOKE, sequence: { groupOrder: 2 } } },
      {
        test: {
          ...onBrokers,
          name: "integration",
          include: ["test/integration/**/*.test.ts"],
          exclude: SMOKE,
          sequence: { groupOrder: 4 }
        }
      }
    ]
  }
})
