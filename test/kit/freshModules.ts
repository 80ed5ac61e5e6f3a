/** Runs before each unit test file. Those files share a process and its packages, but no state of src or of a test helper. */
import { vi } from "vitest"

vi.resetModules()
