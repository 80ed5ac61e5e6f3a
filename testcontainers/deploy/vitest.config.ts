/** The tests of `npm test -- deploy` that need a Kubernetes API server, a Docker engine or namespaces. scripts/testDeploy.ts prepares them. */
import { join } from "node:path"
import { defineConfig } from "vitest/config"

export default defineConfig({
  root: join(import.meta.dirname, "../.."),
  test: {
    name: "deploy",
    include: ["testcontainers/deploy/*.release.test.ts"],
    allowOnly: false,
    teardownTimeout: 30_000,
    pool: "forks",
    // Last resorts. Every wait in a test has its own timeout.
    testTimeout: 400_000,
    hookTimeout: 600_000
  }
})
