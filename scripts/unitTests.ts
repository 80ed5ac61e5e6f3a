/** Sorts test files by what they import, so that no list of files has to be maintained. */
import { readFileSync } from "node:fs"
import { dirname, join } from "node:path"

/** What a unit test does without, because it needs no Java and no add-on, and shares its process with other files. */
const COMPONENT_IMPORTS: ReadonlySet<string> = new Set([
  "node:child_process",
  "node:http",
  "node:https",
  "node:net",
  "node:tls",
  "@confluentinc/kafka-javascript",
  // Reads Kafka's jars.
  "test/kit/kafkaMessages.ts"
])

const IMPORT = /^(?:import |export (?=[*{]))(?!type )(?:[^"]*? from )?"([^"]+)"/gm
/** Mocks and stubs can outlive the file that made them. So can hooks that are registered with node:module. */
const REPLACES_GLOBALS = /\bvi\.(?!fn\b)\w+\(/

interface TestModule {
  /** Packages, and paths from the project's root. */
  readonly imports: ReadonlyArray<string>
  readonly replacesGlobals: boolean
}

const readModule = (root: string, file: string): TestModule => {
  const text = readFileSync(join(root, file), "utf8")
  const imports = [...text.matchAll(IMPORT)].map(([, name = ""]) =>
    name.startsWith(".") ? join(dirname(file), name) : name
  )
  return { imports, replacesGlobals: REPLACES_GLOBALS.test(text) || imports.includes("node:module") }
}

/** The files and packages that a file loads, directly or through other files of the project. */
export const listImports = (root: string, file: string): ReadonlySet<string> => {
  const reached = new Set([file])
  for (const name of reached) {
    if (/^(src|test|scripts)\/.*\.ts$/.test(name)) {
      for (const next of readModule(root, name).imports) reached.add(next)
    }
  }
  return reached
}

/** Keeps a file unless `isExcluded` holds for it or for a helper that it loads from test/. Paths are relative to `root`. */
const selectTests = (
  root: string,
  files: ReadonlyArray<string>,
  isExcluded: (module: TestModule) => boolean
): ReadonlyArray<string> => {
  const modules = new Map<string, TestModule>()
  return files.filter((test) => {
    const reached = new Set([test])
    for (const file of reached) {
      const module = modules.get(file) ?? readModule(root, file)
      modules.set(file, module)
      if (isExcluded(module)) return false
      for (const name of module.imports) if (name.startsWith("test/")) reached.add(name)
    }
    return true
  })
}

export const selectUnitTests = (root: string, files: ReadonlyArray<string>): ReadonlyArray<string> =>
  selectTests(
    root,
    files,
    ({ imports, replacesGlobals }) => replacesGlobals || imports.some((name) => COMPONENT_IMPORTS.has(name))
  )

/** The files that can share a process and its modules. */
export const selectUnmockedTests = (root: string, files: ReadonlyArray<string>): ReadonlyArray<string> =>
  selectTests(root, files, ({ replacesGlobals }) => replacesGlobals)
