/** The tests that `npm test -- clients` runs. */
import { join } from "node:path"
import { defineConfig } from "vitest/config"

export default defineConfig({
  root: join(import.meta.dirname, "../.."),
  test: {
    name: "clients",
    include: ["test/clients/*.release.test.ts"],
    globalSetup: ["test/kit/globalSetup.ts"],
    allowOnly: false,
    pool: "forks",
    maxWorkers: 1,
    teardownTimeout: 30_000,
    // Last resorts. One hook moves all groups, and each of its waits has its own timeout.
    testTimeout: 60_000,
    hookTimeout: 900_000
  }
})
