/** A test file's suffix says when it runs, and its folder what it needs. test/README.md lists both. */
import { defineConfig } from "vitest/config"
import { SlowFirstSequencer } from "./scripts/testOrder.ts"
import type { VersionPair } from "./test/kit/guideVersions.ts"
import { versions } from "./test/kit/paths.ts"

const ON_BROKERS = ["test/integration/**", "test/versions/**", "test/engines/**", "test/clients/**"]

const defineProject = (name: string, groupOrder: number, options: object) => ({
  test: {
    name,
    sequence: { groupOrder },
    restoreMocks: true,
    fsModuleCache: true,
    // Last resorts. Every wait in a test has its own timeout, which reports what it waited for.
    testTimeout: 1_200_000,
    hookTimeout: 180_000,
    ...options
  }
})

/** Files share their processes, because loading and compiling the program takes longer than the tests of most files. */
const withoutBrokers = {
  isolate: false,
  setupFiles: ["test/kit/testSetup.ts"],
  exclude: ON_BROKERS,
  // More workers than cores, because tests in real time mostly wait.
  maxWorkers: 4
}

const isolated = { maxWorkers: withoutBrokers.maxWorkers }

/** Files that do not break or reconfigure brokers share one pair of clusters (test/kit/shared.ts). */
const onBrokers = { globalSetup: ["test/kit/globalSetup.ts"], pool: "forks", maxWorkers: 3 }

const listOnBrokers = (suffix: string) => `test/integration/**/*${suffix}.test.ts`

const release = { include: ["test/**/*.release.test.ts"], exclude: ON_BROKERS }
const releaseOnBrokers = { include: [listOnBrokers(".release")], exclude: [] }

/** CI runs a slice of these for each commit. */
export const LONG_FILES = [{ include: ["test/**/*.long.test.ts"], exclude: [] }]
export const RELEASE_FILES = [release, releaseOnBrokers]

/** The tests that follow the README and the guides, with the clusters that users of an older Kafka have. They start their own. */
const defineGuideProject = (name: string, guideVersions: VersionPair) =>
  defineProject(name, 7, {
    ...onBrokers,
    globalSetup: [],
    include: ["test/integration/failover/{moveGuide.release,runbook.long}.test.ts"],
    provide: { guideVersions }
  })

export default defineConfig({
  test: {
    allowOnly: false,
    sequence: { sequencer: SlowFirstSequencer },
    teardownTimeout: 30_000,
    projects: [
      defineProject("quick", 1, {
        ...withoutBrokers,
        include: ["test/**/*.test.ts"],
        exclude: [...ON_BROKERS, "**/*.{live,isolated,smoke,long,release,fresh}.test.ts"]
      }),
      defineProject("live", 1, { ...withoutBrokers, include: ["test/**/*.live.test.ts"] }),
      defineProject("isolated", 1, { ...isolated, include: ["test/**/*.isolated.test.ts"] }),
      defineProject("smoke", 2, { ...onBrokers, include: [listOnBrokers(".smoke")] }),
      defineProject("long", 3, {
        ...withoutBrokers,
        include: ["test/**/*.long.test.ts"],
        exclude: [...ON_BROKERS, "**/*.isolated.long.test.ts"]
      }),
      defineProject("long-isolated", 3, { ...isolated, include: ["test/**/*.isolated.long.test.ts"] }),
      defineProject("long-on-brokers", 4, { ...onBrokers, include: [listOnBrokers(".long")] }),
      defineProject("release", 5, { ...withoutBrokers, ...release }),
      defineProject("fresh", 5, { ...withoutBrokers, include: ["test/**/*.fresh.test.ts"] }),
      defineProject("release-on-brokers", 6, { ...onBrokers, ...releaseOnBrokers }),
      defineProject("versions", 7, { ...onBrokers, include: ["test/versions/*.release.test.ts"] }),
      defineGuideProject("guides-on-old", { east: versions.kafkaOld, west: versions.kafkaOld }),
      defineGuideProject("guides-from-zookeeper", { east: versions.kafkaZooKeeper, west: versions.kafka }),
      defineProject("engines", 8, { ...onBrokers, include: ["test/engines/*.release.test.ts"] })
    ]
  }
})
