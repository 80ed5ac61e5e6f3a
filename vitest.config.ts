/**
 * `npm test` runs the projects `unit` (no real broker) and `smoke` (exactly-once on real brokers, with kills).
 * `npm run test:long` runs `slow` (simulations, process tests) and `integration` (the other tests on real brokers).
 * `npm run test:full` runs all four.
 * `npm run test:versions` runs the project `versions`: other Kafka versions and other brokers.
 * `npm run test:engines` runs the project `engines`: real Spark and Flink jobs.
 */
import { defineConfig } from "vitest/config"

const SMOKE = ["test/integration/exactlyOnce/killedProcesses.test.ts"]
const SLOW = [
  "test/simulation/*.test.ts",
  "test/drill/*.test.ts",
  "test/**/*.sim.test.ts",
  "test/cli/{process,escaping,guides}.test.ts",
  "test/commands/lifecycle/*.test.ts",
  "test/compatibility/releasedFlows.test.ts",
  "test/mirror/state/commandRecords/replay.test.ts",
  "test/mirror/tasks/schemas/{copy,flow,polling,translateIds,uncheckedIds}.test.ts",
  "test/mirror/tasks/mm2/{importOffsets,takeOver}.test.ts",
  "test/mirror/tasks/guards/{alreadyMirrored,hiddenLoops,refusedStart,targetRenamed}.test.ts",
  "test/mirror/state/topics/{flowTopics,illegalNames,recreatedSource,topicStart}.test.ts",
  "test/mirror/records/transforms/slowCalls.test.ts",
  "test/mirror/{manyPartitions,targetDeleted}.test.ts",
  "test/commands/verify/{bounds,explained}.test.ts",
  "test/mirror/guarantees/ledgerLifecycle/{startAtLatest,switch}.test.ts",
  "test/mirror/tasks/catchUp/untilCaughtUpLost.test.ts",
  "test/setup/package.test.ts"
]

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
    teardownTimeout: 30_000,
    projects: [
      {
        test: {
          name: "unit",
          include: ["test/**/*.test.ts"],
          exclude: ["test/integration/**", "test/versions/**", "test/engines/**", ...SLOW],
          // More workers than cores, because many tests mostly wait for the embedded broker's timers.
          maxWorkers: 5,
          sequence: { groupOrder: 0 },
          testTimeout: 120_000,
          hookTimeout: 60_000
        }
      },
      { test: { name: "slow", include: SLOW, maxWorkers: 3, sequence: { groupOrder: 2 }, testTimeout: 240_000 } },
      { test: { ...onBrokers, name: "versions", include: ["test/versions/*.test.ts"], sequence: { groupOrder: 3 } } },
      { test: { ...onBrokers, name: "engines", include: ["test/engines/*.test.ts"], sequence: { groupOrder: 4 } } },
      { test: { ...onBrokers, name: "smoke", include: SMOKE, sequence: { groupOrder: 1 } } },
      {
        test: {
          ...onBrokers,
          name: "integration",
          include: ["test/integration/**/*.test.ts"],
          exclude: SMOKE,
          sequence: { groupOrder: 2 }
        }
      }
    ]
  }
})
