/** The tests that `npm run test:containers` runs, with the brokers in containers (test/kit/kafka.ts). */
import { join } from "node:path"
import { defineConfig } from "vitest/config"

export default defineConfig({
  root: join(import.meta.dirname, ".."),
  test: {
    name: "containers",
    include: ["testcontainers/*.{long,release}.test.ts"],
    globalSetup: ["test/kit/globalSetup.ts"],
    allowOnly: false,
    restoreMocks: true,
    teardownTimeout: 30_000,
    pool: "forks",
    maxWorkers: 2,
    // Bounds, not expectations, as in the configuration of `npm test`.
    testTimeout: 240_000,
    hookTimeout: 180_000
  }
})
